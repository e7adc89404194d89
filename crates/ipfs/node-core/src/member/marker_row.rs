//! Marker rows name no block. They let a snapshot's records continue after its last block.
//!
//! A receiver asks for the chunk after the last row it got, so every chunk but the last needs a row. A marker's name
//! sorts after all blocks: it is a BLAKE2b digest made of 24 bytes 0xff, for which nobody can find a preimage, and the
//! number of records so far.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::tiering::is_left_in_bucket;
use blockraft_types::Position;
use bytes::Bytes;

use crate::payloads::{BlockDescriptor, ManifestRow};

/// The marker that follows the first `records` records.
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

/// Whether the receiver fetches no payload for a row with these block refs.
pub(crate) fn needs_no_payload(block_refs: &[u8]) -> bool {
    block_refs == BLOCK_REFS || is_left_in_bucket(block_refs)
}

/// The hash function whose names sort last.
const HASH: HashCode = HashCode::Blake2b256;
const PREFIX: [u8; 24] = [0xff; 24];

/// No real block has these block refs.
const BLOCK_REFS: &[u8] = &[0xff];
