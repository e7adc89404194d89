//! Limits and timeouts of payload replication.

use thiserror::Error;

/// Limits and timeouts of a `PayloadExchange`. All times are in ticks of the node's loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadExchangeConfig {
    /// The maximum number of unacknowledged payload bytes in the bulk lane to one peer. A full lane is skipped unless
    /// the quorum may need the peer; in that case puts queue for capacity in the lane. One push may exceed the limit.
    /// Pushes that the peer refuses or doesn't acknowledge lower the limit, down to single pushes with pauses of up to
    /// eight times `retry_ticks`.
    pub lane_bytes_max: u64,
    /// The maximum number of puts in progress at this node; further puts are refused.
    pub puts_max: usize,
    /// The maximum total payload size of the puts in progress, whose bytes are kept in memory until the puts are
    /// closed; further puts are refused. The local write of a put waits while the store's backlog would exceed this
    /// limit plus `arriving_bytes_max`.
    pub put_bytes_max: u64,
    /// How long a put waits for its quorum. While bytes of its block are on their way, it waits longer: up to `grace_ticks`.
    pub put_ticks_max: u64,
    /// How long a put waits for a peer to acknowledge a pushed payload before it turns to other peers.
    pub push_ticks_max: u64,
    /// The pause before a failed operation is repeated.
    pub retry_ticks: u64,
    /// The maximum number of announced pushes remembered per peer; further announcements are ignored. The same limit
    /// applies to refused pushes.
    pub announced_max: usize,
    /// The maximum number of payload bytes being written at once, not counting this node's own puts. Beyond the limit,
    /// pushes from peers are refused.
    pub arriving_bytes_max: u64,
    /// The maximum total size of staged blocks: those stored or being written on this node that neither a log entry nor
    /// the catalog references. Beyond the limit, pushes are refused and the oldest staged blocks are evicted. Puts of
    /// this node (at most `put_bytes_max`) and payloads fetched for entries waiting to be appended may exceed the
    /// limit.
    ///
    /// Stored blocks that lose their log entry, or are found after a restart, count only as far as they fit within the
    /// limit. The excess blocks don't hold up puts, and are evicted after `evict_ticks_min`, or after `grace_ticks` if
    /// the sweep for orphans found them.
    pub staged_bytes_max: u64,
    /// The maximum number of staged blocks, under the same rules as `staged_bytes_max`. This node's puts may add up to
    /// `puts_max` more.
    pub staged_blocks_max: usize,
    /// The minimum age at which a staged (stored but unreferenced) block may be evicted. The peer that pushed the block
    /// was told that it is stored, and relies on that for a while.
    pub evict_ticks_min: u64,
    /// How long a stored block that nothing references is kept. Must exceed `put_ticks_max` plus `push_ticks_max`, so
    /// that a block isn't deleted while a peer's put still counts this node's copy towards its quorum.
    pub grace_ticks: u64,
    /// The maximum number of blocks that are being deleted, or checked against the catalog for deletion, at once.
    pub reclaims_max: usize,
    /// The maximum number of deleted blocks whose space can't be freed until the log is compacted; beyond the limit,
    /// compaction is requested even if a lagging member then needs a snapshot.
    pub deleted_blocks_max: usize,
    /// How long proposals of new blocks are refused after a write failed for lack of space. Also the interval of the
    /// probes for free space.
    pub full_ticks: u64,
    /// The store counts as stalled when payload writes are in progress and none has ended for this many ticks.
    pub stall_ticks: u64,
    /// The maximum number of concurrent payload fetches for log entries that can't be appended until their payloads
    /// arrive. The node exceeds 16 fetches only while peers respond promptly.
    pub gate_fetches_max: usize,
    /// The maximum number of bytes being fetched for entries that are waiting to be appended. One fetch is always
    /// allowed.
    pub gate_fetch_bytes_max: u64,
    /// The maximum number of concurrent fetches for repairs and proposals. More than 16 are used only while peers
    /// respond promptly.
    pub other_fetches_max: usize,
    /// The maximum number of bytes being fetched for repairs and proposals; one fetch is always allowed.
    pub other_fetch_bytes_max: u64,
    /// The maximum number of concurrent payload fetches for a snapshot import, in addition to the fetches for other
    /// purposes. The node exceeds 32 fetches only while peers respond promptly.
    pub snapshot_fetches_max: usize,
    /// The maximum number of bytes being fetched for a snapshot; one fetch is always allowed.
    pub snapshot_fetch_bytes_max: u64,
    /// The rate limit for fetching a snapshot's payloads, in average bytes per tick.
    pub snapshot_tick_bytes_max: u64,
    /// The maximum number of a snapshot's missing payloads that are queued or being fetched at once.
    pub snapshot_names_max: usize,
    /// The maximum number of block records in one snapshot chunk. A receiver keeps two chunks in memory.
    pub chunk_rows_max: usize,
    /// The maximum total size of the blocks that one snapshot chunk references. A receiver may exceed
    /// `staged_bytes_max` by this much for blocks that aren't in its catalog yet.
    pub chunk_payload_bytes_max: u64,
    /// The maximum number of snapshots exported at once; further members have to ask again later.
    pub exports_max: usize,
    /// How long a snapshot export, and the log entries that follow it, are kept for a receiver that makes no progress
    /// (it neither requests a chunk nor reports received payloads). A dead or stuck receiver delays compaction no
    /// longer than this.
    pub export_ticks_max: u64,
    /// The maximum number of log entries retained for a snapshot export; beyond the limit the receiver needs a newer
    /// snapshot. Must exceed the number of entries applied while the snapshot is transferred; otherwise a receiver
    /// catches up only when writers slow down. The same limit holds for the number of blocks that these entries delete.
    pub pinned_entries_max: u64,
    /// The maximum total size of the log entries retained for a snapshot export and of the blocks that they delete;
    /// blocks still in the catalog don't count. Once this total and the size of the blocks put by those entries both
    /// exceed the limit, the receiver needs a newer snapshot.
    pub pinned_payload_bytes_max: u64,
    /// How long a peer may take to respond to a fetch before another peer is asked, and how long an announced push
    /// delays a fetch of the same block.
    pub fetch_ticks_max: u64,
    /// The maximum number of blocks that are leased (protected from deletion) for log entries that wait for their
    /// payloads. Entries beyond the limit get their leases once earlier ones have been admitted to the log.
    pub gate_names_max: usize,
    /// The maximum number of proposals waiting for payloads; further proposals are refused.
    pub proposals_max: usize,
    /// How long a proposal waits for its payloads.
    pub proposal_ticks_max: u64,
    /// The maximum number of block repairs in progress; further repairs are refused.
    pub repairs_max: usize,
    /// How long a repair is attempted.
    pub repair_ticks_max: u64,
    /// The maximum number of payloads read for peers at the same time; further fetches get a busy response.
    pub serves_max: usize,
    /// The maximum number of bytes read for peers at the same time; one read is always allowed.
    pub serve_bytes_max: u64,
    /// The maximum total size of inlined blocks not yet written to the store. At the limit, the node pauses applying
    /// entries.
    pub inline_bytes_max: u64,
    /// The number of blocks listed per page by the startup sweep, which searches the store for orphaned blocks.
    pub sweep_page: usize,
    /// The pause in ticks between two pages of the startup sweep for orphaned blocks.
    pub sweep_ticks: u64,
}

/// Contradictory settings in a [`PayloadExchangeConfig`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// `grace_ticks` is so short that a pushed block could be deleted while a put still relies on its acknowledgement.
    #[error("grace_ticks must be greater than put_ticks_max plus push_ticks_max")]
    GraceTooShort,
    /// A setting is zero, which would stop all progress.
    #[error("{name} must not be zero")]
    Zero {
        /// The name of the setting that is zero.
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
