//! Events reported to an exchange.

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Membership, NodeId, Position, RemoteRequestId, Term};

use crate::payloads::manifest::{SnapshotChunk, SnapshotManifest, SnapshotSealOutcome};
use crate::payloads::message::{BulkTransferHeader, ExchangeMessage};
use crate::payloads::payload::BlockDescriptor;
use crate::payloads::replication_lag::ReplicationLagInputs;
use crate::payloads::ticket::{CatalogQueryId, PeerReadId, PendingProposalId, PutId, SnapshotExportId};

/// An event.
///
/// Events about the same subject must be reported in the order of their occurrence.
#[derive(Clone, Debug)]
pub enum ExchangeInput<P> {
    /// Time has passed.
    Tick,

    /// The leader's current view of the logs, for computing replication lag; none while this node doesn't lead.
    /// Reported now and then.
    Measured {
        /// The leader's view.
        lag_inputs: Option<ReplicationLagInputs>,
    },

    /// A client sent a payload to this node.
    Put {
        /// A number chosen by the node.
        op: PutId,
        /// The verified block.
        payload: P,
    },
    /// Closes a put: its entry is in the log or refused, or the client is gone. Allowed at any time; ends the lease.
    /// Payloads without an entry become orphans and are reclaimed after the grace period.
    PutClosed {
        /// The put.
        op: PutId,
    },
    /// The proposal's entry is in the log (after its [`ExchangeInput::Appended`]) or never will be. Ends the leases and the
    /// wait.
    ProposalClosed {
        /// The proposal.
        ticket: PendingProposalId,
    },
    /// A read found a missing or damaged copy of a *visible* block, confirmed by a second look at the block's row.
    Repair {
        /// The block.
        name: Multihash,
        /// The length recorded in the catalog.
        length: u32,
    },

    /// A control message from an authenticated peer.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: ExchangeMessage,
    },
    /// A payload arrived over the bulk lane; the shell has verified the bytes against the name in the header.
    Arrived {
        /// The sender.
        from: NodeId,
        /// The header sent before the payload.
        header: BulkTransferHeader,
        /// The verified block.
        payload: P,
    },
    /// The bulk lane has finished a push and holds none of its bytes any more.
    PushEnded {
        /// The peer.
        to: NodeId,
        /// The push.
        ticket: RemoteRequestId,
        /// The result on the sender's side.
        outcome: PushOutcome,
    },
    /// A read for a peer has ended.
    Served {
        /// The read.
        ticket: PeerReadId,
        /// The result.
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
        /// The block.
        name: Multihash,
        /// Success means that the block would survive a power cut.
        result: Result<(), StoreFailure>,
    },
    /// The response to a `Stat` effect.
    Statted {
        /// The block.
        name: Multihash,
        /// The length of the *durable* copy in bytes; none if no copy exists or the store can't tell.
        length: Option<u32>,
    },
    /// A `Delete` effect has ended.
    Removed {
        /// The block.
        name: Multihash,
        /// Success means that the block is gone for good.
        result: Result<(), StoreFailure>,
    },
    /// The response to a `ListStore` effect.
    StoreListed {
        /// The page.
        entries: Vec<BlockDescriptor>,
        /// The start of the next page; none at the end.
        next: Option<Multihash>,
    },
    /// The response to a row query, valid for some moment since the query. Entries applied between that moment and the
    /// response are reported first, as [`ExchangeInput::Applied`].
    RowsChecked {
        /// Identifies the query.
        ticket: CatalogQueryId,
        /// The names without a row.
        absent: Vec<Multihash>,
    },

    /// The core appended an entry (possibly not durable yet). Must name *every* put of the entry, inlined or not, and
    /// must be reported right after the core's step, before any other input.
    Appended {
        /// Term and index.
        position: Position,
        /// The blocks put by the entry.
        names: Vec<BlockDescriptor>,
    },
    /// The log is durable up to `position`, including the replacement of truncated entries.
    Persisted {
        /// Term and index of the last durable entry.
        position: Position,
    },
    /// The core truncated its log. The removed entries' names stay protected until an entry of a later term is durable.
    Truncated {
        /// The first removed index.
        from: LogIndex,
    },
    /// Entries that never reached the log: the core refused entries admitted by `reserve_append`, or held entries are
    /// given up. Their leases end; entries of another leader at the same indexes keep theirs. If the gate was waiting
    /// for a dropped entry, `GateMoved` follows, because other entries may still be held.
    AppendDropped {
        /// Term and index of the dropped entries.
        positions: Vec<Position>,
    },
    /// The entry was applied to the catalog.
    Applied {
        /// The index of the entry.
        index: LogIndex,
        /// Blocks put by the entry and visible now, including blocks that were visible before.
        created: Vec<Multihash>,
        /// Blocks without a row since this entry.
        deleted: Vec<Multihash>,
    },
    /// An applied entry carried the body of a block. After a start, repeated for every inlined body of the un-compacted
    /// log up to the applied index, to find out whether the store has the block.
    InlineApplied {
        /// The entry.
        index: LogIndex,
        /// The verified block.
        payload: P,
    },
    /// The log was compacted, the compaction is synced, and the catalog is flushed up to `through`.
    Compacted {
        /// The last removed index.
        through: LogIndex,
    },
    /// A log entry found at start-up.
    Replayed {
        /// Term and index.
        position: Position,
        /// The blocks put by the entry.
        names: Vec<BlockDescriptor>,
    },
    /// The whole log has been reported. No block is reclaimed before this input.
    ReplayFinished {
        /// The last entry contained in the local state. Snapshots can be exported from this entry on, even if no entry
        /// is applied after the start.
        applied: LogIndex,
    },

    /// The leader offers a snapshot because it can't send the missing entries any more. Repeated as long as entries are
    /// missing.
    SnapshotOffered {
        /// The leader.
        from: NodeId,
        /// The last entry to be covered by the snapshot.
        least: LogIndex,
    },
    /// The response to `OpenExport`.
    ExportReady {
        /// The snapshot.
        export: SnapshotExportId,
        /// The manifest of the snapshot; none if the state can't be exported.
        manifest: Option<SnapshotManifest>,
    },
    /// The lane has finished a chunk, whether or not the chunk arrived.
    ChunkSent {
        /// The snapshot.
        export: SnapshotExportId,
    },
    /// Rows of a snapshot arrived over the bulk lane; the shell has verified their digest.
    ChunkArrived {
        /// The sender.
        from: NodeId,
        /// The snapshot's ticket at the sender.
        export: RemoteRequestId,
        /// The rows.
        chunk: SnapshotChunk,
    },
    /// The rows of the last `ImportChunk` are written.
    ChunkImported,
    /// The import is durable, or doesn't match its manifest.
    ImportSealed {
        /// The result.
        outcome: SnapshotSealOutcome,
    },
    /// The data beside the state is deleted.
    ImportCleared,
    /// The state machine's state is the snapshot now, durably.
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
    /// The configuration in force, valid from the moment of its append.
    Membership {
        /// Voters, outgoing voters and learners.
        membership: Membership,
    },
}

/// Why a store operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFailure {
    /// No space; a later attempt may succeed.
    Full,
    /// The store accepts no more writes until the process restarts.
    Poisoned,
}

/// How a push ended on the sender's side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushOutcome {
    /// The lane sent all bytes. Only the receipt proves that the peer stored the payload.
    Sent,
    /// The lane gave up.
    Failed,
}

/// How a read for a peer ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerReadOutcome {
    /// The bulk lane took the payload. If the lane loses the payload, the peer's fetch times out.
    Sent,
    /// The store doesn't have the block.
    Absent,
    /// The bytes don't hash to the block's name.
    Damaged,
}
