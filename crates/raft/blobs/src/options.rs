//! The arguments of calls, and their limits.

use core::ops::{Range, RangeFrom};
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::{BlobError, BlobRefusal};
use crate::info::BlobVersion;

/// What must be true of a name for a write to take effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Condition {
    /// Nothing.
    #[default]
    Always,
    /// No blob has the name. Otherwise the write fails with `AlreadyExists`.
    IfAbsent,
    /// A blob with this version has the name. Otherwise the write fails with `VersionMismatch`.
    ///
    /// A version stands for the bytes alone, so the condition holds again once the same bytes are written back.
    IfVersion(BlobVersion),
}

impl Condition {
    pub(crate) fn check(self, current: Option<BlobVersion>) -> Result<(), BlobRefusal> {
        match self {
            Self::IfAbsent if current.is_some() => Err(BlobRefusal::AlreadyExists),
            Self::IfVersion(version) if current != Some(version) => Err(BlobRefusal::VersionMismatch),
            Self::Always | Self::IfAbsent | Self::IfVersion(_) => Ok(()),
        }
    }
}

/// The options of a write. A [`Condition`] converts to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "callers build it in the call, and anything else fits into the metadata")]
pub struct PutOptions {
    /// What must be true of the name.
    pub condition: Condition,
    /// Stored with the name. Keys and values together have at most [`METADATA_BYTES_MAX`].
    pub metadata: BTreeMap<String, String>,
}

impl PutOptions {
    pub(crate) fn checked(self, name: &str) -> Result<Self, BlobError> {
        check_name(name)?;
        let bytes = self.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > METADATA_BYTES_MAX { Err(BlobError::MetadataTooLarge { bytes }) } else { Ok(self) }
    }
}

impl From<Condition> for PutOptions {
    fn from(condition: Condition) -> Self {
        Self { condition, metadata: BTreeMap::new() }
    }
}

/// A part of a blob. `start..end` and `start..` convert to it.
///
/// An end beyond the blob is reduced to its size. A start at or beyond its size is an error, except in `From(0)`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "these are the three forms of an HTTP range")]
pub enum ByteRange {
    /// The bytes at these offsets.
    Bounded(Range<u64>),
    /// All bytes from this offset on.
    From(u64),
    /// So many bytes at the end, or all if the blob is shorter.
    Suffix(u64),
}

impl ByteRange {
    pub(crate) fn within(&self, size: u64) -> Result<Range<u64>, BlobError> {
        match *self {
            Self::Bounded(Range { start, end }) if start < size && start <= end => Ok(start..end.min(size)),
            Self::From(start) if start < size || start == 0 => Ok(start..size),
            Self::Suffix(length) => Ok(size.saturating_sub(length)..size),
            Self::Bounded(_) | Self::From(_) => Err(BlobError::InvalidRange { range: self.clone(), size }),
        }
    }
}

impl From<Range<u64>> for ByteRange {
    fn from(range: Range<u64>) -> Self {
        Self::Bounded(range)
    }
}

impl From<RangeFrom<u64>> for ByteRange {
    fn from(range: RangeFrom<u64>) -> Self {
        Self::From(range.start)
    }
}

pub(crate) fn check_name(name: &str) -> Result<(), BlobError> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) { Ok(()) } else { Err(BlobError::InvalidName { bytes: name.len() }) }
}

/// The maximum length of a name. A name is any UTF-8 text that isn't empty.
pub const NAME_BYTES_MAX: usize = 1024;

/// The maximum total length of the keys and values in a blob's metadata.
pub const METADATA_BYTES_MAX: usize = 8 << 10;
