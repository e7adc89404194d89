//! The input events of the payload exchange.

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Membership, NodeId, Position, RemoteRequestId, Term};

use crate::payloads::manifest::{SnapshotChunk, SnapshotManifest, SnapshotSealOutcome};
use crate::payloads::message::{BulkTransferHeader, ExchangeMessage};
use crate::payloads::payload::BlockDescriptor;
use crate::payloads::replication_lag::ReplicationLagInputs;
use crate::payloads::ticket::{CatalogQueryId, PeerReadId, PendingProposalId, PutId, SnapshotExportId};

/// An event that the caller reports to a `PayloadExchange`.
///
/// Events about the same subject must be reported in the order in which they occurred.
#[derive(Clone, Debug)]
pub enum ExchangeInput<P> {
    /// One tick of the node's loop has passed.
    Tick,

    /// Periodically reports how far each member's log has got, for computing replication lag.
    Measured {
        /// The members' progress as the leader knows it; `None` while this node isn't the leader.
        lag_inputs: Option<ReplicationLagInputs>,
    },

    /// A client sent a payload to this node.
    Put {
        /// The id of the put, chosen by the node.
        op: PutId,
        /// The verified block.
        payload: P,
    },
    /// Closes a put: its entry is in the log or refused, or the client is gone. Allowed at any time; releases the put's
    /// lease on its block. Payloads without an entry become orphans and are reclaimed after the grace period.
    PutClosed {
        /// The id of the put.
        op: PutId,
    },
    /// The proposal's entry is in the log (after its [`ExchangeInput::Appended`]) or never will be. Releases the
    /// proposal's leases, and stops waiting for its payloads.
    ProposalClosed {
        /// The id of the closed proposal.
        ticket: PendingProposalId,
    },
    /// A read found the local copy of a block missing or damaged, and a second lookup confirmed that the block is still
    /// in the catalog.
    Repair {
        /// The multihash of the block to repair.
        name: Multihash,
        /// The block's length in bytes, as recorded in the catalog.
        length: u32,
    },

    /// A control message from an authenticated peer.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: ExchangeMessage,
    },
    /// A payload arrived over the bulk lane; the caller has verified the bytes against the multihash in the header.
    Arrived {
        /// The sender.
        from: NodeId,
        /// The header sent before the payload.
        header: BulkTransferHeader,
        /// The verified block.
        payload: P,
    },
    /// The bulk lane has finished or abandoned a push, and no longer buffers any of its bytes.
    PushEnded {
        /// The peer to which the payload was pushed.
        to: NodeId,
        /// The id of the push.
        ticket: RemoteRequestId,
        /// The result on the sender's side.
        outcome: PushOutcome,
    },
    /// A `Serve` effect, which reads a block for a peer, has finished.
    Served {
        /// The id from the `Serve` effect.
        ticket: PeerReadId,
        /// Whether the block was sent, absent or damaged.
        outcome: PeerReadOutcome,
    },
    /// The transport has a connection to the peer.
    PeerConnected {
        /// The peer.
        peer: NodeId,
    },
    /// The connection to the peer is closed; messages and payloads in flight are lost.
    PeerDisconnected {
        /// The peer.
        peer: NodeId,
    },

    /// A `Store` effect has ended: the payload is durable, or the write failed.
    Stored {
        /// The multihash of the block that was to be stored.
        name: Multihash,
        /// Success means that the block would survive a power cut.
        result: Result<(), StoreFailure>,
    },
    /// The response to a `Stat` effect.
    Statted {
        /// The multihash of the block that was looked up.
        name: Multihash,
        /// The length of the *durable* copy in bytes; none if no copy exists or the store can't tell.
        length: Option<u32>,
    },
    /// A `Delete` effect has ended.
    Removed {
        /// The multihash of the block that was to be deleted.
        name: Multihash,
        /// Success means that the block is gone for good.
        result: Result<(), StoreFailure>,
    },
    /// The response to a `ListStore` effect.
    StoreListed {
        /// The blocks on this page of the listing.
        entries: Vec<BlockDescriptor>,
        /// The cursor for the next page of the store's listing; `None` after the last page.
        next: Option<Multihash>,
    },
    /// The result of the catalog lookup that a `CheckRows` effect requested. It reflects the catalog at some moment
    /// since the request. Entries applied after that moment must be reported before this input, as
    /// [`ExchangeInput::Applied`].
    RowsChecked {
        /// The id of the `CheckRows` query that this input responds to.
        ticket: CatalogQueryId,
        /// The queried blocks that are not in the catalog.
        absent: Vec<Multihash>,
    },

    /// The Raft core appended an entry (possibly not durable yet). Must list *every* put of the entry, inlined or not,
    /// and must be reported right after the core's step, before any other input.
    Appended {
        /// The term and index of the log entry.
        position: Position,
        /// The blocks put by the entry.
        names: Vec<BlockDescriptor>,
    },
    /// The log is durable up to `position`, including the replacement of truncated entries.
    Persisted {
        /// Term and index of the last durable entry.
        position: Position,
    },
    /// The Raft core truncated its log. The blocks of the removed entries stay protected from deletion until an entry
    /// of a later term is durable.
    Truncated {
        /// The index of the first log entry that the truncation removed.
        from: LogIndex,
    },
    /// Entries that never reached the log: the core refused entries admitted by `reserve_append`, or the caller gave up
    /// entries that were held back for missing payloads. Their leases end; entries of another leader at the same
    /// indexes keep theirs. If the payload gate was waiting for a dropped entry's payloads, `GateMoved` follows,
    /// because other entries may still be held.
    AppendDropped {
        /// Term and index of the dropped entries.
        positions: Vec<Position>,
    },
    /// A committed log entry was applied to the catalog.
    Applied {
        /// The index of the entry.
        index: LogIndex,
        /// The blocks that the entry put and that are now in the catalog, including those that were there before.
        created: Vec<Multihash>,
        /// The blocks that the entry removed from the catalog.
        deleted: Vec<Multihash>,
    },
    /// An applied entry has an inlined block. At startup this is reported again for the inlined blocks of all applied
    /// entries that are still in the log, to find out whether the store has them.
    InlineApplied {
        /// The index of the entry.
        index: LogIndex,
        /// The verified block.
        payload: P,
    },
    /// The log was compacted, the compaction is synced, and the catalog is flushed up to `through`.
    Compacted {
        /// The index of the last log entry that the compaction removed.
        through: LogIndex,
    },
    /// A log entry found at start-up.
    Replayed {
        /// The term and index of the replayed log entry.
        position: Position,
        /// The blocks put by the entry.
        names: Vec<BlockDescriptor>,
    },
    /// All entries that were in the log at startup have been reported as `Replayed`. No block is reclaimed before this
    /// input.
    ReplayFinished {
        /// The last entry applied to the local catalog. Snapshots can be exported from this entry on, even if no entry
        /// is applied after the start.
        applied: LogIndex,
    },

    /// The leader offers a snapshot because it can't send the missing entries any more. Repeated as long as entries are
    /// missing.
    SnapshotOffered {
        /// The leader.
        from: NodeId,
        /// The minimum log index that the snapshot must cover.
        least: LogIndex,
    },
    /// The response to `OpenExport`.
    ExportReady {
        /// The id of the snapshot export.
        export: SnapshotExportId,
        /// The manifest of the snapshot; none if the state can't be exported.
        manifest: Option<SnapshotManifest>,
    },
    /// The lane has finished sending a snapshot chunk, whether or not the chunk arrived.
    ChunkSent {
        /// The id of the snapshot export.
        export: SnapshotExportId,
    },
    /// A snapshot chunk arrived over the bulk lane, and the caller has verified its digest.
    ChunkArrived {
        /// The peer that sent the snapshot chunk.
        from: NodeId,
        /// The sender's id for the snapshot export.
        export: RemoteRequestId,
        /// The received chunk.
        chunk: SnapshotChunk,
    },
    /// The chunk of the last `ImportChunk` effect has been written.
    ChunkImported,
    /// The response to `SealImport`: the imported snapshot is durable, or doesn't match its manifest.
    ImportSealed {
        /// Whether the snapshot matched its manifest.
        outcome: SnapshotSealOutcome,
    },
    /// The response to `ClearImport`: the catalog's inactive slot has been emptied.
    ImportCleared,
    /// The imported snapshot has durably replaced the catalog's state.
    SnapshotInstalled {
        /// The last entry covered by the snapshot.
        position: Position,
    },
    /// Consensus doesn't need the snapshot any more.
    SnapshotUnneeded {
        /// The last entry covered by the snapshot.
        position: Position,
    },

    /// A term began, or its leader became known.
    Leader {
        /// The term.
        term: Term,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The membership has changed. A membership takes effect as soon as its entry is appended.
    Membership {
        /// Voters, outgoing voters and learners.
        membership: Membership,
    },
}

/// Why a store operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFailure {
    /// The block store has no free space; a later attempt may succeed.
    Full,
    /// The store accepts no more writes until the process restarts.
    Poisoned,
}

/// How a push ended on the sender's side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushOutcome {
    /// The lane sent all bytes. Only the receipt proves that the peer stored the payload.
    Sent,
    /// The bulk lane abandoned the push.
    Failed,
}

/// The outcome of reading a block from the store to serve a peer's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerReadOutcome {
    /// The bulk lane took the payload. If the lane loses the payload, the peer's fetch times out.
    Sent,
    /// The store doesn't have the block.
    Absent,
    /// The stored bytes don't match the block's multihash.
    Damaged,
}
