//! The settings that don't go into the node's configuration: those for HTTP, maintenance, the bucket and the swarm.

use core::num::NonZeroU64;
use core::time::Duration;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_catalog_rocksdb::RocksTableOptions;
use blockraft_http::{AddDefaults, ApiOrigin, GatewayUrl, HttpConfig, TrustedProxy, VirtualHosts};
use blockraft_node::{GcMode, GcPolicy, ScrubPolicy, TieringPolicy};

use crate::settings::forms::HttpEndpoint;
use crate::settings::keys::{GcSetting, InvalidSetting, SettingKeys, or_default, seconds_or};
use crate::settings::memory::default_transfer_bytes;
use crate::settings::swarm::SwarmSettings;

/// The settings that aren't part of `Settings`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ServiceSettings {
    /// The directory with the CA key, from which the node renews its certificate.
    pub(crate) renew_from: Option<PathBuf>,
    /// How long a shutdown keeps serving requests while `/ready` fails, before it starts to drain them.
    pub(crate) shutdown_delay: Duration,
    /// How long a shutdown waits for running requests.
    pub(crate) drain_timeout: Duration,
    /// Whether any setting in `EXPOSURE_KEYS` was given. If none was, a single node serves HTTP on the default
    /// addresses.
    pub(crate) names_http: bool,
    /// Which of the keys `http_api` and `http_gateway` the user didn't set.
    pub(crate) unset_http_addresses: Vec<&'static str>,
    /// The address of the HTTP API, with the RPC of Kubo, health and metrics.
    pub(crate) http_api: Option<SocketAddr>,
    /// The web origins from which browsers may call the RPC API.
    pub(crate) http_api_origins: Vec<ApiOrigin>,
    /// The default options of the RPC API's `add` command.
    pub(crate) http_add_defaults: AddDefaults,
    /// The address of the HTTP gateway.
    pub(crate) http_gateway: Option<SocketAddr>,
    /// The certificate for HTTPS, as a PEM file.
    pub(crate) http_certificate: Option<PathBuf>,
    /// The key of the certificate, as a PEM file.
    pub(crate) http_key: Option<PathBuf>,
    /// Whether everybody may read through the gateway.
    pub(crate) http_public_reads: bool,
    /// Whether anonymous clients may read the configured web sites and the shared pins, but no other content.
    pub(crate) http_public_shared: bool,
    /// Whether clients on other machines may make any HTTP request without TLS and without a token.
    pub(crate) http_insecure: bool,
    /// Whether other machines may connect without TLS. They still need tokens.
    pub(crate) http_allow_plaintext: bool,
    /// Whether loopback clients need an access token even while the cluster has no tokens yet.
    pub(crate) http_tokens_on_loopback: bool,
    /// The proxies that are trusted to report their clients' IP addresses.
    pub(crate) http_trusted_proxies: Vec<TrustedProxy>,
    /// How long an idle HTTP connection stays open; `None` if the setting wasn't given.
    pub(crate) http_idle_timeout: Option<Duration>,
    /// The list of content that the gateway, the RPC and the swarm refuse.
    pub(crate) http_denylist: Option<PathBuf>,
    /// The gateway's virtual hosts: the web sites, and the domains that serve each root CID on its own subdomain.
    pub(crate) http_hosts: VirtualHosts,
    /// Whether web pages of all origins may read the gateway's responses.
    pub(crate) http_cors: bool,
    /// The address under which clients reach the gateway.
    pub(crate) http_gateway_url: Option<GatewayUrl>,
    /// The version of Kubo that is reported to IPFS clients.
    pub(crate) http_kubo_version: Option<String>,
    /// Whether blocks of up to 4 KiB are stored inline in the log under any load.
    pub(crate) inline_under_load: bool,
    /// The combined size of the read caches of the catalog and the block index, if the setting was given.
    pub(crate) database_cache_bytes: Option<u64>,
    /// The memory budget for all transfers, if the setting was given.
    pub(crate) transfer_memory_bytes: Option<u64>,
    /// Whether and how fast blocks without a pin are collected.
    pub(crate) gc: GcPolicy,
    /// How often and how fast the node verifies the hashes of its stored blocks.
    pub(crate) scrub: ScrubPolicy,
    /// The space limit for local blocks, and the policy for tiered storage.
    pub(crate) cold: TieringPolicy,
    /// What the node does on the IPFS network, if anything.
    pub(crate) swarm: Option<SwarmSettings>,
}

impl ServiceSettings {
    /// The memory budget for all transfers.
    pub(crate) fn memory_budget_bytes(&self) -> usize {
        usize::try_from(self.transfer_memory_bytes.unwrap_or_else(default_transfer_bytes)).unwrap_or(usize::MAX)
    }

    /// Returns an error if a setting in `given` needs an HTTP address that wasn't set. Used for nodes that don't listen
    /// on the default HTTP addresses.
    pub(super) fn require_addresses(&self, given: &[&str]) -> Result<(), InvalidSetting> {
        let has_api = given.contains(&"http_api");
        let has_gateway = given.contains(&"http_gateway");
        let require = |keys: &[&str], is_met: bool, needed: &str| {
            keys.iter().try_for_each(|key| InvalidSetting::unused(&[(*key, given.contains(key) && !is_met, needed)]))
        };
        require(
            &["http_denylist"],
            has_api || has_gateway || self.swarm.is_some(),
            "http_api, http_gateway or a swarm, for example http_gateway = \"127.0.0.1:8080\"",
        )?;
        require(
            &["http_tokens_on_loopback", "http_trusted_proxies", "http_idle_timeout_seconds"],
            has_api || has_gateway,
            "an address, for example http_api = \"127.0.0.1:5001\"",
        )?;
        require(
            &["http_api_origins", "http_add_defaults"],
            has_api,
            "http_api, for example http_api = \"127.0.0.1:5001\"",
        )?;
        require(&GATEWAY_KEYS, has_gateway, GATEWAY)
    }

    /// Builds the service settings from `keys`. `given` lists the keys that the user set. Relative paths are resolved
    /// against `dir`.
    pub(super) fn of(keys: &mut SettingKeys, given: &[&str], dir: &Path) -> Result<Self, InvalidSetting> {
        let swarm = SwarmSettings::of(keys, dir)?;
        if keys.http_tokens_on_loopback == Some(true) && keys.http_insecure == Some(true) {
            return Err(InvalidSetting::new(
                "http_insecure",
                "disables the tokens that http_tokens_on_loopback requires: remove one",
            ));
        }
        for (key, value) in [("http_public_reads", keys.http_public_reads), ("http_insecure", keys.http_insecure)] {
            if keys.http_public_shared == Some(true) && value == Some(true) {
                return Err(InvalidSetting::new(key, "exposes the content that http_public_shared hides: remove one"));
            }
        }
        let path = |field: &mut Option<PathBuf>| {
            *field = field.take().map(|path| dir.join(path));
            field.clone()
        };
        let url = keys.http_gateway_url.as_deref().map(str::parse::<GatewayUrl>).transpose();
        let cache_bytes = keys.database_cache_bytes.unwrap_or(2 * RocksTableOptions::default().cache_bytes as u64);
        let transfer_bytes = keys.transfer_memory_bytes.unwrap_or_else(default_transfer_bytes);
        let idle_seconds = keys.http_idle_timeout_seconds.unwrap_or_else(|| HttpConfig::new("").idle_timeout.as_secs());
        Ok(Self {
            renew_from: path(&mut keys.renew_from),
            shutdown_delay: seconds_or(&mut keys.shutdown_delay_seconds, Duration::ZERO),
            drain_timeout: seconds_or(&mut keys.drain_timeout_seconds, DRAIN_TIMEOUT),
            names_http: given.iter().any(|key| EXPOSURE_KEYS.contains(key)),
            unset_http_addresses: ["http_api", "http_gateway"].into_iter().filter(|key| !given.contains(key)).collect(),
            http_api: keys.http_api.get_or_insert(HttpEndpoint::Off).address(),
            http_gateway: keys.http_gateway.get_or_insert(HttpEndpoint::Off).address(),
            http_certificate: path(&mut keys.http_certificate),
            http_key: path(&mut keys.http_key),
            http_public_reads: or_default(&mut keys.http_public_reads),
            http_public_shared: or_default(&mut keys.http_public_shared),
            http_insecure: or_default(&mut keys.http_insecure),
            http_allow_plaintext: or_default(&mut keys.http_allow_plaintext),
            http_tokens_on_loopback: or_default(&mut keys.http_tokens_on_loopback),
            http_trusted_proxies: proxies(keys)?,
            http_idle_timeout: keys.http_idle_timeout_seconds.replace(idle_seconds).map(Duration::from_secs),
            http_denylist: path(&mut keys.http_denylist),
            http_api_origins: origins(keys)?,
            http_add_defaults: AddDefaults::parse(or_default(&mut keys.http_add_defaults).iter().map(String::as_str))
                .map_err(|error| {
                InvalidSetting::new("http_add_defaults", format!("has the invalid item {error}"))
            })?,
            http_hosts: hosts(keys)?,
            http_cors: or_default(&mut keys.http_cors),
            http_gateway_url: url.map_err(|_| InvalidSetting::new("http_gateway_url", URL))?,
            http_kubo_version: keys.http_kubo_version.clone(),
            inline_under_load: or_default(&mut keys.inline_under_load),
            database_cache_bytes: keys.database_cache_bytes.replace(cache_bytes),
            transfer_memory_bytes: keys.transfer_memory_bytes.replace(transfer_bytes),
            gc: gc(keys, GcPolicy::default()),
            scrub: scrub(keys),
            cold: cold(keys, TieringPolicy::default()),
            swarm,
        })
    }
}

fn origins(keys: &mut SettingKeys) -> Result<Vec<ApiOrigin>, InvalidSetting> {
    let invalid = |error| InvalidSetting::new("http_api_origins", format!("is invalid: {error}"));
    or_default(&mut keys.http_api_origins).iter().map(|text| text.parse::<ApiOrigin>().map_err(invalid)).collect()
}

fn proxies(keys: &mut SettingKeys) -> Result<Vec<TrustedProxy>, InvalidSetting> {
    let parse = |text: &String| {
        let invalid =
            |error| InvalidSetting::new("http_trusted_proxies", format!("has the invalid item {text:?}: {error}"));
        text.parse::<TrustedProxy>().map_err(invalid)
    };
    or_default(&mut keys.http_trusted_proxies).iter().map(parse).collect()
}

fn hosts(keys: &mut SettingKeys) -> Result<VirtualHosts, InvalidSetting> {
    let mut hosts = VirtualHosts::default();
    for domain in or_default(&mut keys.http_subdomain_hosts) {
        hosts
            .add_domain(&domain)
            .map_err(|error| InvalidSetting::new("http_subdomain_hosts", format!("is invalid: {error}")))?;
    }
    for (host, name) in or_default(&mut keys.http_sites) {
        hosts
            .add_site(&host, &name)
            .map_err(|error| InvalidSetting::new("http_sites", format!("is invalid: {error}")))?;
    }
    Ok(hosts)
}

pub(super) fn gc(keys: &mut SettingKeys, defaults: GcPolicy) -> GcPolicy {
    let usual = if defaults.mode == GcMode::Off { GcSetting::Off } else { GcSetting::Continuous };
    GcPolicy {
        mode: match keys.collect.get_or_insert(usual) {
            GcSetting::Off => GcMode::Off,
            GcSetting::Continuous => GcMode::Continuous,
        },
        grace: seconds_or(&mut keys.collect_after_seconds, defaults.grace),
        blocks_per_second: *keys.collect_blocks_per_second.get_or_insert(defaults.blocks_per_second.into()) as u32,
    }
}

fn scrub(keys: &mut SettingKeys) -> ScrubPolicy {
    let mut policy = ScrubPolicy::default();
    policy.period = period_or(&mut keys.scrub_period_seconds, policy.period);
    let rate = *keys.scrub_bytes_per_second.get_or_insert(policy.bytes_per_second.get());
    policy.bytes_per_second = NonZeroU64::new(rate).expect("the key's range begins at 1");
    policy
}

pub(super) fn cold(keys: &mut SettingKeys, mut policy: TieringPolicy) -> TieringPolicy {
    policy.local_bytes = keys.local_bytes.or(policy.local_bytes);
    policy.pack_delay = seconds_or(&mut keys.bucket_pack_delay_seconds, policy.pack_delay);
    policy.checkpoint_interval = seconds_or(&mut keys.bucket_checkpoint_interval_seconds, policy.checkpoint_interval);
    policy.checkpoints_kept = *keys.bucket_checkpoints.get_or_insert(policy.checkpoints_kept as u64) as usize;
    policy.removal_delay = seconds_or(&mut keys.bucket_removal_delay_seconds, policy.removal_delay);
    policy.restore_period = keys.bucket_restore_period_seconds.map(Duration::from_secs).or(policy.restore_period);
    keys.bucket_restore_period_seconds = policy.restore_period.map(|period| period.as_secs());
    policy.scrub_interval = period_or(&mut keys.bucket_scrub_period_seconds, policy.scrub_interval);
    policy.scrub_follows_size &= keys.bucket_scrub_bytes_per_second.is_none();
    policy.scrub_bytes_per_second = *keys.bucket_scrub_bytes_per_second.get_or_insert(policy.scrub_bytes_per_second);
    policy
}

/// Reads a period in seconds, or uses `default` if it is unset. Returns `None` for 0, which means never.
fn period_or(field: &mut Option<u64>, default: Option<Duration>) -> Option<Duration> {
    Some(seconds_or(field, default.unwrap_or_default())).filter(|period| !period.is_zero())
}

/// The default of `drain_timeout_seconds`. Together with a shutdown delay of five seconds and the remaining shutdown
/// steps, it fits into the 60 seconds that the deployment manifests allow.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// The error message for an invalid `http_gateway_url`. The parser's own error isn't shown, since it could quote a
/// password.
const URL: &str = "must be https://HOST or http://HOST:PORT, without user or path, with a host of at most 120 bytes";

/// Giving any of these settings disables the default HTTP addresses. Those addresses require no token, so they must not
/// open unexpectedly once the user has configured HTTP.
const EXPOSURE_KEYS: [&str; 6] =
    ["http_api", "http_gateway", "http_certificate", "http_key", "http_public_reads", "http_insecure"];

/// The settings that have no effect on a node without a gateway.
const GATEWAY_KEYS: [&str; 5] =
    ["http_public_shared", "http_subdomain_hosts", "http_sites", "http_cors", "http_gateway_url"];
const GATEWAY: &str = "http_gateway, for example http_gateway = \"127.0.0.1:8080\"";
