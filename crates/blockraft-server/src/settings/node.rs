//! The settings that go into a node's configuration.

use core::time::Duration;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_blocks::BlockLimits;
use blockraft_blocks_segment::Options as SegmentOptions;
use blockraft_core::{Config, ConfigError, Options};
use blockraft_driver::config::CompactionPolicy;
use blockraft_driver::{DriverConfig, RaftConfig};
use blockraft_node::NodeConfig;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use thiserror::Error;

use crate::address;
use crate::settings::keys::SettingKeys;

/// The settings of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The listen address, for members and clients; by default the address at which the other members expect to reach
    /// this node.
    ///
    /// A host name is resolved when the file is read.
    #[serde(deserialize_with = "listen")]
    pub listen: Option<SocketAddr>,
    /// The maximum size of a block accepted from clients, in bytes; 2 MiB by default, at most 64 MiB.
    pub block_bytes_max: Option<u64>,
    /// Blocks of up to this many bytes may be stored inline in the log entry; at most 16,384, the default of `serve`.
    pub inline_bytes_max: Option<u32>,
    /// Milliseconds between heartbeats of a leader; 50 by default.
    pub heartbeat_ms: Option<u32>,
    /// The shortest election timeout in milliseconds; 150 by default.
    ///
    /// With distant nodes or slow disks, a node automatically waits longer.
    pub election_min_ms: Option<u32>,
    /// The longest election timeout in milliseconds; 300 by default.
    pub election_max_ms: Option<u32>,
    /// The number of entries beyond which the log is compacted; 100,000 by default.
    pub log_entries_max: Option<u64>,
    /// The size in bytes beyond which the log is compacted; 256 MiB by default.
    pub log_bytes_max: Option<u64>,
    /// The number of entries that compaction leaves in the log, so that lagging nodes can catch up without a snapshot;
    /// half of `log_entries_max` by default.
    pub log_entries_kept: Option<u64>,
    /// The total size in bytes of the entries that compaction leaves in the log for lagging nodes; half of
    /// `log_bytes_max` by default.
    pub log_bytes_kept: Option<u64>,
    /// Seconds after which a log of any size is compacted; 600 by default.
    pub log_seconds_max: Option<u64>,
    /// How many bytes of blocks per second this node requests on average while receiving a snapshot; 100 MiB by
    /// default.
    pub catch_up_bytes_per_second: Option<u64>,
    /// The disk space in bytes that block puts must leave free for the log, the catalog and compaction; 512 MiB by
    /// default.
    pub disk_reserve_bytes: Option<u64>,
}

/// Why settings can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The file can't be read.
    #[error("reading {}", path.display())]
    Io {
        /// The path of the settings file.
        path: PathBuf,
        /// The file system error.
        #[source]
        source: io::Error,
    },
    /// The file can't be parsed.
    #[error("{} can't be read", path.display())]
    Malformed {
        /// The path of the settings file.
        path: PathBuf,
        /// The parser's error, with the position.
        #[source]
        source: toml::de::Error,
    },
    /// The heartbeat interval and the election timeouts are incompatible.
    #[error("heartbeat_ms, election_min_ms and election_max_ms are incompatible (a server's tick is 10 ms)")]
    Times(#[from] ConfigError),
    /// The value of a setting is out of range.
    #[error("{setting} must be {range}, not {found}")]
    OutOfRange {
        /// The key of the setting.
        setting: &'static str,
        /// The allowed range.
        range: &'static str,
        /// The value that was given for the setting.
        found: u64,
    },
    /// An environment variable, or a value from [`ServerBuilder::set`](crate::ServerBuilder::set), is invalid.
    #[error("{message}")]
    #[non_exhaustive]
    Override {
        /// The error message, which names the variable or setting and says what to correct.
        message: String,
    },
}

impl Settings {
    /// Builds the settings from `keys`, and fills the unset fields of `keys` with their defaults for the settings
    /// report.
    pub(super) fn of(keys: &mut SettingKeys) -> Self {
        let take = |field: &mut Option<u64>, default: u64| field.replace(field.unwrap_or(default));
        let narrow = |field: &mut Option<u64>, default: u32| take(field, default.into()).map(|found| found as u32);
        let tick_ms = DriverConfig::default().tick.as_millis() as u32;
        let core = Options::default();
        let log = CompactionPolicy::default();
        let catch_up =
            blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(tick_ms).snapshot_tick_bytes_max;
        Self {
            listen: keys.listen,
            block_bytes_max: take(&mut keys.block_bytes_max, BlockLimits::default().block_bytes_max().into()),
            inline_bytes_max: narrow(&mut keys.inline_bytes_max, INLINE_BYTES_MAX),
            heartbeat_ms: narrow(&mut keys.heartbeat_ms, core.heartbeat_ticks * tick_ms),
            election_min_ms: narrow(&mut keys.election_min_ms, core.election_ticks_min * tick_ms),
            election_max_ms: narrow(&mut keys.election_max_ms, core.election_ticks_max * tick_ms),
            log_entries_max: take(&mut keys.log_entries_max, log.entries_max),
            log_bytes_max: take(&mut keys.log_bytes_max, log.bytes_max),
            log_entries_kept: take(&mut keys.log_entries_kept, keys.log_entries_max.unwrap_or(log.entries_max) / 2),
            log_bytes_kept: take(&mut keys.log_bytes_kept, keys.log_bytes_max.unwrap_or(log.bytes_max) / 2),
            log_seconds_max: take(&mut keys.log_seconds_max, log.ticks_max * u64::from(tick_ms) / 1_000),
            catch_up_bytes_per_second: take(&mut keys.catch_up_bytes_per_second, catch_up * 1_000 / u64::from(tick_ms)),
            disk_reserve_bytes: take(&mut keys.disk_reserve_bytes, SegmentOptions::default().reserve_bytes),
        }
    }

    /// Reads the file at `path` if the file exists.
    ///
    /// # Errors
    /// As for [`read`](Self::read), except that a missing file isn't an error.
    pub fn read_if_present(path: &Path) -> Result<Self, SettingsError> {
        match Self::read(path) {
            Err(SettingsError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            read => read,
        }
    }

    /// Applies the settings to a node's configuration.
    ///
    /// # Errors
    /// A value is out of range, or contradicts another.
    pub fn apply(&self, config: &mut NodeConfig) -> Result<(), SettingsError> {
        if let Some(found) = self.block_bytes_max {
            config.limits.blocks = BlockLimits::new(found).map_err(|_| SettingsError::OutOfRange {
                setting: "block_bytes_max",
                range: "1 to 67108864",
                found,
            })?;
        }
        if let Some(found) = self.inline_bytes_max {
            if found > INLINE_BYTES_MAX {
                let setting = "inline_bytes_max";
                let range = "at most 16384";
                return Err(SettingsError::OutOfRange { setting, range, found: found.into() });
            }
            config.limits.inline_bytes_max = found;
        }
        if let Some(found) = self.catch_up_bytes_per_second {
            if found < 1_000 {
                let setting = "catch_up_bytes_per_second";
                let range = "at least 1000";
                return Err(SettingsError::OutOfRange { setting, range, found });
            }
            let tick_ms = u32::try_from(config.driver.tick.as_millis()).unwrap_or(u32::MAX).max(1);
            let exchange = config
                .exchange
                .get_or_insert_with(|| blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(tick_ms));
            exchange.snapshot_tick_bytes_max = found.saturating_mul(tick_ms.into()) / 1_000;
        }
        config.driver.replica.core = self.times(config.driver.tick)?;
        config.driver.replica.compaction = self.compaction(config.driver.replica.compaction, config.driver.tick);
        Ok(())
    }

    /// Returns the address to bind for a node that members and clients reach at `expected`.
    pub(crate) fn listen_for(&self, expected: SocketAddr) -> SocketAddr {
        blockraft_transport_quic::listen::address_to_bind(expected, self.listen)
    }

    fn compaction(&self, defaults: CompactionPolicy, tick: Duration) -> CompactionPolicy {
        let entries_max = self.log_entries_max.unwrap_or(defaults.entries_max);
        let bytes_max = self.log_bytes_max.unwrap_or(defaults.bytes_max);
        let ticks = |seconds: u64| u64::try_from(Duration::from_secs(seconds).as_nanos() / tick.as_nanos().max(1));
        CompactionPolicy {
            entries_max,
            bytes_max,
            entries_kept: self.log_entries_kept.unwrap_or(entries_max / 2),
            bytes_kept: self.log_bytes_kept.unwrap_or(bytes_max / 2),
            ticks_max: self.log_seconds_max.map_or(defaults.ticks_max, |seconds| ticks(seconds).unwrap_or(u64::MAX)),
        }
    }

    fn times(&self, tick: Duration) -> Result<Config, SettingsError> {
        let tick_ms = u32::try_from(tick.as_millis()).unwrap_or(u32::MAX).max(1);
        let tick = Duration::from_millis(tick_ms.into());
        let defaults = Options::default();
        let time = |milliseconds: Option<u32>, default_ticks: u32| {
            milliseconds.map_or(tick * default_ticks, |milliseconds| Duration::from_millis(milliseconds.into()))
        };
        let raft = RaftConfig::default()
            .with_heartbeat_interval(time(self.heartbeat_ms, defaults.heartbeat_ticks))
            .with_election_timeout_min(time(self.election_min_ms, defaults.election_ticks_min))
            .with_election_timeout_max(time(self.election_max_ms, defaults.election_ticks_max));
        Ok(raft.core_config(tick, defaults.commit_stall_ticks)?)
    }
}

fn listen<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SocketAddr>, D::Error> {
    let text = String::deserialize(deserializer)?;
    address::parse_listen(&text).map(Some).map_err(D::Error::custom)
}

/// Both the default and the maximum of `inline_bytes_max`.
pub(crate) const INLINE_BYTES_MAX: u32 = 16 << 10;
