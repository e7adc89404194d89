//! The settings of a replica and of the driver around it.

use core::time::Duration;

use blockraft_core::Config;

/// The settings and limits of a [`Replica`](crate::Replica).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaOptions {
    /// The core's settings, in ticks.
    pub core: Config,
    /// When the log is compacted.
    pub compaction: CompactionPolicy,
    /// Maximum total body size of the durable entries cached in memory, so that a slightly lagging follower needs no
    /// disk reads. Entries that aren't durable yet are kept whatever the size. Default 16 MiB.
    pub recent_bytes_max: u64,
    /// Maximum number of durable entries cached in memory. Default 16,384.
    pub recent_entries_max: usize,
    /// Maximum total body size of the appends that wait for the `AppendGate` to admit them to the log. An append beyond
    /// this limit is dropped, and the leader sends it again. A single append always fits. Default 16 MiB.
    pub held_bytes_max: u64,
    /// Maximum total body size of the unapplied entries queued in memory for the state machine. Further committed
    /// entries are read from the log when they are applied. Default 32 MiB.
    pub apply_bytes_max: u64,
}

/// When the log is compacted, and how far.
///
/// A compaction begins when the log exceeds `entries_max` or `bytes_max`, when `ticks_max` have passed since the last
/// one, or when the append [gate](crate::gate::AppendGate::compaction_wanted), which manages the entries' payloads,
/// asks for a compaction. Entries that every member holds are dropped. Of the entries that some member lacks, the
/// newest are kept, so that a member needs no snapshot after a short absence. A member that lacks more gets a snapshot,
/// and never makes the logs of the others grow. When the gate asks, no entries are kept for lagging members.
///
/// A gate can also [suggest](crate::gate::AppendGate::compaction_suggested) a compaction that waits for lagging members,
/// or [prefer a short log](crate::gate::AppendGate::prefers_short_log).
///
/// A gate [without snapshots](crate::SnapshotSupport::Absent) keeps entries beyond these limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionPolicy {
    /// The number of log entries above which a compaction starts. Default 100,000.
    pub entries_max: u64,
    /// The total size of entry bodies above which a compaction starts. Default 256 MiB.
    pub bytes_max: u64,
    /// Maximum number of entries that a compaction keeps for lagging members; less than `entries_max`. Default 50,000.
    pub entries_kept: u64,
    /// Maximum total body size that a compaction keeps for lagging members; less than `bytes_max`. Default 128 MiB.
    pub bytes_kept: u64,
    /// Ticks after which a log of any size is compacted. Default 60,000 (10 minutes).
    pub ticks_max: u64,
}

/// Settings of a [`Driver`](crate::Driver).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DriverConfig {
    /// The replica's settings and limits.
    pub replica: ReplicaOptions,
    /// The length of a tick. Default 10 ms.
    pub tick: Duration,
    /// The maximum number of ticks that a pause of the loop counts for. A process that was suspended for a minute
    /// couldn't receive heartbeats, so the pause says nothing about the leader. Default 3.
    pub ticks_per_pause_max: u32,
    /// Maximum number of proposals that are queued or in the log, but not yet applied; further callers wait. Default
    /// 4,096.
    pub proposals_max: usize,
    /// Maximum total body size of the proposals that aren't applied yet; further callers wait. A larger body is
    /// refused. Default 64 MiB, at most `u32::MAX`. The [outbox](crate::Outbox::body_bytes_max) may have a lower limit
    /// for one body.
    pub proposal_bytes_max: u32,
    /// Maximum total body size of the peer messages queued for the driver loop; further messages are dropped, as a
    /// network might drop them. Default 32 MiB.
    pub message_bytes_max: usize,
    /// Maximum number of peer messages queued for the driver loop; further messages are dropped. Default 8,192.
    pub messages_max: usize,
    /// Ticks after a loss of leadership until an undecided proposal becomes [`Unknown`](crate::ProposeError::Unknown).
    /// Default 200 (2 s).
    pub unknown_after_ticks: u32,
    /// Maximum ticks that a leader's shutdown waits for another member to take over. Default 60 (600 ms).
    pub handover_ticks_max: u32,
}

impl Default for ReplicaOptions {
    fn default() -> Self {
        Self {
            core: Config::default(),
            compaction: CompactionPolicy::default(),
            recent_bytes_max: 16 << 20,
            recent_entries_max: 16_384,
            held_bytes_max: 16 << 20,
            apply_bytes_max: 32 << 20,
        }
    }
}

impl Default for CompactionPolicy {
    fn default() -> Self {
        Self {
            entries_max: 100_000,
            bytes_max: 256 << 20,
            entries_kept: 50_000,
            bytes_kept: 128 << 20,
            ticks_max: 60_000,
        }
    }
}

impl Default for DriverConfig {
    fn default() -> Self {
        Self {
            replica: ReplicaOptions::default(),
            tick: Duration::from_millis(10),
            ticks_per_pause_max: 3,
            proposals_max: 4_096,
            proposal_bytes_max: 64 << 20,
            message_bytes_max: 32 << 20,
            messages_max: 8_192,
            unknown_after_ticks: 200,
            handover_ticks_max: 60,
        }
    }
}
