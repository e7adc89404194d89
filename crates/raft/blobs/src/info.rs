//! What callers learn about blobs and uploads.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeMap;
use std::time::SystemTime;

use data_encoding::HEXLOWER_PERMISSIVE;
use serde::{Deserialize, Serialize};

use crate::chunks::Digest;

/// A blob without its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlobInfo {
    /// The blob's name.
    pub name: String,
    /// Its size in bytes.
    pub size: u64,
    /// The version of its bytes.
    pub version: BlobVersion,
    /// When it was written or copied, by the clock of the member that took the call. Nothing depends on this time.
    pub modified: SystemTime,
    /// The metadata that was written with it.
    pub metadata: BTreeMap<String, String>,
}

/// Identifies the bytes of a blob: equal bytes have equal versions, in any group and however they were written.
///
/// It is a SHA-256 hash over the hashes of the blob's chunks and its size, so it differs from the hash of the bytes. Its text form
/// is 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BlobVersion(pub(crate) Digest);

impl fmt::Display for BlobVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER_PERMISSIVE.encode(&self.0))
    }
}

impl fmt::Debug for BlobVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BlobVersion({self})")
    }
}

impl FromStr for BlobVersion {
    type Err = ParseBlobVersionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(|_| ParseBlobVersionError)?;
        bytes.try_into().map(Self).map_err(|_| ParseBlobVersionError)
    }
}

/// A text isn't a [`BlobVersion`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a blob version has 64 hexadecimal digits")]
#[non_exhaustive]
pub struct ParseBlobVersionError;

/// Identifies an [`Upload`](crate::Upload) in your own command, for [`link_blob`](crate::BlobTransaction::link_blob).
///
/// The id doesn't protect the bytes: keep the `Upload` until the command has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct UploadId {
    pub(crate) content: u64,
    /// Another group, or this one after a restore, may give the same number to other bytes.
    pub(crate) version: BlobVersion,
}

/// How much a group stores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlobUsage {
    /// The number of names.
    pub blobs: u64,
    /// The number of distinct chunks, including those of running transfers and those that have yet to be freed.
    pub chunks: u64,
    /// The total size of those chunks.
    pub chunk_bytes: u64,
}
