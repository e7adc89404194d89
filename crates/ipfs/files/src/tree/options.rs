//! The options for building a directory tree from paths.

use crate::dag::metadata::Metadata;
use crate::dag::profile::UnixFsProfile;
use crate::dag::unixfs_options::UnixFsOptions;

/// How paths become a tree. The default gives the CIDs of `ipfs add -r --cid-version=1`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TreeOptions {
    unixfs_options: UnixFsOptions,
    metadata: Metadata,
    preserves_mode: bool,
    preserves_time: bool,
    pub(crate) wrap: bool,
    pub(crate) hidden: bool,
    pub(crate) skip_empty: bool,
    pub(crate) directories_last: bool,
}

impl TreeOptions {
    /// The default options with another profile.
    #[must_use]
    pub fn new(profile: UnixFsProfile) -> Self {
        Self::with_unixfs_options(profile.into())
    }

    /// The default options with other UnixFS options. To get the same CIDs as Kubo when storing modes or modification
    /// times, use a profile with dag-pb leaves.
    #[must_use]
    pub fn with_unixfs_options(unixfs_options: UnixFsOptions) -> Self {
        Self { unixfs_options, ..Self::default() }
    }

    /// Gives all entries this mode and this time, instead of their own. Links get only the time.
    #[must_use]
    pub const fn metadata(mut self, metadata: Metadata) -> Self {
        self.metadata = metadata;
        self
    }

    /// Stores each file's and directory's own mode.
    #[must_use]
    pub const fn preserve_mode(mut self, preserves_mode: bool) -> Self {
        self.preserves_mode = preserves_mode;
        self
    }

    /// Stores each entry's own modification time.
    #[must_use]
    pub const fn preserve_time(mut self, preserves_time: bool) -> Self {
        self.preserves_time = preserves_time;
        self
    }

    /// Wraps all paths in a single root directory. Otherwise each top-level entry is a root of its own.
    #[must_use]
    pub const fn wrap(mut self, wrap: bool) -> Self {
        self.wrap = wrap;
        self
    }

    /// Includes hidden entries (names with a leading dot) when adding directories from disk.
    #[must_use]
    pub const fn include_hidden(mut self, hidden: bool) -> Self {
        self.hidden = hidden;
        self
    }

    /// Leaves out empty directories other than roots. As in Kubo, a directory that held only empty directories stays.
    #[must_use]
    pub const fn skip_empty_directories(mut self, skip_empty: bool) -> Self {
        self.skip_empty = skip_empty;
        self
    }

    /// Orders the finished tree's entry list with files and symlinks first, in insertion order, and then directories by
    /// name. Doesn't affect the CIDs.
    ///
    /// Otherwise top-level entries come in the order of insertion, and the entries of each directory by name.
    #[must_use]
    pub const fn list_directories_last(mut self, directories_last: bool) -> Self {
        self.directories_last = directories_last;
        self
    }

    /// The UnixFS options for all entries.
    #[must_use]
    pub const fn unixfs_options(&self) -> UnixFsOptions {
        self.unixfs_options
    }

    /// The metadata to store for an entry whose own mode and time are `own`.
    #[must_use]
    pub fn stored_metadata(&self, own: Metadata) -> Metadata {
        Metadata::new(
            self.metadata.mode.or(own.mode.filter(|_| self.preserves_mode)),
            self.metadata.modified.or(own.modified.filter(|_| self.preserves_time)),
        )
    }
}
