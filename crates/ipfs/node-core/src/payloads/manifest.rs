//! A snapshot as payload replication sees it: a manifest, and block records in multihash order.

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, LogIndex, Membership, Position};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::payloads::payload::BlockDescriptor;

/// The description of a snapshot.
///
/// The block records follow separately, in chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotManifest {
    /// The last entry covered by the snapshot.
    pub position: Position,
    /// The chain digest of the last covered entry.
    pub chain: ChainDigest,
    /// The number of blocks.
    pub blocks: u64,
    /// The total length of the blocks in bytes.
    pub bytes: u64,
    /// The configuration in force at the last covered entry.
    pub membership: Membership,
    /// The log index of the entry that set `membership`; zero for the group's initial membership.
    pub membership_index: LogIndex,
}

/// The record of one block in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestRow {
    /// The block.
    pub named: BlockDescriptor,
    /// The position of the entry that added the block to the catalog.
    pub created: Position,
    /// The catalog's data about the block beyond its length and position, such as its pins or its location in the
    /// bucket. Opaque to the data plane, and empty for most blocks.
    pub block_refs: Bytes,
}

/// A consecutive range of a snapshot's block records, in multihash order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The last multihash of the previous chunk; `None` for the first chunk.
    pub after: Option<Multihash>,
    /// The block records.
    pub rows: Vec<ManifestRow>,
    /// Whether more chunks follow.
    pub rest: ChunkContinuation,
    /// The rest of the catalog's data, opaque to the data plane: a share of the pin records and, in the last chunk, the
    /// clients' sessions and imports.
    pub clients: Bytes,
}

/// Whether a snapshot chunk is followed by more chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChunkContinuation {
    /// More chunks follow.
    More,
    /// This is the last chunk.
    Nothing,
}

/// The result of making a snapshot durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotSealOutcome {
    /// The snapshot is complete and durable.
    Whole,
    /// The snapshot doesn't match its manifest.
    Broken,
}
