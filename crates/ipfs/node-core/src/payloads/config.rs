//! Limits and timeouts of an exchange.

use thiserror::Error;

/// Limits and timeouts of an exchange; all times are in ticks of the node's loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadExchangeConfig {
    /// Unacknowledged payload bytes in the bulk lane to one peer. A full lane is skipped unless the quorum may need the
    /// peer; in that case puts queue for capacity in the lane. One push may exceed the limit. Pushes that the peer
    /// refuses or doesn't acknowledge lower the limit, down to single pushes with pauses of up to eight times
    /// `retry_ticks`.
    pub lane_bytes_max: u64,
    /// Open puts at this node; further puts are refused.
    pub puts_max: usize,
    /// Payload bytes of open puts, kept in memory until the puts are closed; further puts are refused. The local write
    /// of a put waits while the store's backlog would exceed this limit plus `arriving_bytes_max`.
    pub put_bytes_max: u64,
    /// How long a put waits for its quorum. While bytes of its block are on their way, it waits longer: up to `grace_ticks`.
    pub put_ticks_max: u64,
    /// How long a push waits for its receipt before the put turns to other peers.
    pub push_ticks_max: u64,
    /// The pause before a failed operation is repeated.
    pub retry_ticks: u64,
    /// Announced pushes remembered per peer; further announcements are ignored. As many refused pushes are remembered.
    pub announced_max: usize,
    /// Payload bytes being written at the same time, besides this node's open puts; beyond the limit, pushes from peers are refused.
    pub arriving_bytes_max: u64,
    /// Staged payload bytes: stored or being written on this node, but named by no entry and no row. Beyond the limit,
    /// pushes are refused and the oldest staged blocks are evicted. Puts of this node (at most `put_bytes_max`) and
    /// payloads fetched for entries at the gate come on top.
    ///
    /// Stored blocks that lose their entry, or are found after a restart, count only as far as they fit. The others block
    /// no put, and are evicted after `evict_ticks_min`, or after `grace_ticks` if the sweep found them.
    pub staged_bytes_max: u64,
    /// Number of staged blocks; the same rules apply (puts may add up to `puts_max`).
    pub staged_blocks_max: usize,
    /// The minimum age at which a staged block may be evicted, so that receipts stay valid for a while.
    pub evict_ticks_min: u64,
    /// How long an unneeded staged block is kept. Must exceed `put_ticks_max` plus `push_ticks_max`, so that no receipt
    /// outlives its block.
    pub grace_ticks: u64,
    /// Deletions and row queries in progress at the same time.
    pub reclaims_max: usize,
    /// Deleted blocks that still wait for log compaction; beyond the limit, compaction is requested even if a lagging
    /// member then needs a snapshot.
    pub deleted_blocks_max: usize,
    /// How long proposals of new blocks are refused after a write failed for lack of space. Also the interval of the
    /// probes for free space.
    pub full_ticks: u64,
    /// The store counts as stalled when payload writes are in progress and none has ended for this many ticks.
    pub stall_ticks: u64,
    /// Fetches in flight for entries waiting at the gate. More than 16 are used only while peers respond promptly.
    pub gate_fetches_max: usize,
    /// Bytes in flight for the gate; one fetch is always allowed.
    pub gate_fetch_bytes_max: u64,
    /// Fetches in flight for repairs and proposals. More than 16 are used only while peers respond promptly.
    pub other_fetches_max: usize,
    /// Bytes in flight for repairs and proposals; one fetch is always allowed.
    pub other_fetch_bytes_max: u64,
    /// Fetches in flight for a snapshot, in addition to the other fetches. More than 32 are used only while peers
    /// respond promptly.
    pub snapshot_fetches_max: usize,
    /// Bytes in flight for a snapshot; one fetch is always allowed.
    pub snapshot_fetch_bytes_max: u64,
    /// Average number of bytes fetched for a snapshot per tick.
    pub snapshot_tick_bytes_max: u64,
    /// Missing payloads of a snapshot wanted at the same time.
    pub snapshot_names_max: usize,
    /// Rows per chunk of a snapshot. A receiver keeps two chunks in memory.
    pub chunk_rows_max: usize,
    /// Bytes of the blocks named by one chunk. A receiver may hold this many bytes without rows, beyond
    /// `staged_bytes_max`.
    pub chunk_payload_bytes_max: u64,
    /// Snapshots exported at the same time; further members have to ask again later.
    pub exports_max: usize,
    /// How long an export, and the log after the export, is kept for a receiver without progress (no request for rows,
    /// no report of received payloads). A dead or stuck receiver holds back compaction no longer than this.
    pub export_ticks_max: u64,
    /// Log entries kept for an export in progress; beyond the limit the receiver needs a newer snapshot. Must exceed
    /// the number of entries applied while the rows are read; otherwise a receiver catches up only when writers slow
    /// down. The same limit holds for the number of blocks that these entries delete.
    pub pinned_entries_max: u64,
    /// Bytes of the kept log entries and of the blocks that they delete; visible blocks in the store don't count. Once
    /// these bytes and the bytes put by the entries both exceed the limit, the receiver needs a newer snapshot.
    pub pinned_payload_bytes_max: u64,
    /// How long a peer may take to respond to a fetch before another peer is asked, and how long an announced push
    /// delays a fetch of the same block.
    pub fetch_ticks_max: u64,
    /// Names leased for entries held at the gate; entries beyond the limit are considered once the gate has moved.
    pub gate_names_max: usize,
    /// Proposals waiting for payloads; further proposals are refused.
    pub proposals_max: usize,
    /// How long a proposal waits for its payloads.
    pub proposal_ticks_max: u64,
    /// Repairs in progress; further repairs are refused.
    pub repairs_max: usize,
    /// How long a repair is attempted.
    pub repair_ticks_max: u64,
    /// Payloads read for peers at the same time; further fetches get a busy response.
    pub serves_max: usize,
    /// Bytes read for peers at the same time; one read is always allowed.
    pub serve_bytes_max: u64,
    /// Bytes of inlined bodies not yet written to the store; at the limit the node pauses applying.
    pub inline_bytes_max: u64,
    /// Names per page of the sweep through the store after start-up.
    pub sweep_page: usize,
    /// Ticks between two pages of the sweep.
    pub sweep_ticks: u64,
}

/// Contradictory settings in a [`PayloadExchangeConfig`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// Receipts would outlive their blocks.
    #[error("grace_ticks must be greater than put_ticks_max plus push_ticks_max")]
    GraceTooShort,
    /// A limit of zero would stop all progress.
    #[error("{name} must not be zero")]
    Zero {
        /// The field.
        name: &'static str,
    },
}

impl PayloadExchangeConfig {
    /// The defaults for a loop with a tick every `tick_milliseconds` (zero counts as one).
    #[must_use]
    pub fn for_ticks_of(tick_milliseconds: u32) -> Self {
        let ticks = |milliseconds: u64| milliseconds.div_ceil(u64::from(tick_milliseconds.max(1)));
        Self {
            lane_bytes_max: 32 * MIB,
            puts_max: 4096,
            put_bytes_max: 64 * MIB,
            put_ticks_max: ticks(30_000),
            push_ticks_max: ticks(5_000),
            retry_ticks: ticks(200),
            announced_max: 1024,
            arriving_bytes_max: 64 * MIB,
            staged_bytes_max: 1024 * MIB,
            staged_blocks_max: 65_536,
            evict_ticks_min: ticks(5_000),
            grace_ticks: ticks(600_000),
            reclaims_max: 256,
            deleted_blocks_max: 65_536,
            full_ticks: ticks(1_000),
            stall_ticks: ticks(1_000),
            gate_fetches_max: 2048,
            gate_fetch_bytes_max: 32 * MIB,
            other_fetches_max: 8,
            other_fetch_bytes_max: 16 * MIB,
            snapshot_fetches_max: 2048,
            snapshot_fetch_bytes_max: 32 * MIB,
            snapshot_tick_bytes_max: (100 * MIB).saturating_mul(u64::from(tick_milliseconds.max(1))) / 1_000,
            snapshot_names_max: 2048,
            chunk_rows_max: 1_000,
            chunk_payload_bytes_max: 128 * MIB,
            exports_max: 2,
            export_ticks_max: ticks(60_000),
            pinned_entries_max: 1_000_000,
            pinned_payload_bytes_max: 16 * 1024 * MIB,
            fetch_ticks_max: ticks(2_000),
            gate_names_max: 4096,
            proposals_max: 4096,
            proposal_ticks_max: ticks(5_000),
            repairs_max: 256,
            repair_ticks_max: ticks(10_000),
            serves_max: 8192,
            serve_bytes_max: 64 * MIB,
            inline_bytes_max: 16 * MIB,
            sweep_page: 1_000,
            sweep_ticks: ticks(50),
        }
    }

    /// Checks the limits against each other.
    ///
    /// # Errors
    ///
    /// [`ConfigError`] names the first contradiction.
    pub fn check(&self) -> Result<(), ConfigError> {
        let bounds = [
            ("puts_max", self.puts_max),
            ("reclaims_max", self.reclaims_max),
            ("gate_fetches_max", self.gate_fetches_max),
            ("other_fetches_max", self.other_fetches_max),
            ("snapshot_fetches_max", self.snapshot_fetches_max),
            ("snapshot_names_max", self.snapshot_names_max),
            ("chunk_rows_max", self.chunk_rows_max),
            ("exports_max", self.exports_max),
            ("gate_names_max", self.gate_names_max),
            ("proposals_max", self.proposals_max),
            ("repairs_max", self.repairs_max),
            ("serves_max", self.serves_max),
            ("staged_blocks_max", self.staged_blocks_max),
            ("sweep_page", self.sweep_page),
        ];
        if let Some((name, _)) = bounds.into_iter().find(|(_, bound)| *bound == 0) {
            return Err(ConfigError::Zero { name });
        }
        if self.grace_ticks <= self.put_ticks_max.saturating_add(self.push_ticks_max) {
            return Err(ConfigError::GraceTooShort);
        }
        Ok(())
    }
}

const MIB: u64 = 1024 * 1024;
