//! The state of an exchange as shown to an operator.

use blockraft_types::{LogIndex, NodeId};

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::replication_lag::ReplicationLag;

/// Current counts and bytes, with their limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExchangeStatus {
    /// The limits of the values below.
    pub bounds: PayloadExchangeConfig,
    /// Names tracked by the exchange: in the log, leased, staged or being written. Independent of the size of the
    /// store.
    pub names: usize,
    /// Names of entries in the un-compacted log, bounded by compaction.
    pub log_names: usize,
    /// Leases by holder.
    pub leases: LeaseCounts,
    /// Blocks stored or being written without an entry or a row, as far as they count towards
    /// [`PayloadExchangeConfig::staged_blocks_max`].
    pub staged_blocks: usize,
    /// Bytes of staged blocks.
    pub staged_bytes: u64,
    /// Bytes of payloads being written, from any source, this node's puts included.
    pub arriving_bytes: u64,
    /// Open puts.
    pub puts: usize,
    /// Payload bytes of open puts.
    pub put_bytes: u64,
    /// The lanes to the peers.
    pub lanes: Vec<BulkLaneStatus>,
    /// Fetches in flight for the gate.
    pub gate_fetches: usize,
    /// Bytes of fetches for the gate.
    pub gate_fetch_bytes: u64,
    /// Fetches in flight for repairs and proposals.
    pub other_fetches: usize,
    /// Bytes of fetches for repairs and proposals.
    pub other_fetch_bytes: u64,
    /// Fetches in flight for a snapshot.
    pub snapshot_fetches: usize,
    /// Bytes of fetches for a snapshot.
    pub snapshot_fetch_bytes: u64,
    /// Names imported from snapshots since the start.
    pub imported_names: u64,
    /// Non-empty blocks imported from the current snapshot.
    pub snapshot_blocks: u64,
    /// Whether this node is importing a snapshot.
    pub import: SnapshotImportStatus,
    /// Snapshots being exported to other members.
    pub exports: usize,
    /// Names of wanted payloads, in flight or not.
    pub wanted: usize,
    /// The first entry held at the gate for lack of a payload.
    pub gate_waiting_for: Option<LogIndex>,
    /// Proposals waiting for payloads.
    pub proposals_waiting: usize,
    /// Repairs under way.
    pub repairs: usize,
    /// Payloads being read for peers.
    pub serves: usize,
    /// Bytes of inlined bodies not yet written to the store.
    pub inline_bytes: u64,
    /// Deletions and row queries under way.
    pub reclaims: usize,
    /// Blocks reclaimed since the start.
    pub reclaimed: u64,
    /// Entries with a wrong length for a block, and payloads with an unexpected length: a sign of a bug or a malicious
    /// peer, worth an alarm.
    pub length_conflicts: u64,
    /// The lag of every member, known only at the leader; empty elsewhere.
    pub lags: Vec<ReplicationLag>,
    /// The progress of the sweep after start-up.
    pub sweep: OrphanSweepStatus,
    /// Whether the store accepts writes.
    pub store: StoreStatus,
    /// The peers that report a full store.
    pub full_peers: Vec<NodeId>,
}

/// Leases by purpose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// Puts and proposals.
    pub proposer: u64,
    /// Entries admitted or held by the gate.
    pub gate: u64,
    /// Reads for peers, and reads announced by the node.
    pub reader: u64,
    /// Imports and transfers of snapshots.
    pub transfer: u64,
}

impl LeaseCounts {
    /// The sum of all leases.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.proposer + self.gate + self.reader + self.transfer
    }
}

/// The bulk lane to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkLaneStatus {
    /// The peer.
    pub peer: NodeId,
    /// Bytes handed to the lane and not acknowledged yet.
    pub bytes: u64,
    /// Pushes handed to the lane and not acknowledged yet.
    pub pushes: usize,
    /// Puts queued for capacity because the quorum may need this peer.
    pub waiting: usize,
    /// Bytes of puts not pushed since the start because the lane was full. The peer fetches the payloads when their
    /// entries arrive.
    pub skipped_bytes: u64,
}

/// Whether a snapshot is being imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotImportStatus {
    /// No import is running.
    Idle,
    /// An import is running.
    Running,
}

/// The progress of the sweep for orphans that earlier runs of the process left in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrphanSweepStatus {
    /// The sweep waits for the end of replay.
    Waiting,
    /// The sweep is listing the store.
    Running,
    /// The sweep has checked all names.
    Done,
}

/// Whether the store accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreStatus {
    /// The store accepts writes.
    Working,
    /// A write failed for lack of space, and the store still [has no free
    /// space](crate::payloads::PayloadExchange::lacks_space).
    Full,
    /// Writes are in progress, but none has ended for a while.
    Stalled,
    /// The store accepts no more writes until the process restarts, because a sync failed.
    Poisoned,
}
