//! The place of a block as a snapshot carries it, in front of the block's bond.
//!
//! ```text
//!  3 to 5 u8 | place, in postcard | the bond, if any
//! ```
//!
//! Bonds begin with 1 or 2, so the first byte tells whether a row has a place.

use bytes::Bytes;

use crate::storage::record::{DecodeRecordError, encode_as};
use crate::tiering::location::TierLocation;

/// Whether the receiver of a row with this [bond](crate::ExportRow::block_refs) may do without the block's bytes.
#[must_use]
pub fn is_left_in_bucket(block_refs: &[u8]) -> bool {
    matches!(block_refs.first(), Some(&(LEFT_VERSION | KEPT_VERSION)))
}

/// Whether the receiver may even drop a copy that it has.
#[must_use]
pub fn is_safe_in_bucket(block_refs: &[u8]) -> bool {
    block_refs.first() == Some(&LEFT_VERSION)
}

/// The [bond](crate::SnapshotBlockRefs) behind the place, if the row has one.
///
/// # Errors
/// The place is malformed.
pub fn without_location(block_refs: &[u8]) -> Result<&[u8], DecodeRecordError> {
    split(block_refs).map(|(_, block_refs)| block_refs)
}

/// `is_trusted` tells whether the pack of the place [replaces](crate::tiering::BucketTier::trusts) local copies.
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
