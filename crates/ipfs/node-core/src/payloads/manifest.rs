//! A snapshot as seen by the data plane: a manifest and the ordered names.

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, LogIndex, Membership, Position};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::payloads::payload::BlockDescriptor;

/// The description of a snapshot.
///
/// The rows follow in chunks.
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
    /// The entry with the configuration; zero for the group's initial configuration.
    pub membership_index: LogIndex,
}

/// A block named by a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestRow {
    /// The block.
    pub named: BlockDescriptor,
    /// The entry that made the block visible.
    pub created: Position,
    /// Further data of the state machine about the block, opaque to the data plane. Empty for most blocks.
    pub block_refs: Bytes,
}

/// A part of a snapshot's rows, in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The last name before the rows; none for the first chunk.
    pub after: Option<Multihash>,
    /// The rows.
    pub rows: Vec<ManifestRow>,
    /// Whether more rows follow.
    pub rest: ChunkContinuation,
    /// The state machine's data besides rows (sessions and imports of clients), opaque to the data plane. Sent with the
    /// last rows.
    pub clients: Bytes,
}

/// Whether more rows follow a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChunkContinuation {
    /// More rows.
    More,
    /// No rows: the chunk was the last.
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
