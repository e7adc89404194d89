//! The settings file of a node, `blockraft.toml`.
//!
//! Every setting has a default; a file may be empty or missing. [`Settings`] has the settings of the first release, and
//! [`Beside`] the later ones, since programs may name all fields of [`Settings`].

pub(crate) mod bucket;
mod hosts;
mod size;
pub(crate) mod swarm;

use core::num::{NonZeroU32, NonZeroU64};
use core::time::Duration;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_blocks::BlockLimits;
use blockraft_core::{Config, ConfigError, Options};
use blockraft_driver::config::CompactionPolicy;
use blockraft_http::{GatewayUrl, Hosts};
use blockraft_node::{ColdPolicy, CollectionMode, CollectionPolicy, Identity, NodeConfig, ScrubPolicy};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use thiserror::Error;

use crate::address;
use crate::settings::bucket::BUCKET;
#[doc(hidden)]
pub use crate::settings::size::parse_size;
use crate::settings::swarm::{SWARM, SwarmSettings};

/// The settings of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The listen address, for members and clients; by default the address that members expect.
    ///
    /// A host name is resolved when the file is read.
    #[serde(deserialize_with = "listen")]
    pub listen: Option<SocketAddr>,
    /// The longest block accepted from clients, in bytes; 2 MiB by default, at most 64 MiB.
    pub block_bytes_max: Option<u64>,
    /// Blocks of up to this many bytes may ride inside the log entry; at most 16,384, the default of `serve`.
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
    /// The number of entries that stay in the log for nodes that lack them, so that no snapshot is needed; half of
    /// `log_entries_max` by default.
    pub log_entries_kept: Option<u64>,
    /// The bytes of entries that stay in the log for nodes that lack them; half of `log_bytes_max` by default.
    pub log_bytes_kept: Option<u64>,
    /// Seconds after which a log of any size is compacted; 600 by default.
    pub log_seconds_max: Option<u64>,
    /// How many bytes of blocks per second this node requests on average while receiving a snapshot; 100 MiB by
    /// default.
    pub catch_up_bytes_per_second: Option<u64>,
    /// How many bytes of disk puts leave free, for the log, the catalog and compaction; 512 MiB by default.
    pub disk_reserve_bytes: Option<u64>,
}

/// Settings beside [`Settings`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Beside {
    /// The folder with the authority's key, from which the node renews its certificate.
    pub(crate) renew_from: Option<PathBuf>,
    /// Whether the file has a setting for HTTP beside version and denylist. Otherwise a lone node uses the default
    /// addresses.
    pub(crate) names_http: bool,
    /// The address of the HTTP API, with the RPC of Kubo, health and metrics.
    pub(crate) http_api: Option<SocketAddr>,
    /// The address of the HTTP gateway.
    pub(crate) http_gateway: Option<SocketAddr>,
    /// The certificate for HTTPS, as a PEM file.
    pub(crate) http_certificate: Option<PathBuf>,
    /// The key of the certificate, as a PEM file.
    pub(crate) http_key: Option<PathBuf>,
    /// Whether everybody may read through the gateway.
    pub(crate) http_public_reads: bool,
    /// Whether other machines may do everything without TLS and tokens.
    pub(crate) http_insecure: bool,
    /// Whether programs on this machine need tokens too.
    pub(crate) http_tokens_on_loopback: bool,
    /// The list of content that the gateway and the swarm refuse.
    pub(crate) http_denylist: Option<PathBuf>,
    /// The web sites, and the domains with a subdomain for each root.
    pub(crate) http_hosts: Hosts,
    /// Whether web pages of all origins may read the gateway's answers.
    pub(crate) http_cors: bool,
    /// The address under which clients reach the gateway.
    pub(crate) http_gateway_url: Option<GatewayUrl>,
    /// The version of Kubo that IPFS clients are told.
    pub(crate) http_kubo_version: Option<String>,
    /// Whether blocks of up to 4 KiB ride in the log under any load.
    pub(crate) inline_under_load: bool,
    /// Whether and how fast blocks without a pin are collected.
    pub(crate) collection: CollectionPolicy,
    /// How often and how fast the node hashes its blocks.
    pub(crate) scrub: ScrubPolicy,
    /// The room for local blocks, and the work on a bucket.
    pub(crate) cold: ColdPolicy,
    /// What the node does on the IPFS network, if anything.
    pub(crate) swarm: Option<SwarmSettings>,
}

/// The settings for the scrub, as written in the file.
#[derive(Debug, Deserialize)]
struct Scrub {
    scrub_period_seconds: Option<u64>,
    scrub_bytes_per_second: Option<NonZeroU64>,
}

/// The settings for collections, as written in the file.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Collect {
    collect: Mode,
    collect_after_seconds: Option<u64>,
    collect_blocks_per_second: Option<NonZeroU32>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    #[default]
    Off,
    Continuous,
}

/// Why settings can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// The file can't be read.
    #[error("reading {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the file system.
        #[source]
        source: io::Error,
    },
    /// The file can't be parsed.
    #[error("{} can't be read", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The parser's error, with the position.
        #[source]
        source: toml::de::Error,
    },
    /// The times contradict each other.
    #[error("heartbeat_ms, election_min_ms and election_max_ms don't fit together")]
    Times(#[from] ConfigError),
    /// A size is out of range.
    #[error("{setting} must be {range}, not {found}")]
    OutOfRange {
        /// The setting.
        setting: &'static str,
        /// The allowed range.
        range: &'static str,
        /// The value in the settings.
        found: u64,
    },
}

impl Settings {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// The file is missing or can't be parsed. The error names an unknown setting.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        Self::read_all(path).map(|(settings, _)| settings)
    }

    /// Reads the file at `path`, with the settings of later releases.
    pub(crate) fn read_all(path: &Path) -> Result<(Self, Beside), SettingsError> {
        let text = fs::read_to_string(path).map_err(|source| SettingsError::Io { path: path.to_owned(), source })?;
        let parsed = Self::parse(&text, path.parent().unwrap_or(Path::new("")), toml::Table::new());
        parsed.map_err(|source| SettingsError::Malformed { path: path.to_owned(), source })
    }

    /// Parses the text of a file in `folder`. The values in `overrides` take precedence.
    pub(crate) fn parse(text: &str, folder: &Path, overrides: toml::Table) -> Result<(Self, Beside), toml::de::Error> {
        let mut table: toml::Table = toml::from_str(text)?;
        let later_keys = || BESIDE.iter().chain(&COLLECT).chain(&BUCKET).chain(&SWARM);
        // The parser's list of names lacks the later keys.
        let explain = |error: toml::de::Error| match error.message().split_once(", expected one of") {
            Some((unknown, _)) if unknown.starts_with("unknown field") => {
                let later: Vec<String> = later_keys().map(|key| format!("`{key}`")).collect();
                toml::de::Error::custom(format!("{}, {}", error.to_string().trim_end(), later.join(", ")))
            }
            _ => error,
        };
        if overrides.is_empty() && !later_keys().any(|key| table.contains_key(*key)) {
            // Parses the text again instead of the table, so that an error names the line.
            return Ok((toml::from_str(text).map_err(explain)?, Beside::default()));
        }
        table.extend(overrides);
        let mut later: toml::Table = later_keys().filter_map(|key| table.remove_entry(*key)).collect();
        let names_http =
            later.keys().any(|key| key.starts_with("http_") && key != HTTP_KUBO_VERSION && key != HTTP_DENYLIST);
        let swarm = SwarmSettings::of(&later).map_err(toml::de::Error::custom)?;
        if later.contains_key(HTTP_DENYLIST) && !later.contains_key(HTTP_GATEWAY) && swarm.is_none() {
            let unused = "http_denylist needs http_gateway or a swarm, for example http_gateway = \"127.0.0.1:8080\"";
            return Err(toml::de::Error::custom(unused));
        }
        if let Some(key) = OF_THE_GATEWAY.iter().find(|key| later.contains_key(**key))
            && !later.contains_key(HTTP_GATEWAY)
        {
            // Any setting for HTTP ends the default addresses of a lone node, so this one alone would end the gateway.
            let unused = format!("{key} needs http_gateway, for example http_gateway = \"127.0.0.1:8080\"");
            return Err(toml::de::Error::custom(unused));
        }
        if later.contains_key(HTTP_TOKENS_ON_LOOPBACK)
            && !later.contains_key(HTTP_API)
            && !later.contains_key(HTTP_GATEWAY)
        {
            let unused = "http_tokens_on_loopback needs an address, for example http_api = \"127.0.0.1:5001\"";
            return Err(toml::de::Error::custom(unused));
        }
        let mut take = |key: &str| later.remove(key);
        let beside_file = |value: Option<toml::Value>| {
            let named: Option<PathBuf> = value.map(toml::Value::try_into).transpose()?;
            Ok::<_, toml::de::Error>(named.map(|named| folder.join(named)))
        };
        let address = |value: Option<toml::Value>| match value {
            Some(toml::Value::String(text)) if text == OFF => Ok(None),
            value => value.map(listen).transpose(),
        };
        let flag = |value: Option<toml::Value>| value.map_or(Ok(false), toml::Value::try_into);
        let beside = Beside {
            renew_from: beside_file(take(RENEW_FROM))?,
            names_http,
            http_api: address(take(HTTP_API))?.flatten(),
            http_gateway: address(take(HTTP_GATEWAY))?.flatten(),
            http_certificate: beside_file(take(HTTP_CERTIFICATE))?,
            http_key: beside_file(take(HTTP_KEY))?,
            http_public_reads: flag(take(HTTP_PUBLIC_READS))?,
            http_insecure: flag(take(HTTP_INSECURE))?,
            http_tokens_on_loopback: flag(take(HTTP_TOKENS_ON_LOOPBACK))?,
            http_denylist: beside_file(take(HTTP_DENYLIST))?,
            http_hosts: hosts::hosts(take(HTTP_SUBDOMAIN_HOSTS), take(HTTP_SITES)).map_err(toml::de::Error::custom)?,
            http_cors: take(HTTP_CORS).map_or(Ok(false), cors)?,
            http_gateway_url: take(HTTP_GATEWAY_URL).map(gateway_url).transpose()?,
            http_kubo_version: take(HTTP_KUBO_VERSION).map(toml::Value::try_into).transpose()?,
            inline_under_load: flag(take(INLINE_UNDER_LOAD))?,
            cold: bucket::policy(&later).map_err(toml::de::Error::custom)?,
            swarm,
            scrub: later.clone().try_into().map(Scrub::policy)?,
            collection: later.try_into().map(Collect::policy)?,
        };
        if beside.http_tokens_on_loopback && beside.http_insecure {
            let both = "http_tokens_on_loopback demands tokens, and http_insecure does without: remove one";
            return Err(toml::de::Error::custom(both));
        }
        Ok((table.try_into().map_err(explain)?, beside))
    }

    /// Reads the file at `path` if the file exists.
    ///
    /// # Errors
    /// As for [`read`](Self::read), except that a missing file is no error.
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
            if INLINE_BYTES_MAX < found {
                let (setting, range) = ("inline_bytes_max", "at most 16384");
                return Err(SettingsError::OutOfRange { setting, range, found: found.into() });
            }
            config.limits.inline_bytes_max = found;
        }
        if let Some(found) = self.catch_up_bytes_per_second {
            if found < 1_000 {
                let (setting, range) = ("catch_up_bytes_per_second", "at least 1000");
                return Err(SettingsError::OutOfRange { setting, range, found });
            }
            let tick_ms = u32::try_from(config.driver.tick.as_millis()).unwrap_or(u32::MAX).max(1);
            let exchange = config.exchange.get_or_insert_with(|| blockraft_exchange::Config::for_ticks_of(tick_ms));
            exchange.snapshot_tick_bytes_max = found.saturating_mul(tick_ms.into()) / 1_000;
        }
        config.driver.replica.core = self.times(config.driver.tick)?;
        config.driver.replica.compaction = self.compaction(config.driver.replica.compaction, config.driver.tick);
        Ok(())
    }

    /// Checks the ranges of the values, as [`apply`](Self::apply) does.
    pub(crate) fn check(&self) -> Result<(), SettingsError> {
        let (cluster, incarnation) = (ClusterId::from_bytes([0; 16]), Incarnation::from_bytes([0; 16]));
        let any_node = Identity { cluster, node: NodeId(1), incarnation, boot: BootNonce(0) };
        self.apply(&mut NodeConfig::new(any_node, Membership::default()))
    }

    /// The listen address of a node that members and clients expect at `expected`.
    pub(crate) fn listen_for(&self, expected: SocketAddr) -> SocketAddr {
        match self.listen {
            // Port 0 means the expected port, not any free port: members and clients know only the expected one.
            Some(listen) if listen.port() == 0 => SocketAddr::new(listen.ip(), expected.port()),
            Some(listen) => listen,
            None if expected.ip().is_unspecified() => address::everywhere(expected.port()),
            None => expected,
        }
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
        let ticks = |milliseconds: Option<u32>, default: u32| {
            milliseconds.map_or(default, |milliseconds| milliseconds.div_ceil(tick_ms))
        };
        let defaults = Options::default();
        let election_ticks_max = ticks(self.election_max_ms, defaults.election_ticks_max);
        Ok(Config::new(Options {
            heartbeat_ticks: ticks(self.heartbeat_ms, defaults.heartbeat_ticks),
            election_ticks_min: ticks(self.election_min_ms, defaults.election_ticks_min),
            election_ticks_max,
            commit_stall_ticks: defaults.commit_stall_ticks.max(election_ticks_max.saturating_mul(10)),
            ..defaults
        })?)
    }
}

impl Scrub {
    fn policy(self) -> ScrubPolicy {
        let mut policy = ScrubPolicy::default();
        if let Some(seconds) = self.scrub_period_seconds {
            policy.period = (seconds != 0).then_some(Duration::from_secs(seconds));
        }
        policy.bytes_per_second = self.scrub_bytes_per_second.unwrap_or(policy.bytes_per_second);
        policy
    }
}

impl Collect {
    fn policy(self) -> CollectionPolicy {
        let defaults = CollectionPolicy::default();
        CollectionPolicy {
            mode: match self.collect {
                Mode::Off => CollectionMode::Off,
                Mode::Continuous => CollectionMode::Continuous,
            },
            grace: self.collect_after_seconds.map_or(defaults.grace, Duration::from_secs),
            blocks_per_second: self.collect_blocks_per_second.map_or(defaults.blocks_per_second, NonZeroU32::get),
        }
    }
}

fn listen<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SocketAddr>, D::Error> {
    let text = String::deserialize(deserializer)?;
    address::parse_listen(&text).map(Some).map_err(D::Error::custom)
}

fn cors(value: toml::Value) -> Result<bool, toml::de::Error> {
    value.as_bool().ok_or_else(|| toml::de::Error::custom("http_cors is true, for pages of all origins, or false"))
}

fn gateway_url(value: toml::Value) -> Result<GatewayUrl, toml::de::Error> {
    let text: String = value.try_into()?;
    text.parse().map_err(|error| toml::de::Error::custom(format!("{HTTP_GATEWAY_URL}: {error}")))
}

/// In place of an address for HTTP.
const OFF: &str = "off";

const RENEW_FROM: &str = "renew_from";
const HTTP_API: &str = "http_api";
const HTTP_GATEWAY: &str = "http_gateway";
const HTTP_CERTIFICATE: &str = "http_certificate";
const HTTP_KEY: &str = "http_key";
const HTTP_PUBLIC_READS: &str = "http_public_reads";
const HTTP_INSECURE: &str = "http_insecure";
const HTTP_TOKENS_ON_LOOPBACK: &str = "http_tokens_on_loopback";
const HTTP_DENYLIST: &str = "http_denylist";
const HTTP_SUBDOMAIN_HOSTS: &str = "http_subdomain_hosts";
const HTTP_SITES: &str = "http_sites";
const HTTP_CORS: &str = "http_cors";
const HTTP_GATEWAY_URL: &str = "http_gateway_url";
const HTTP_KUBO_VERSION: &str = "http_kubo_version";
const INLINE_UNDER_LOAD: &str = "inline_under_load";

/// The settings without a meaning on a node without a gateway.
const OF_THE_GATEWAY: [&str; 4] = [HTTP_SUBDOMAIN_HOSTS, HTTP_SITES, HTTP_CORS, HTTP_GATEWAY_URL];

/// The settings of [`Beside`].
pub(crate) const BESIDE: [&str; 17] = [
    "scrub_period_seconds",
    "scrub_bytes_per_second",
    INLINE_UNDER_LOAD,
    RENEW_FROM,
    HTTP_API,
    HTTP_GATEWAY,
    HTTP_CERTIFICATE,
    HTTP_KEY,
    HTTP_PUBLIC_READS,
    HTTP_INSECURE,
    HTTP_TOKENS_ON_LOOPBACK,
    HTTP_DENYLIST,
    HTTP_SUBDOMAIN_HOSTS,
    HTTP_SITES,
    HTTP_CORS,
    HTTP_GATEWAY_URL,
    HTTP_KUBO_VERSION,
];
pub(crate) const COLLECT: [&str; 3] = ["collect", "collect_after_seconds", "collect_blocks_per_second"];

/// The default limit of inline bytes, and the greatest allowed one.
pub(crate) const INLINE_BYTES_MAX: u32 = 16 << 10;

#[cfg(test)]
mod tests;
