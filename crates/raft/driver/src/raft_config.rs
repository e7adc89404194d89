//! The commonly tuned Raft settings, with times as durations instead of ticks.

use core::time::Duration;

use blockraft_core::{Config, ConfigError, Options};
use blockraft_types::frames::raft::HEADS_MAX;
use thiserror::Error;

use crate::config::DriverConfig;

/// The common settings of Raft.
///
/// Every duration is a whole number of milliseconds, from 1 ms to 24 hours. Other values are refused, not rounded.
///
/// ```
/// use std::time::Duration;
///
/// let config = blockraft_driver::RaftConfig::default()
///     .with_election_timeout_min(Duration::from_secs(1))
///     .with_election_timeout_max(Duration::from_secs(2));
/// assert!(config.driver_config().is_ok());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RaftConfig {
    /// The time between two heartbeats of a leader. Default 50 ms.
    pub heartbeat_interval: Duration,
    /// The shortest election timeout: more than two heartbeat intervals. Default 150 ms.
    ///
    /// With distant members or slow disks, a member automatically lengthens its timeout.
    pub election_timeout_min: Duration,
    /// The longest election timeout: more than the shortest. Default 300 ms.
    pub election_timeout_max: Duration,
    /// The maximum number of entries in one message to a follower, from 1 to 8,192. Default 100.
    pub max_entries_per_append: u64,
    /// The number of entries beyond which the log is compacted. Default 100,000.
    ///
    /// Up to half as many are kept for lagging members. Size and age start a
    /// [compaction](crate::CompactionPolicy) too.
    pub max_log_entries: u64,
    /// The maximum total size of the commands in the log; must be at least 64 KiB. Default 512 MiB.
    ///
    /// Compaction begins at half of this size, and a quarter is kept for lagging members. Writes wait near the limit. A
    /// `RaftNode` lowers the limit on a small volume, and raises it by twice the size of its snapshot.
    pub max_log_bytes: u64,
    /// How long a node retries a request before it fails. Default 10 s.
    pub request_timeout: Duration,
}

/// Why a [`RaftConfig`] can't be used. The text names the field to correct.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct RaftConfigError(ConfigProblem);

#[derive(Clone, Debug, PartialEq, Eq, Error)]
enum ConfigProblem {
    #[error("{0} must be a whole number of milliseconds from 1 ms to 24 hours, not {1:?}")]
    Duration(&'static str, Duration),
    #[error("election_timeout_min ({min:?}) must be more than twice the heartbeat_interval ({heartbeat:?})")]
    HeartbeatsTooRare { heartbeat: Duration, min: Duration },
    #[error("election_timeout_max ({max:?}) must be more than election_timeout_min ({min:?})")]
    NoJitter { min: Duration, max: Duration },
    #[error("max_entries_per_append must be from 1 to {HEADS_MAX}, not {0}")]
    AppendEntries(u64),
    #[error("max_log_entries must be at least 1")]
    NoLogEntries,
    #[error("max_log_bytes must be at least {LOG_BYTES_MIN}, not {0}")]
    LogBytes(u64),
    #[error(transparent)]
    Core(ConfigError),
}

impl Default for RaftConfig {
    fn default() -> Self {
        let DriverConfig { tick, replica, .. } = DriverConfig::default();
        let core = replica.core.options();
        Self {
            heartbeat_interval: tick * core.heartbeat_ticks,
            election_timeout_min: tick * core.election_ticks_min,
            election_timeout_max: tick * core.election_ticks_max,
            max_entries_per_append: core.append_entries_max,
            max_log_entries: replica.compaction.entries_max,
            max_log_bytes: 2 * replica.compaction.bytes_max,
            request_timeout: Duration::from_secs(10),
        }
    }
}

impl RaftConfig {
    /// Sets [`heartbeat_interval`](Self::heartbeat_interval).
    #[must_use]
    pub const fn with_heartbeat_interval(mut self, interval: Duration) -> Self {
        self.heartbeat_interval = interval;
        self
    }

    /// Sets [`election_timeout_min`](Self::election_timeout_min).
    #[must_use]
    pub const fn with_election_timeout_min(mut self, timeout: Duration) -> Self {
        self.election_timeout_min = timeout;
        self
    }

    /// Sets [`election_timeout_max`](Self::election_timeout_max).
    #[must_use]
    pub const fn with_election_timeout_max(mut self, timeout: Duration) -> Self {
        self.election_timeout_max = timeout;
        self
    }

    /// Sets [`max_entries_per_append`](Self::max_entries_per_append).
    #[must_use]
    pub const fn with_max_entries_per_append(mut self, entries: u64) -> Self {
        self.max_entries_per_append = entries;
        self
    }

    /// Sets [`max_log_entries`](Self::max_log_entries).
    #[must_use]
    pub const fn with_max_log_entries(mut self, entries: u64) -> Self {
        self.max_log_entries = entries;
        self
    }

    /// Sets [`max_log_bytes`](Self::max_log_bytes).
    #[must_use]
    pub const fn with_max_log_bytes(mut self, bytes: u64) -> Self {
        self.max_log_bytes = bytes;
        self
    }

    /// Sets [`request_timeout`](Self::request_timeout).
    #[must_use]
    pub const fn with_request_timeout(mut self, timeout: Duration) -> Self {
        self.request_timeout = timeout;
        self
    }

    /// Converts these settings to a `DriverConfig`. A driver retries nothing, so `request_timeout` is left to the
    /// caller. The driver compacts by `max_log_bytes`, but enforces that limit only if its
    /// [gate](crate::AppendGate::log_bytes_max) returns it.
    ///
    /// The tick is the longest of 10, 5, 2 and 1 ms that divides the heartbeat interval and the election timeouts. The
    /// timeouts for a commit, a leadership transfer and an undecided proposal grow with `election_timeout_max`. They
    /// never fall below their defaults, since short timeouts make no disk faster.
    ///
    /// # Errors
    /// A field is out of range, or contradicts another.
    pub fn driver_config(&self) -> Result<DriverConfig, RaftConfigError> {
        self.check().map_err(RaftConfigError)?;
        let times = [self.heartbeat_interval, self.election_timeout_min, self.election_timeout_max];
        let divides = |tick: &Duration| times.iter().all(|time| time.as_nanos().is_multiple_of(tick.as_nanos()));
        let tick = [10, 5, 2].map(Duration::from_millis).into_iter().find(divides).unwrap_or(MILLISECOND);

        let mut config = DriverConfig::default();
        let usual = Options::default();
        let finer = ticks(config.tick, tick);
        let core = self.core_config(tick, usual.commit_stall_ticks * finer);
        config.replica.core = core.map_err(|error| RaftConfigError(ConfigProblem::Core(error)))?;
        config.tick = tick;

        let election = self.election_timeout_max.max(Self::default().election_timeout_max);
        let grown = |wait: u32| ticks(election * wait / usual.election_ticks_max, tick);
        config.unknown_after_ticks = grown(config.unknown_after_ticks);
        config.handover_ticks_max = grown(config.handover_ticks_max);
        // Scale `ticks_per_pause_max`, the most ticks that are counted when the loop was suspended, so that it stays a
        // small part of the election timeout.
        let pause = self.election_timeout_min * config.ticks_per_pause_max / usual.election_ticks_min;
        config.ticks_per_pause_max = ticks(pause, tick).min(config.ticks_per_pause_max * finer);

        let compaction = &mut config.replica.compaction;
        compaction.entries_max = self.max_log_entries;
        compaction.entries_kept = self.max_log_entries / 2;
        compaction.bytes_max = self.max_log_bytes / 2;
        compaction.bytes_kept = self.max_log_bytes / 4;
        compaction.ticks_max *= u64::from(finer);
        Ok(config)
    }

    /// Converts these settings to the core's `Config`, rounding each time up to a multiple of `tick`. Used for the
    /// settings file of `blockraft-server`.
    ///
    /// # Errors
    /// The rounded times are inconsistent with each other.
    #[doc(hidden)]
    pub fn core_config(&self, tick: Duration, stall_ticks_min: u32) -> Result<Config, ConfigError> {
        let election_ticks_max = ticks(self.election_timeout_max, tick);
        Config::new(Options {
            heartbeat_ticks: ticks(self.heartbeat_interval, tick),
            election_ticks_min: ticks(self.election_timeout_min, tick),
            election_ticks_max,
            commit_stall_ticks: stall_ticks_min.max(election_ticks_max.saturating_mul(10)),
            append_entries_max: self.max_entries_per_append,
            ..Options::default()
        })
    }

    fn check(&self) -> Result<(), ConfigProblem> {
        let heartbeat = self.heartbeat_interval;
        let min = self.election_timeout_min;
        let max = self.election_timeout_max;
        for (field, time) in [
            ("heartbeat_interval", heartbeat),
            ("election_timeout_min", min),
            ("election_timeout_max", max),
            ("request_timeout", self.request_timeout),
        ] {
            if time.is_zero() || time > TIME_MAX || !time.as_nanos().is_multiple_of(MILLISECOND.as_nanos()) {
                return Err(ConfigProblem::Duration(field, time));
            }
        }
        if heartbeat * 2 >= min {
            return Err(ConfigProblem::HeartbeatsTooRare { heartbeat, min });
        }
        // Require a range of election timeouts: members with one fixed timeout can split every vote.
        if max <= min {
            return Err(ConfigProblem::NoJitter { min, max });
        }
        // An append with more than `HEADS_MAX` entries doesn't fit in a frame, and would never reach the follower.
        if !(1..=HEADS_MAX as u64).contains(&self.max_entries_per_append) {
            return Err(ConfigProblem::AppendEntries(self.max_entries_per_append));
        }
        if self.max_log_entries == 0 {
            return Err(ConfigProblem::NoLogEntries);
        }
        if self.max_log_bytes < LOG_BYTES_MIN {
            return Err(ConfigProblem::LogBytes(self.max_log_bytes));
        }
        Ok(())
    }
}

fn ticks(time: Duration, tick: Duration) -> u32 {
    u32::try_from(time.as_nanos().div_ceil(tick.as_nanos().max(1))).unwrap_or(u32::MAX)
}

/// The smallest allowed `max_log_bytes`. A smaller value was probably meant in another unit.
const LOG_BYTES_MIN: u64 = 64 << 10;

const MILLISECOND: Duration = Duration::from_millis(1);

/// The longest allowed duration in a `RaftConfig`. Ten times this duration still fits a `u32` when counted in 1 ms
/// ticks.
const TIME_MAX: Duration = Duration::from_secs(86_400);

#[cfg(test)]
mod tests;
