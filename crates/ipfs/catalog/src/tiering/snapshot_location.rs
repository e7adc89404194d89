//! A block's location as encoded in a snapshot, in front of the block's `BlockRefs`.
//!
//! ```text
//!  3 to 5 u8 | location, in postcard | the block refs, if any
//! ```
//!
//! Encoded `BlockRefs` begin with 1 or 2, so the first byte shows whether a snapshot record has a location.

use bytes::Bytes;

use crate::storage::record::{DecodeRecordError, encode_as};
use crate::tiering::location::TierLocation;

/// Whether the block with these encoded [block refs](crate::SnapshotExportRow::block_refs) is in a pack, so that a
/// snapshot's receiver needn't fetch its payload.
#[must_use]
pub fn is_left_in_bucket(block_refs: &[u8]) -> bool {
    matches!(block_refs.first(), Some(&(LEFT_VERSION | KEPT_VERSION)))
}

/// Whether the block with these encoded block refs is in a trusted pack, so that a snapshot's receiver may even drop
/// its local copy.
#[must_use]
pub fn is_safe_in_bucket(block_refs: &[u8]) -> bool {
    block_refs.first() == Some(&LEFT_VERSION)
}

/// The encoded [block refs](crate::SnapshotBlockRefs) without the location that may precede them.
///
/// # Errors
/// The location is malformed.
pub fn without_location(block_refs: &[u8]) -> Result<&[u8], DecodeRecordError> {
    split(block_refs).map(|(_, block_refs)| block_refs)
}

/// Prepends `location` to the encoded block refs. `is_trusted` says whether the location's pack [may
/// replace](crate::tiering::BucketTier::trusts) local copies.
pub(crate) fn join(location: TierLocation, is_trusted: bool, block_refs: &[u8]) -> Bytes {
    let version = match location {
        TierLocation::Queued { .. } => FETCHED_VERSION,
        TierLocation::Packed { .. } if is_trusted => LEFT_VERSION,
        TierLocation::Packed { .. } => KEPT_VERSION,
    };
    [&encode_as(version, &location)[..], block_refs].concat().into()
}

pub(crate) fn split(block_refs: &[u8]) -> Result<(Option<TierLocation>, &[u8]), DecodeRecordError> {
    let [FETCHED_VERSION..=KEPT_VERSION, rest @ ..] = block_refs else { return Ok((None, block_refs)) };
    let (location, block_refs) =
        postcard::take_from_bytes(rest).map_err(|source| DecodeRecordError::Malformed { source })?;
    Ok((Some(location), block_refs))
}

/// The version byte for a block that isn't packed yet, so the snapshot's receiver must fetch its payload.
const FETCHED_VERSION: u8 = 3;

/// The version byte for a block in a trusted pack, so the snapshot's receiver needs no local copy.
const LEFT_VERSION: u8 = 4;

/// The version byte for a block in an untrusted pack. The snapshot's receiver needn't fetch the payload, but must keep
/// an existing copy, which may be the last good one or be needed soon.
const KEPT_VERSION: u8 = 5;
