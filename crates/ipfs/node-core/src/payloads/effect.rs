//! The effects that an exchange asks its caller (the shell) to perform.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId, Position, RemoteRequestId};
use thiserror::Error;

use crate::payloads::manifest::{SnapshotChunk, SnapshotManifest};
use crate::payloads::message::ExchangeMessage;
use crate::payloads::ticket::{CatalogQueryId, PeerReadId, PendingProposalId, PutId, SnapshotExportId};

/// An action that the `PayloadExchange`, which does no I/O itself, asks its caller to perform.
///
/// At most one `Store`, `Stat` or `Delete` is in progress per block, so the caller may perform effects for different
/// blocks in any order and concurrently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExchangeEffect<P> {
    /// Write the payload; respond with `Stored` once it is durable, never earlier.
    Store {
        /// The block.
        payload: P,
        /// What to do with an existing copy.
        intent: ExistingCopyPolicy,
        /// Which part of the free space the write may use.
        space: WriteSpaceAllowance,
    },
    /// Check for a durable copy; respond with `Statted`.
    Stat {
        /// The block.
        name: Multihash,
    },
    /// Delete the block if present; respond with `Removed`.
    Delete {
        /// The block.
        name: Multihash,
    },
    /// List a page of the store's blocks in multihash order; respond with `StoreListed`.
    ListStore {
        /// The last multihash of the previous page.
        after: Option<Multihash>,
        /// The maximum number of blocks to list.
        limit: usize,
    },
    /// Find out which of these blocks are in neither the catalog nor a snapshot being imported; respond with
    /// `RowsChecked`.
    CheckRows {
        /// Identifies the query.
        ticket: CatalogQueryId,
        /// The multihashes of the blocks to look up.
        names: Vec<Multihash>,
    },

    /// Send a message over the control lane. The message may be dropped if it can't be sent.
    Send {
        /// The peer.
        to: NodeId,
        /// The message.
        message: ExchangeMessage,
    },
    /// Send the payload over the bulk lane, preceded by a
    /// [`BulkTransferHeader::Push`](crate::payloads::message::BulkTransferHeader::Push); respond with `PushEnded`.
    Push {
        /// The peer.
        to: NodeId,
        /// The id of the push.
        ticket: RemoteRequestId,
        /// The block.
        payload: P,
    },
    /// Read the block and send it over the bulk lane, preceded by a
    /// [`BulkTransferHeader::Fetched`](crate::payloads::message::BulkTransferHeader::Fetched); respond with `Served`.
    Serve {
        /// The peer.
        to: NodeId,
        /// The id of this read, to be reported in `Served`.
        serve: PeerReadId,
        /// The id of the peer's fetch request.
        ticket: RemoteRequestId,
        /// The block.
        name: Multihash,
    },

    /// Open a consistent view of the catalog for a snapshot export, as of now or later; respond with `ExportReady`.
    OpenExport {
        /// The id of the snapshot export.
        export: SnapshotExportId,
    },
    /// Read a chunk of a snapshot's block records and send it over the bulk lane, preceded by a
    /// [`BulkTransferHeader::Chunk`](crate::payloads::message::BulkTransferHeader::Chunk); respond with `ChunkSent`.
    SendChunk {
        /// The peer.
        to: NodeId,
        /// The id of the snapshot export.
        export: SnapshotExportId,
        /// The id by which the peer knows the export.
        remote: RemoteRequestId,
        /// The multihash of the last block already sent; `None` for the first chunk.
        after: Option<Multihash>,
        /// The maximum number of block records in the chunk.
        rows_max: usize,
        /// The maximum total size of the blocks that the chunk references. It may be exceeded by one block.
        payload_bytes_max: u64,
    },
    /// Release the catalog view of a snapshot export.
    CloseExport {
        /// The id of the snapshot export.
        export: SnapshotExportId,
    },
    /// Write a snapshot chunk to the catalog's inactive slot, leaving the live state untouched; respond with
    /// `ChunkImported`. A chunk without `after` begins a new snapshot. Previously imported records in the same range
    /// are replaced.
    ImportChunk {
        /// The chunk. All blocks that it references are durable on this node, except blocks in a bucket, and blocks of
        /// which no member has a good copy.
        chunk: SnapshotChunk,
    },
    /// All chunks of the snapshot are imported: make them durable; respond with `ImportSealed`.
    SealImport {
        /// The manifest of the imported snapshot.
        manifest: SnapshotManifest,
    },
    /// The imported snapshot is complete and durable: offer it to Raft for installation. The outcome is reported as
    /// `SnapshotInstalled` or `SnapshotUnneeded`.
    SnapshotComplete {
        /// The manifest of the snapshot.
        manifest: SnapshotManifest,
    },
    /// Empty the catalog's inactive slot, which holds an unneeded snapshot or the state that a snapshot replaced;
    /// respond with `ImportCleared` if any data was deleted.
    ClearImport,
    /// Reports a block that two successive snapshots reference, but that no reachable peer has. While a member is down,
    /// the import keeps searching for the block. Otherwise the snapshot is installed without such blocks, and this
    /// effect is repeated after the installation.
    SnapshotStuck {
        /// The block.
        name: Multihash,
        /// The last entry covered by the snapshot.
        position: Position,
    },

    /// The payload is durable on a commit quorum, including the leader: propose the put, then close the put.
    PutReady {
        /// The id of the put.
        op: PutId,
        /// The nodes with a durable copy.
        holders: BTreeSet<NodeId>,
    },
    /// The put was not proposed and never will be; the put is closed.
    PutFailed {
        /// The id of the put.
        op: PutId,
        /// Why the put failed.
        reason: PutFailure,
    },
    /// All payloads of the proposal are durable on this node and leased: the proposal may enter the log.
    ProposalReady {
        /// The proposal.
        ticket: PendingProposalId,
    },
    /// The proposal must not enter the log; the proposal is closed.
    ProposalRefused {
        /// The proposal.
        ticket: PendingProposalId,
        /// Why the proposal was refused.
        reason: ProposalRefusal,
    },
    /// Entries that were waiting for a payload may be admitted to the log now: call `reserve_append` again.
    GateMoved,
    /// The block reported by an `InlineApplied` input is durable in the store. If no `Store` effect preceded this one,
    /// the block was already durable.
    InlineStored {
        /// The index of the entry that inlines the block.
        index: LogIndex,
        /// The block.
        name: Multihash,
    },
    /// The block has a good copy again.
    Repaired {
        /// The block.
        name: Multihash,
    },
    /// No peer delivered a good copy in time.
    RepairFailed {
        /// The block.
        name: Multihash,
    },
}

/// What to do with an existing copy in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingCopyPolicy {
    /// Keep the copy if it is intact.
    Keep,
    /// Overwrite the copy: a read found damage.
    Replace,
}

/// Whether a block store write may use the reserved disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteSpaceAllowance {
    /// Only the ordinary free space, excluding the reserve.
    Common,
    /// The reserved space as well. For a block that a log entry references, because no later entry can proceed until
    /// the block is stored.
    Reserve,
}

/// Whether a proposal may enter the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalAdmissionDecision {
    /// All payloads are durable on this node and leased until the proposal is closed.
    Enter,
    /// `ProposalReady` or `ProposalRefused` will follow.
    Wait,
    /// The proposal is refused and closed.
    Refuse(ProposalRefusal),
}

/// Why a put failed before being proposed.
///
/// A retry is safe in all cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PutFailure {
    /// No commit quorum with the leader stored the payload in time.
    #[error("no quorum stored the payload in time")]
    NoQuorum,
    /// Too many puts are open on this node, or the store is full.
    #[error("not enough space for the payload")]
    Full,
    /// The local store takes no writes any more.
    #[error("the local store no longer accepts writes")]
    Poisoned,
}

/// Why a proposal may not enter the log.
///
/// A retry is safe in all cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProposalRefusal {
    /// Too many proposals are waiting.
    #[error("too many proposals are waiting for their payloads")]
    Full,
    /// The payloads did not arrive in time.
    #[error("timed out fetching the payload")]
    NotHeld,
    /// The local store is full and lacks a payload.
    #[error("the local store is full")]
    StoreFull,
    /// The length that the proposal declares for a block differs from the block's actual length.
    #[error("the declared length doesn't match the block")]
    Length,
    /// The local store takes no writes any more.
    #[error("the local store no longer accepts writes")]
    Poisoned,
}
