//! Marker rows: placeholder rows that let a snapshot send more pin records after its last block.
//!
//! A receiver requests the chunk after the last row it got, so every chunk but the last needs a row. A marker's
//! multihash sorts after those of all blocks: it is a BLAKE2b digest made of 24 bytes 0xff, for which nobody can find a
//! preimage, followed by the number of pin records sent so far.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::tiering::is_left_in_bucket;
use blockraft_types::Position;
use bytes::Bytes;

use crate::payloads::{BlockDescriptor, ManifestRow};

/// Returns the marker row that follows the first `records` pin records.
pub(crate) fn marker(records: u64) -> ManifestRow {
    let digest = [&PREFIX[..], &records.to_be_bytes()].concat();
    let name = Multihash::wrap(HASH, &digest).expect("the prefix and the number take 32 bytes");
    ManifestRow {
        named: BlockDescriptor { name, length: 0 },
        created: Position::ZERO,
        block_refs: Bytes::from_static(BLOCK_REFS),
    }
}

pub(crate) fn is_marker(row: &ManifestRow) -> bool {
    row.block_refs == BLOCK_REFS && names_marker(row.named.name)
}

pub(crate) fn names_marker(name: Multihash) -> bool {
    name.hash_code() == HASH && name.digest().starts_with(&PREFIX)
}

/// Whether a snapshot row with these `block_refs` needs no payload at the receiver: it is a marker, or its block stays
/// in the bucket.
pub(crate) fn needs_no_payload(block_refs: &[u8]) -> bool {
    block_refs == BLOCK_REFS || is_left_in_bucket(block_refs)
}

/// The hash function whose multihashes sort last.
const HASH: HashCode = HashCode::Blake2b256;
const PREFIX: [u8; 24] = [0xff; 24];

/// The `block_refs` value that identifies a marker row. No real block has this value.
const BLOCK_REFS: &[u8] = &[0xff];
