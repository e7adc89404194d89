//! The validated settings of a member: timeouts in ticks, and limits on everything that could grow.
//!
//! A [`Config`] can only be built from consistent settings. No setting depends on a runtime or on a unit of real time.

use thiserror::Error;

/// The settings of a member, not yet checked.
///
/// Any value may be written here; [`Config::new`] checks all settings together. The driver decides how long a tick is;
/// the defaults are meant for ticks of 10 ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// Ticks between two heartbeats of a leader. Default 5 (50 ms).
    pub heartbeat_ticks: u32,
    /// The shortest election timeout; also how long a member that has heard from a leader refuses to vote. Default 15
    /// (150 ms). Where members or disks are measured to be slower, a member lengthens its timeouts automatically.
    pub election_ticks_min: u32,
    /// The longest election timeout; also how long a leader continues without hearing from a majority (check-quorum),
    /// and how long a leader waits for the target of a transfer. Default 30 (300 ms).
    pub election_ticks_max: u32,
    /// The minimum time for which a leader may fail to commit, although followers respond to heartbeats, before it
    /// steps down. Default 300 (3 s).
    pub commit_stall_ticks: u32,
    /// The maximum number of entries in one append. Default 100.
    pub append_entries_max: u64,
    /// The maximum total size of the entry bodies in one append, in bytes; a single larger entry is sent alone. Default
    /// 1 MiB.
    pub append_bytes_max: u64,
    /// The maximum number of unacknowledged appends per follower. Default 64.
    pub inflight_messages_max: usize,
    /// The maximum total size of unacknowledged entry bodies per follower, in bytes; may be exceeded by one entry.
    /// Default 8 MiB.
    pub inflight_bytes_max: u64,
    /// The maximum total size of uncommitted entry bodies, in bytes; beyond it, a leader refuses proposals. Default 64
    /// MiB.
    pub uncommitted_bytes_max: u64,
    /// The maximum number of uncommitted entries; beyond it, a leader refuses proposals. A follower drops appends if
    /// this many entries are waiting for its disk. Default 65,536.
    pub uncommitted_entries_max: u64,
    /// The maximum number of reads waiting for confirmation. Default 65,536.
    pub reads_pending_max: usize,
    /// The maximum number of persist batches in flight; later changes wait and are merged into one batch. Default 64.
    pub persists_inflight_max: usize,
}

/// Checked [`Options`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Config {
    options: Options,
    timeouts: ElectionTimeoutBasis,
}

/// Whether election timeouts adapt to measured delays, or stay as configured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ElectionTimeoutBasis {
    /// Uses the configured range of election timeouts, but lengthens it if the measured response times of members, or
    /// the times to persist a vote, are too long for it.
    #[default]
    Measured,
    /// Always the configured range. Meant for model checkers, which have no time to measure.
    Configured,
}

/// Why [`Options`] are invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A setting is zero, but must not be.
    #[error("{setting} must not be zero")]
    Zero {
        /// The name of the setting that is zero.
        setting: &'static str,
    },
    /// The shortest election timeout is too short for the heartbeat interval: followers would start elections while the
    /// leader is healthy.
    #[error(
        "the shortest election timeout of {election_ticks_min} ticks must exceed two heartbeats of {heartbeat_ticks} ticks"
    )]
    HeartbeatsTooRare {
        /// Ticks between heartbeats.
        heartbeat_ticks: u32,
        /// The shortest election timeout.
        election_ticks_min: u32,
    },
    /// The range of election timeouts is empty.
    #[error("the maximum election timeout of {max} ticks is less than the minimum of {min} ticks")]
    ElectionRangeEmpty {
        /// The shortest election timeout.
        min: u32,
        /// The longest election timeout.
        max: u32,
    },
    /// The commit stall timeout is too short: it could expire before an election has finished.
    #[error("commit_stall_ticks ({commit_stall_ticks}) must exceed twice election_ticks_max ({election_ticks_max})")]
    StallTooShort {
        /// The configured time, in ticks, for which a leader's commit index may stall.
        commit_stall_ticks: u32,
        /// The longest election timeout.
        election_ticks_max: u32,
    },
}

impl Default for Options {
    fn default() -> Self {
        Self {
            heartbeat_ticks: 5,
            election_ticks_min: 15,
            election_ticks_max: 30,
            commit_stall_ticks: 300,
            append_entries_max: 100,
            append_bytes_max: 1 << 20,
            inflight_messages_max: 64,
            inflight_bytes_max: 8 << 20,
            uncommitted_bytes_max: 64 << 20,
            uncommitted_entries_max: 1 << 16,
            reads_pending_max: 1 << 16,
            persists_inflight_max: 64,
        }
    }
}

impl Config {
    /// Validates `options`.
    ///
    /// # Errors
    ///
    /// Returns an error for the first setting that is zero or conflicts with another setting.
    pub fn new(options: Options) -> Result<Self, ConfigError> {
        let not_zero = [
            ("heartbeat_ticks", u64::from(options.heartbeat_ticks)),
            ("election_ticks_min", u64::from(options.election_ticks_min)),
            ("append_entries_max", options.append_entries_max),
            ("append_bytes_max", options.append_bytes_max),
            ("inflight_messages_max", options.inflight_messages_max as u64),
            ("inflight_bytes_max", options.inflight_bytes_max),
            ("uncommitted_bytes_max", options.uncommitted_bytes_max),
            ("uncommitted_entries_max", options.uncommitted_entries_max),
            ("reads_pending_max", options.reads_pending_max as u64),
            ("persists_inflight_max", options.persists_inflight_max as u64),
        ];
        if let Some((setting, _)) = not_zero.into_iter().find(|(_, value)| *value == 0) {
            return Err(ConfigError::Zero { setting });
        }
        let Options { heartbeat_ticks, election_ticks_min: min, election_ticks_max: max, commit_stall_ticks, .. } =
            options;
        if heartbeat_ticks.saturating_mul(2) >= min {
            return Err(ConfigError::HeartbeatsTooRare { heartbeat_ticks, election_ticks_min: min });
        }
        if max < min {
            return Err(ConfigError::ElectionRangeEmpty { min, max });
        }
        if commit_stall_ticks <= max.saturating_mul(2) {
            return Err(ConfigError::StallTooShort { commit_stall_ticks, election_ticks_max: max });
        }
        Ok(Self { options, timeouts: ElectionTimeoutBasis::default() })
    }

    /// The settings.
    #[must_use]
    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// Sets whether the election timeouts adapt to measured delays.
    #[must_use]
    pub const fn with_timeouts(mut self, timeouts: ElectionTimeoutBasis) -> Self {
        self.timeouts = timeouts;
        self
    }

    /// The cap on measured response and disk times, in ticks: a longer delay is recorded as this value.
    pub(crate) fn measured_ticks_max(&self) -> u32 {
        match self.timeouts {
            ElectionTimeoutBasis::Measured => self.options.election_ticks_max.saturating_mul(MEASURED_TIMEOUTS_MAX),
            ElectionTimeoutBasis::Configured => 0,
        }
    }
}

/// The cap on measured response and disk times, as a multiple of the longest configured election timeout.
const MEASURED_TIMEOUTS_MAX: u32 = 5;

#[cfg(test)]
mod tests;
