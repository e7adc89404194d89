//! The mode and the modification time of a file, directory or symlink.

use crate::dag::unixfs::{UnixFs, UnixFsTime};

/// The mode and modification time that a root stores with its content. Both parts are optional, and both change the
/// CID.
///
/// ```
/// use blockraft_files::dag::metadata::Metadata;
///
/// let mut metadata = Metadata::default();
/// metadata.mode = Some(0o755);
/// assert!(!metadata.is_empty());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Metadata {
    /// POSIX permissions in the lower 12 bits.
    pub mode: Option<u32>,
    /// Time of the last change.
    pub modified: Option<UnixFsTime>,
}

impl Metadata {
    /// Neither a mode nor a time.
    pub const NONE: Self = Self::new(None, None);

    /// A mode and a time.
    #[must_use]
    pub const fn new(mode: Option<u32>, modified: Option<UnixFsTime>) -> Self {
        Self { mode, modified }
    }

    /// Extracts the metadata from a root node's UnixFS message.
    #[must_use]
    pub const fn of(message: &UnixFs) -> Self {
        Self::new(message.mode, message.modified)
    }

    /// Whether neither a mode nor a modification time is set.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.mode.is_none() && self.modified.is_none()
    }

    /// Returns `message` with its mode and modification time replaced by these.
    pub(crate) fn onto(self, message: UnixFs) -> UnixFs {
        UnixFs { mode: self.mode, modified: self.modified, ..message }
    }
}
