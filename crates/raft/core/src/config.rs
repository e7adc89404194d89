//! The checked settings of a member: times in ticks, and limits on everything that could grow.
//!
//! A [`Config`] exists only if its settings fit together. No setting depends on a runtime or on a unit of real time.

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
    /// The maximum bytes of bodies in one append; a single larger entry is sent alone. Default 1 MiB.
    pub append_bytes_max: u64,
    /// The maximum number of unacknowledged appends per follower. Default 64.
    pub inflight_messages_max: usize,
    /// The maximum unacknowledged bytes of bodies per follower, overshot by at most one entry. Default 8 MiB.
    pub inflight_bytes_max: u64,
    /// Bytes of uncommitted bodies at which a leader refuses proposals. Default 64 MiB.
    pub uncommitted_bytes_max: u64,
    /// Uncommitted entries at which a leader refuses proposals and a follower drops appends. Default 65,536.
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

/// The basis of the election timeouts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ElectionTimeoutBasis {
    /// The configured range, lengthened if members are measured to respond more slowly, or disks to persist a vote more
    /// slowly.
    #[default]
    Measured,
    /// The configured range alone: for model checkers, which have no measurable time.
    Configured,
}

/// Why [`Options`] don't fit together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A setting is zero, but must not be.
    #[error("{setting} must not be zero")]
    Zero {
        /// The name of the field.
        setting: &'static str,
    },
    /// Followers would start elections while the leader is healthy.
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
    /// A stall would be declared before an election could be over.
    #[error("commit_stall_ticks ({commit_stall_ticks}) must exceed twice election_ticks_max ({election_ticks_max})")]
    StallTooShort {
        /// The configured timeout for a stalled commit index.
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
    /// Checks `options`.
    ///
    /// # Errors
    ///
    /// Names the first setting that is zero or doesn't fit another setting.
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

    /// The same settings with other election timeouts.
    #[must_use]
    pub const fn with_timeouts(mut self, timeouts: ElectionTimeoutBasis) -> Self {
        self.timeouts = timeouts;
        self
    }

    /// The limit for measured times: a longer delay counts as this many ticks.
    pub(crate) fn measured_ticks_max(&self) -> u32 {
        match self.timeouts {
            ElectionTimeoutBasis::Measured => self.options.election_ticks_max.saturating_mul(MEASURED_TIMEOUTS_MAX),
            ElectionTimeoutBasis::Configured => 0,
        }
    }
}

/// The limit for measured times, in election timeouts.
const MEASURED_TIMEOUTS_MAX: u32 = 5;

#[cfg(test)]
mod tests;
