//! A block's location as encoded in a snapshot, in front of the block's `BlockRefs`.
//!
//! ```text
//!  3 to 5 u8 | location, in postcard | the block refs, if any
//! ```
//!
//! Encoded `BlockRefs` begin with 1 or 2, so the first byte shows whether a row has a location.

use bytes::Bytes;

use crate::storage::record::{DecodeRecordError, encode_as};
use crate::tiering::location::TierLocation;

/// Whether the receiver of a row with these [block refs](crate::SnapshotExportRow::block_refs) may do without the block's
/// bytes.
#[must_use]
pub fn is_left_in_bucket(block_refs: &[u8]) -> bool {
    matches!(block_refs.first(), Some(&(LEFT_VERSION | KEPT_VERSION)))
}

/// Whether the receiver may even drop a copy that it has.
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

/// Prepends `location` to the encoded block refs. `is_trusted` says whether the location's pack
/// [replaces](crate::tiering::BucketTier::trusts) local copies.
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

/// The receiver needs the block's bytes.
const FETCHED_VERSION: u8 = 3;

/// The bucket has the block's bytes.
const LEFT_VERSION: u8 = 4;

/// The bucket should have the block's bytes, but a copy may be the last good one, or is about to be needed.
const KEPT_VERSION: u8 = 5;
