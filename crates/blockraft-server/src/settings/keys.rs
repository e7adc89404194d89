//! The definition of all settings.
//!
//! Each field of [`SettingKeys`] is a key in the settings file, an environment variable, and an entry in the settings
//! report. Code that uses an unset field writes the default into it, so that the report shows the effective value.

use core::fmt::Display;
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::de::value::MapDeserializer;
use serde::de::{Error as _, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, forward_to_deserialize_any};
use toml::Value;

use crate::settings::forms::{self, ANY, HttpEndpoint, KeywordEnum, RawValue, U32};
use crate::settings::memory::TRANSFER_BYTES_MIN;

/// All settings, as `docs/reference/settings.md` describes them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SettingKeys {
    #[serde(deserialize_with = "forms::listen")]
    pub(super) listen: Option<SocketAddr>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, ANY>")]
    pub(super) block_bytes_max: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, U32>")]
    pub(super) inline_bytes_max: Option<u64>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) inline_under_load: Option<bool>,
    #[serde(deserialize_with = "forms::milliseconds")]
    pub(super) heartbeat_ms: Option<u64>,
    #[serde(deserialize_with = "forms::milliseconds")]
    pub(super) election_min_ms: Option<u64>,
    #[serde(deserialize_with = "forms::milliseconds")]
    pub(super) election_max_ms: Option<u64>,
    #[serde(deserialize_with = "forms::count::<_, 0, ANY>")]
    pub(super) log_entries_max: Option<u64>,
    #[serde(deserialize_with = "forms::count::<_, 0, ANY>")]
    pub(super) log_entries_kept: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, ANY>")]
    pub(super) log_bytes_max: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, ANY>")]
    pub(super) log_bytes_kept: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, ANY>")]
    pub(super) log_seconds_max: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, ANY>")]
    pub(super) catch_up_bytes_per_second: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 0, ANY>")]
    pub(super) disk_reserve_bytes: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, CACHE_BYTES_MIN, ANY>")]
    pub(super) database_cache_bytes: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, TRANSFER_BYTES_MIN, ANY>")]
    pub(super) transfer_memory_bytes: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, ANY>")]
    pub(super) scrub_period_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 1, ANY>")]
    pub(super) scrub_bytes_per_second: Option<u64>,
    #[serde(deserialize_with = "forms::word")]
    pub(super) collect: Option<GcSetting>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, ANY>")]
    pub(super) collect_after_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::count::<_, 1, U32>")]
    pub(super) collect_blocks_per_second: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, LOCAL_BYTES_MIN, ANY>")]
    pub(super) local_bytes: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, SECONDS_MAX>")]
    pub(super) bucket_pack_delay_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 1, SECONDS_MAX>")]
    pub(super) bucket_checkpoint_interval_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::count::<_, 1, 100>")]
    pub(super) bucket_checkpoints: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, SECONDS_MAX>")]
    pub(super) bucket_removal_delay_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, SECONDS_MAX>")]
    pub(super) bucket_restore_period_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, SECONDS_MAX>")]
    pub(super) bucket_scrub_period_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::bytes::<_, 1, ANY>")]
    pub(super) bucket_scrub_bytes_per_second: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 0, 3_600>")]
    pub(super) shutdown_delay_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::seconds::<_, 1, 86_400>")]
    pub(super) drain_timeout_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::path", serialize_with = "lossy")]
    pub(super) renew_from: Option<PathBuf>,
    #[serde(deserialize_with = "forms::endpoint")]
    pub(super) http_api: Option<HttpEndpoint>,
    #[serde(deserialize_with = "forms::endpoint")]
    pub(super) http_gateway: Option<HttpEndpoint>,
    #[serde(deserialize_with = "forms::path", serialize_with = "lossy")]
    pub(super) http_certificate: Option<PathBuf>,
    #[serde(deserialize_with = "forms::path", serialize_with = "lossy")]
    pub(super) http_key: Option<PathBuf>,
    #[serde(deserialize_with = "forms::path", serialize_with = "lossy")]
    pub(super) http_denylist: Option<PathBuf>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_public_reads: Option<bool>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_public_shared: Option<bool>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_insecure: Option<bool>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_allow_plaintext: Option<bool>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_tokens_on_loopback: Option<bool>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) http_cors: Option<bool>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) http_trusted_proxies: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::seconds::<_, 1, SECONDS_MAX>")]
    pub(super) http_idle_timeout_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) http_api_origins: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) http_add_defaults: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) http_subdomain_hosts: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::sites")]
    pub(super) http_sites: Option<BTreeMap<String, String>>,
    #[serde(deserialize_with = "forms::text")]
    pub(super) http_gateway_url: Option<String>,
    #[serde(deserialize_with = "forms::text")]
    pub(super) http_kubo_version: Option<String>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) swarm_fetch: Option<bool>,
    #[serde(deserialize_with = "forms::seconds::<_, 1, SECONDS_MAX>")]
    pub(super) swarm_fetch_timeout_seconds: Option<u64>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_gateways: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_routers: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) swarm_ask_connected: Option<bool>,
    #[serde(deserialize_with = "forms::path", serialize_with = "lossy")]
    pub(super) swarm_key_file: Option<PathBuf>,
    #[serde(deserialize_with = "forms::word")]
    pub(super) swarm_share: Option<ShareSetting>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) swarm_announce: Option<bool>,
    #[serde(deserialize_with = "forms::count::<_, 0, 1_000_000>")]
    pub(super) swarm_announce_blocks: Option<u64>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_listen: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_addresses: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_peers: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_bootstrap: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::list")]
    pub(super) swarm_allow: Option<Vec<String>>,
    #[serde(deserialize_with = "forms::dht")]
    pub(super) swarm_dht: Option<String>,
    #[serde(deserialize_with = "forms::flag")]
    pub(super) swarm_dnslink: Option<bool>,
    #[serde(deserialize_with = "forms::dns_server")]
    pub(super) swarm_dns_server: Option<SocketAddr>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum GcSetting {
    #[default]
    Off,
    Continuous,
}

impl KeywordEnum for GcSetting {
    const CHOICE: &str = "\"off\" or \"continuous\"";
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ShareSetting {
    #[default]
    Off,
    Marked,
    Pinned,
    All,
}

impl KeywordEnum for ShareSetting {
    const CHOICE: &str = "\"off\", \"marked\", \"pinned\" or \"all\"";
}

/// An error in one setting.
pub(super) struct InvalidSetting {
    pub(super) key: String,
    /// What is wrong with the value, worded to follow the key, as in "must be true or false".
    pub(super) problem: String,
}

impl SettingKeys {
    pub(super) fn read(entries: Vec<(&str, &RawValue)>) -> Result<Self, InvalidSetting> {
        let mut current = "";
        let entries = entries.into_iter().map(|(key, given)| {
            current = key;
            (key, Value::try_from(given).expect("a text or a value of TOML"))
        });
        let read: Result<Self, toml::de::Error> = Self::deserialize(MapDeserializer::new(entries));
        read.map_err(|error| InvalidSetting::new(current, error.message()))
    }

    /// Returns the keys of all settings.
    pub(super) fn names() -> &'static [&'static str] {
        let mut names = FieldNameCollector(&[]);
        drop(Self::deserialize(&mut names));
        names.0
    }
}

impl InvalidSetting {
    pub(super) fn new(key: &str, problem: impl Display) -> Self {
        Self { key: key.to_owned(), problem: problem.to_string() }
    }

    /// Returns an error for the first setting that was given but has no effect. Each rule is a tuple of the key,
    /// whether the setting has no effect, and the other setting that it requires.
    pub(super) fn unused(rules: &[(&str, bool, &str)]) -> Result<(), Self> {
        let broken = rules.iter().find(|(_, is_unused, _)| *is_unused);
        broken.map_or(Ok(()), |(key, _, needed)| {
            Err(Self::new(key, format!("needs {needed}: add that, or remove {key}")))
        })
    }
}

pub(super) fn or_default<T: Clone + Default>(field: &mut Option<T>) -> T {
    field.get_or_insert_default().clone()
}

pub(super) fn seconds_or(field: &mut Option<u64>, default: Duration) -> Duration {
    Duration::from_secs(*field.get_or_insert(default.as_secs()))
}

fn lossy<S: Serializer>(path: &Option<PathBuf>, to: S) -> Result<S::Ok, S::Error> {
    path.as_ref().map(|path| path.to_string_lossy()).serialize(to)
}

/// A deserializer that records the field names that a struct asks for, and supplies no values.
struct FieldNameCollector(&'static [&'static str]);

impl<'de> Deserializer<'de> for &mut FieldNameCollector {
    type Error = toml::de::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0 = fields;
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(Self::Error::custom("no values"))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

/// The minimum of `local_bytes`. It fits eight packs of 32 MiB, since a pack may take at most an eighth of the local
/// space.
const LOCAL_BYTES_MIN: u64 = 256 << 20;

/// The minimum of `database_cache_bytes`: one cache shard each for the catalog and the block index.
const CACHE_BYTES_MIN: u64 = 16 << 20;

/// The maximum of a duration setting, in seconds: over 30 years, but small enough that adding times can't overflow.
const SECONDS_MAX: u64 = 1_000_000_000;
