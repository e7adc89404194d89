//! The status of the payload exchange, as shown to an operator.

use blockraft_types::{LogIndex, NodeId};

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::replication_lag::ReplicationLag;

/// The current counters and queue sizes of payload replication, along with their limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExchangeStatus {
    /// The exchange's configuration, which sets the limits for the counters in this struct.
    pub bounds: PayloadExchangeConfig,
    /// The number of blocks that the exchange tracks: referenced by the log, leased, staged or being written.
    /// Independent of the size of the store.
    pub names: usize,
    /// The number of block references tracked for entries in the uncompacted log.
    pub log_names: usize,
    /// The number of block leases, for each kind of holder.
    pub leases: LeaseCounts,
    /// The number of staged blocks (stored or being written, but referenced by neither a log entry nor the catalog)
    /// that count towards [`PayloadExchangeConfig::staged_blocks_max`].
    pub staged_blocks: usize,
    /// Bytes of staged blocks.
    pub staged_bytes: u64,
    /// Bytes of payloads being written, from any source, this node's puts included.
    pub arriving_bytes: u64,
    /// The number of puts in progress at this node.
    pub puts: usize,
    /// Payload bytes of open puts.
    pub put_bytes: u64,
    /// The lanes to the peers.
    pub lanes: Vec<BulkLaneStatus>,
    /// The number of fetches in flight for entries that are waiting to be appended.
    pub gate_fetches: usize,
    /// The number of bytes being fetched for entries that are waiting to be appended.
    pub gate_fetch_bytes: u64,
    /// The number of payload fetches in flight for repairs and proposals.
    pub other_fetches: usize,
    /// The total size in bytes of the payloads being fetched for repairs and proposals.
    pub other_fetch_bytes: u64,
    /// Fetches in flight for a snapshot.
    pub snapshot_fetches: usize,
    /// The total size in bytes of the payloads being fetched for a snapshot.
    pub snapshot_fetch_bytes: u64,
    /// The number of block records imported from snapshots since the process started.
    pub imported_names: u64,
    /// Non-empty blocks imported from the current snapshot.
    pub snapshot_blocks: u64,
    /// Whether this node is importing a snapshot.
    pub import: SnapshotImportStatus,
    /// Snapshots being exported to other members.
    pub exports: usize,
    /// The number of missing payloads that are being fetched or waiting to be fetched.
    pub wanted: usize,
    /// The first entry that can't be appended because a payload is missing.
    pub gate_waiting_for: Option<LogIndex>,
    /// Proposals waiting for payloads.
    pub proposals_waiting: usize,
    /// Repairs under way.
    pub repairs: usize,
    /// Payloads being read for peers.
    pub serves: usize,
    /// The total size of the inlined blocks not yet written to the store, in bytes.
    pub inline_bytes: u64,
    /// The number of blocks being deleted, or being checked against the catalog for deletion.
    pub reclaims: usize,
    /// The number of blocks reclaimed since the node started.
    pub reclaimed: u64,
    /// Entries with a wrong length for a block, and payloads with an unexpected length: a sign of a bug or a malicious
    /// peer, worth an alarm.
    pub length_conflicts: u64,
    /// The lag of every member, known only at the leader; empty elsewhere.
    pub lags: Vec<ReplicationLag>,
    /// The progress of the startup sweep for orphaned blocks.
    pub sweep: OrphanSweepStatus,
    /// Whether the store accepts writes.
    pub store: StoreStatus,
    /// The peers that report a full store.
    pub full_peers: Vec<NodeId>,
}

/// The number of leases, by purpose. A lease keeps a block from being reclaimed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// Leases for puts and proposals.
    pub proposer: u64,
    /// Leases for entries that are waiting for payloads, or have been admitted but not yet appended.
    pub gate: u64,
    /// Leases for reads on behalf of peers, and for the node's own reads.
    pub reader: u64,
    /// Leases for imports and snapshot transfers.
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
    /// The number of puts that wait for capacity on this lane, because their quorum may need this peer.
    pub waiting: usize,
    /// The total size, since the process started, of the payloads that weren't pushed because the lane was full. The
    /// peer fetches the payloads when their entries arrive.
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
    /// The sweep is waiting for the startup replay of the log to finish.
    Waiting,
    /// The sweep is listing the store.
    Running,
    /// The sweep has checked every block in the store.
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
