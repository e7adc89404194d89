//! The effects that an exchange asks its caller (the shell) to perform.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId, Position, RemoteRequestId};
use thiserror::Error;

use crate::payloads::manifest::{SnapshotChunk, SnapshotManifest};
use crate::payloads::message::ExchangeMessage;
use crate::payloads::ticket::{CatalogQueryId, PeerReadId, PendingProposalId, PutId, SnapshotExportId};

/// A request to the shell.
///
/// Per name, at most one of `Store`, `Stat` and `Delete` is in progress, so the shell may perform effects of different
/// names in any order and concurrently.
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
    /// List the store in the order of names; respond with `StoreListed`.
    ListStore {
        /// The last name of the previous page.
        after: Option<Multihash>,
        /// The maximum number of names.
        limit: usize,
    },
    /// Find the names without a row, in the state and in the rows imported beside the state; respond with
    /// `RowsChecked`.
    CheckRows {
        /// Identifies the query.
        ticket: CatalogQueryId,
        /// The names.
        names: Vec<Multihash>,
    },

    /// Send over the control lane, or drop.
    Send {
        /// The peer.
        to: NodeId,
        /// The message.
        message: ExchangeMessage,
    },
    /// Send over the bulk lane behind a [`BulkTransferHeader::Push`](crate::payloads::message::BulkTransferHeader::Push); respond with
    /// `PushEnded`.
    Push {
        /// The peer.
        to: NodeId,
        /// The push.
        ticket: RemoteRequestId,
        /// The block.
        payload: P,
    },
    /// Read the block and send it over the bulk lane behind a
    /// [`BulkTransferHeader::Fetched`](crate::payloads::message::BulkTransferHeader::Fetched); respond with `Served`.
    Serve {
        /// The peer.
        to: NodeId,
        /// The read.
        serve: PeerReadId,
        /// The ticket of the peer's fetch.
        ticket: RemoteRequestId,
        /// The block.
        name: Multihash,
    },

    /// Take a consistent view of the state machine's state, from now or later; respond with `ExportReady`.
    OpenExport {
        /// The snapshot.
        export: SnapshotExportId,
    },
    /// Read rows of a snapshot and send them over the bulk lane behind a
    /// [`BulkTransferHeader::Chunk`](crate::payloads::message::BulkTransferHeader::Chunk); respond with `ChunkSent`.
    SendChunk {
        /// The peer.
        to: NodeId,
        /// The snapshot.
        export: SnapshotExportId,
        /// The snapshot's ticket as known to the peer.
        remote: RemoteRequestId,
        /// The last name already sent.
        after: Option<Multihash>,
        /// The maximum number of rows.
        rows_max: usize,
        /// The maximum number of bytes in the named blocks, exceeded by at most one block.
        payload_bytes_max: u64,
    },
    /// Release a snapshot.
    CloseExport {
        /// The snapshot.
        export: SnapshotExportId,
    },
    /// Write rows beside the state machine's state; respond with `ChunkImported`. Rows without an `after` begin a new
    /// snapshot. Earlier imported rows in the same range are replaced.
    ImportChunk {
        /// The rows. All named blocks are durable on this node, except blocks in a bucket, and blocks of which no
        /// member has a good copy.
        chunk: SnapshotChunk,
    },
    /// All rows are imported: make the import durable; respond with `ImportSealed`.
    SealImport {
        /// The manifest of the imported snapshot.
        manifest: SnapshotManifest,
    },
    /// The snapshot is complete and durable beside the state: offer the snapshot to consensus. The outcome comes back
    /// as an input.
    SnapshotComplete {
        /// The manifest of the snapshot.
        manifest: SnapshotManifest,
    },
    /// Delete the data beside the state, an unneeded snapshot or the previous state; respond with `ImportCleared` if
    /// any data was deleted.
    ClearImport,
    /// No reachable peer has a block named by two successive snapshots. The search continues while a member is down.
    /// Otherwise the snapshot is installed without such blocks, and this effect is repeated after the installation.
    SnapshotStuck {
        /// The block.
        name: Multihash,
        /// The last entry covered by the snapshot.
        position: Position,
    },

    /// The payload is durable on a commit quorum, including the leader: propose the put, then close the put.
    PutReady {
        /// The put.
        op: PutId,
        /// The nodes with a durable copy.
        holders: BTreeSet<NodeId>,
    },
    /// The put was not proposed and never will be; the put is closed.
    PutFailed {
        /// The put.
        op: PutId,
        /// The reason.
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
        /// The reason.
        reason: ProposalRefusal,
    },
    /// A payload needed by entries at the gate is durable now: call `reserve_append` again.
    GateMoved,
    /// The body of an `InlineApplied` is durable in the store. Without an earlier `Store`, the block was already
    /// durable.
    InlineStored {
        /// The entry with the body.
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

/// The space available to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteSpaceAllowance {
    /// The space for puts.
    Common,
    /// The reserved space as well: an entry names the block, and no later entry can proceed until the block is stored.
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
    /// A named length differs from the length of the block.
    #[error("the declared length doesn't match the block")]
    Length,
    /// The local store takes no writes any more.
    #[error("the local store no longer accepts writes")]
    Poisoned,
}
