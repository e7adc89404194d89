//! Cluster-wide settings, which are stored in the cluster and override each member's own settings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use blockraft_catalog::settings_records::PIN_EXPIRY_PAUSED;
use blockraft_http::VirtualHosts;
use blockraft_input::value;
use blockraft_node::swarm::SharingPolicy;
use blockraft_node::{GcPolicy, TieringPolicy};
use toml::Table;

use crate::input_rules;
use crate::settings::forms::RawValue;
use crate::settings::keys::{InvalidSetting, SettingKeys};
use crate::settings::services::{ServiceSettings, cold, gc};
use crate::settings::sources::screen;
use crate::settings::stored_amount;
use crate::settings::swarm::sharing;

/// The cluster-wide settings by key, each in the text syntax of an environment variable. For a denylist, the value is
/// the list's content.
pub(crate) type ClusterValues = BTreeMap<String, String>;

/// The effective settings at one member, apart from the denylist.
#[derive(Clone, Debug, Default)]
pub(crate) struct EffectiveSettings {
    pub(crate) hosts: VirtualHosts,
    /// Which blocks are shared on the IPFS network; `None` if the member has no swarm.
    pub(crate) sharing: Option<SharingPolicy>,
    pub(crate) gc: GcPolicy,
    pub(crate) cold: TieringPolicy,
}

impl EffectiveSettings {
    pub(crate) fn of(services: &ServiceSettings) -> Self {
        let sharing = services.swarm.as_ref().map(|swarm| swarm.config(PathBuf::new()).share);
        Self { hosts: services.http_hosts.clone(), sharing, gc: services.gc, cold: services.cold }
    }

    /// Overrides these settings with the cluster's values. Also returns an error message for each unusable value, by
    /// key.
    pub(crate) fn under(&self, values: &ClusterValues) -> (Self, BTreeMap<String, String>) {
        let mut shared = self.clone();
        let taken =
            values.iter().filter(|(key, _)| !key.starts_with(DENYLIST)).map(|(key, text)| shared.take(key, text));
        let problems = taken.filter_map(Result::err).map(|InvalidSetting { key, problem }| (key, problem)).collect();
        (shared, problems)
    }

    /// Returns the settings that differ from their defaults, in a canonical text form: equal values give equal strings.
    pub(crate) fn unusual(&self) -> ClusterValues {
        self.texts().difference(&Self::default().texts()).cloned().collect()
    }

    fn texts(&self) -> BTreeSet<(String, String)> {
        let mut keys = SettingKeys::default();
        gc(&mut keys, self.gc);
        cold(&mut keys, self.cold);
        keys.http_sites = Some(self.hosts.sites().map(|(host, name)| (host.to_owned(), name.to_owned())).collect());
        let table = Table::try_from(keys).unwrap_or_default();
        let share = (SHARE.to_owned(), format!("{:?}", self.sharing.unwrap_or_default()));
        table.into_iter().map(|(key, value)| (key, value.to_string())).chain([share]).collect()
    }

    fn take(&mut self, key: &str, text: &str) -> Result<(), InvalidSetting> {
        if key == PIN_EXPIRY_PAUSED {
            // Only validate this value. The pin expiry tasks read it directly from the catalog.
            return text.parse::<bool>().map(drop).map_err(|_| InvalidSetting::new(key, "must be true or false"));
        }
        check_given(key, &RawValue::Text(text.to_owned()))?;
        let given = RawValue::Text(stored_amount::plain(key, text));
        let mut keys = SettingKeys::read(vec![(key, &given)])?;
        (self.gc, self.cold) = (gc(&mut keys, self.gc), cold(&mut keys, self.cold));
        match (keys.swarm_share.map(sharing), &mut self.sharing) {
            (Some(wanted), Some(sharing)) => *sharing = wanted,
            (None | Some(SharingPolicy::Off), _) => {}
            (Some(_), None) => return Err(InvalidSetting::new(key, "needs a swarm: give this member swarm_listen")),
        }
        let mut taken = Ok(());
        if let Some(sites) = keys.http_sites {
            self.hosts.clear_sites();
            for (host, name) in sites {
                taken = taken.and(self.hosts.add_site(&host, &name));
            }
        }
        taken.map_err(|error| InvalidSetting::new(key, format!("is invalid: {error}")))
    }
}

/// Returns an error unless `key` is a cluster-wide setting.
pub(crate) fn check_key(key: &str) -> Result<(), String> {
    if is_denylist(key) {
        return Ok(());
    }
    check_given(key, &RawValue::Text(String::new())).map_err(sentence)
}

/// Whether a key is [`DENYLIST`], or that of a named denylist: `http_denylist.NAME`.
#[must_use]
pub fn is_denylist(key: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    key == DENYLIST || list_name(key).is_some_and(|name| (1..=64).contains(&name.len()) && name.bytes().all(is_allowed))
}

fn list_name(key: &str) -> Option<&str> {
    key.strip_prefix(DENYLIST)?.strip_prefix('.')
}

/// Validates a value for the cluster-wide setting `key`, and returns the text to store.
pub(crate) fn checked<'a>(key: &str, text: &'a str) -> Result<&'a str, String> {
    if is_denylist(key) {
        return input_rules::denylist(text).map(|_| text).map_err(|error| error.to_string());
    }
    let mut member = EffectiveSettings { sharing: Some(SharingPolicy::Off), ..EffectiveSettings::default() };
    let text = value::clean(text);
    member.take(key, text).map(|()| text).map_err(sentence)
}

fn check_given(key: &str, given: &RawValue) -> Result<(), InvalidSetting> {
    if list_name(key).is_some() {
        return Err(InvalidSetting::new(
            key,
            "has an invalid list name: use up to 64 characters from a-z, 0-9, - and _",
        ));
    }
    if key != PIN_EXPIRY_PAUSED {
        screen(key, given)?;
    }
    if KEYS.contains(&key) {
        return Ok(());
    }
    let all = KEYS.join(", ");
    Err(InvalidSetting::new(
        key,
        format!("is set per member: write it into blockraft.toml. Cluster-wide settings: {all}"),
    ))
}

fn sentence(InvalidSetting { key, problem }: InvalidSetting) -> String {
    format!("{} {problem}", key.escape_debug())
}

/// The keys of the settings that can be set cluster-wide.
// Members report settings by their index in this list, so add new keys at the end.
pub const KEYS: &[&str] = &[
    DENYLIST,
    "http_sites",
    SHARE,
    "collect",
    "collect_after_seconds",
    "collect_blocks_per_second",
    "bucket_pack_delay_seconds",
    "bucket_checkpoint_interval_seconds",
    "bucket_checkpoints",
    "bucket_removal_delay_seconds",
    "bucket_scrub_period_seconds",
    "bucket_scrub_bytes_per_second",
    "bucket_restore_period_seconds",
    PIN_EXPIRY_PAUSED,
];

/// The denylist's key. Its cluster-wide value is the content of the list, whereas a member's own value is a file path.
pub const DENYLIST: &str = "http_denylist";

pub(crate) const NAMED_DENYLISTS_MAX: usize = 16;

pub(crate) const SHARE: &str = "swarm_share";
