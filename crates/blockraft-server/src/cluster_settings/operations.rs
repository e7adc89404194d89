//! Reads and changes the cluster's settings through a client.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::{PIN_EXPIRY_PAUSED, SHORT_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use blockraft_client::{Client, Consistency, DagError};
use blockraft_http::{Denylist, VirtualHosts};
use blockraft_node_core::member::settings_store::{self, SettingValue};
use tokio::time::{Instant, sleep};

use crate::cluster_settings::denylists::{INLINE_BYTES_MAX, append_in_catalog, list_text, remove_list, replace_list};
use crate::cluster_settings::in_force::until_in_force;
use crate::cluster_settings::list_file::FILE_RULE;
use crate::cluster_settings::records::{SETTING_REPORTS_PREFIX, SettingReport};
use crate::cluster_settings::values::{
    ClusterSettingError, SettingReferences, failed, listed, read, remove, text, write,
};
use crate::settings::shared::{DENYLIST, EffectiveSettings, KEYS, check_key, checked, is_denylist};

/// Sets a cluster-wide setting. The change is atomic: members see either the old value or the complete new one.
///
/// For a large denylist, the call returns once the members that are up have loaded it.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn set(client: &Client, key: &str, value: &str) -> Result<(), ClusterSettingError> {
    let value = valid(key, value)?;
    let found = read(client, key).await?;
    if is_denylist(key) {
        Box::pin(replace_list(client, key, found, value)).await
    } else {
        write(client, key, found, value).await
    }
}

/// Appends rules to the cluster's default denylist. Unlike [`get`] followed by [`set`], this never undoes a concurrent change.
///
/// Up to 32 KiB of rules need only a quorum: no free space for blocks, no bucket, and no readable list file.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error; the rules may then appear twice.
pub async fn deny(client: &Client, rules: &str) -> Result<(), ClusterSettingError> {
    deny_in(client, DENYLIST, rules).await
}

/// Like [`deny`], for the denylist with this key, such as `http_denylist.takedowns`.
///
/// # Errors
/// As [`deny`].
pub async fn deny_in(client: &Client, key: &str, rules: &str) -> Result<(), ClusterSettingError> {
    if !is_denylist(key) {
        check_key(key).map_err(ClusterSettingError::Invalid)?;
        return Err(ClusterSettingError::Invalid(format!("{key} is not a denylist")));
    }
    valid(key, rules)?;
    retry_overtaken(|| append_rules(client, key, rules)).await
}

/// Runs a read-modify-write `change`, and retries it with backoff when a concurrent change aborts it.
async fn retry_overtaken<T, F>(change: impl Fn() -> F) -> Result<T, ClusterSettingError>
where
    F: Future<Output = Result<T, ClusterSettingError>>,
{
    for retry in 0..RETRIES_MAX {
        let started = Instant::now();
        match Box::pin(change()).await {
            Err(ClusterSettingError::Overtaken(_)) => {}
            result => return result,
        }
        // A concurrent writer has aborted this change. Retry with randomized exponential backoff: each attempt aborts
        // any other in progress, so the writers must spread out until one runs alone.
        let pause = started.elapsed().saturating_mul(2 << retry).min(RETRY_PAUSE_MAX);
        sleep(pause.mul_f64(rand::random())).await;
    }
    Box::pin(change()).await
}

async fn append_rules(client: &Client, key: &str, rules: &str) -> Result<(), ClusterSettingError> {
    let found = read(client, key).await?;
    let is_small = rules.len() <= INLINE_BYTES_MAX;
    let mut list = if is_small { text(&found, key)? } else { Box::pin(list_text(client, key, &found)).await? };
    if !list.is_empty() && !list.ends_with('\n') {
        list.push('\n');
    }
    list.push_str(rules);
    // Validate the combined list. If it is invalid, test the new rules after a dummy rule to give a better message:
    // they are valid on their own, so a failure there means that they contain a header, which must come first.
    let with_plain_rule = list.replacen(FILE_RULE, PLAIN_RULE, 1);
    valid(key, &with_plain_rule).map_err(|error| match format!("/ipfs/bafkqaaa\n{rules}").parse::<Denylist>() {
        Ok(_) => error,
        Err(wrong) => ClusterSettingError::Invalid(format!(
            "line {} of the appended list belongs to a header: remove the header, including its `---`",
            wrong.line.saturating_sub(1)
        )),
    })?;
    if !is_small {
        return Box::pin(replace_list(client, key, found, &list)).await;
    }
    append_in_catalog(client, key, found, &list).await?;
    // Appended denials apply at once, but a `!` exception overrides rules stored in blocks only once the members have
    // reloaded the list. Wait for that.
    if list.contains(FILE_RULE) && rules.lines().any(|line| line.trim_start().starts_with('!')) {
        Box::pin(until_in_force(client, key)).await?;
    }
    Ok(())
}

/// Like [`set`] for `http_sites`. Returns the hosts of the cluster's previous value that the new value drops.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn replace_sites(client: &Client, sites: &str) -> Result<Vec<String>, ClusterSettingError> {
    let sites = valid(SITES, sites)?;
    let found = read(client, SITES).await?;
    // Treat a damaged old value as empty, so that it can still be replaced.
    let before = sites_of(&text(&found, SITES).unwrap_or_default());
    let after = sites_of(sites);
    write(client, SITES, found, sites).await?;
    Ok(before.into_keys().filter(|host| !after.contains_key(host)).collect())
}

/// Adds `HOST=REFERENCE` pairs to the cluster's `http_sites`, and never undoes a concurrent change.
///
/// # Errors
/// See [`ClusterSettingError`]; a host that already serves another reference is invalid. The call may be repeated after
/// any error.
pub async fn add_sites(client: &Client, sites: &str) -> Result<(), ClusterSettingError> {
    let added = sites_of(valid(SITES, sites)?);
    if added.is_empty() {
        return Err(ClusterSettingError::Invalid("there are no sites to append".to_owned()));
    }
    retry_overtaken(|| insert_sites(client, &added)).await
}

async fn insert_sites(client: &Client, added: &BTreeMap<String, String>) -> Result<(), ClusterSettingError> {
    let (found, mut all) = sites_to_change(client).await?;
    for (host, name) in added {
        if let Some(other) = all.get(host).filter(|other| *other != name) {
            let problem = format!("{host} already serves the reference {other}: first run `blockraft site rm {host}`");
            return Err(ClusterSettingError::Invalid(problem));
        }
        all.insert(host.clone(), name.clone());
    }
    write_sites(client, found, &all).await
}

/// Removes a host from the cluster's `http_sites`, and never undoes a concurrent change. Returns whether it was there.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn remove_site(client: &Client, host: &str) -> Result<bool, ClusterSettingError> {
    let mut removed = VirtualHosts::default();
    removed.add_site(host, "any").map_err(|error| ClusterSettingError::Invalid(error.to_string()))?;
    retry_overtaken(|| remove_sites(client, &removed)).await
}

async fn remove_sites(client: &Client, removed: &VirtualHosts) -> Result<bool, ClusterSettingError> {
    let (found, mut all) = sites_to_change(client).await?;
    let existed = removed.sites().any(|(normalised, _)| all.remove(normalised).is_some());
    if existed {
        // Write the list even if it is now empty, because `unset` could drop a site that was added concurrently.
        write_sites(client, found, &all).await?;
    }
    Ok(existed)
}

/// The references of the cluster's `http_sites` by host name; `None` if each member uses its own setting.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn list_sites(client: &Client) -> Result<Option<BTreeMap<String, String>>, ClusterSettingError> {
    get(client, SITES).await?.as_deref().map(stored_sites).transpose()
}

async fn sites_to_change(client: &Client) -> Result<(SettingValue, BTreeMap<String, String>), ClusterSettingError> {
    let found = read(client, SITES).await?;
    if found.claim.value.is_none() && has_own_sites(client).await? {
        let problem = "members have http_sites in their own settings, which the cluster's list would override: \
            set the complete list once, with `blockraft config set http_sites HOST=REFERENCE,HOST=REFERENCE`";
        return Err(ClusterSettingError::Invalid(problem.to_owned()));
    }
    let sites = stored_sites(&text(&found, SITES)?)?;
    Ok((found, sites))
}

fn stored_sites(value: &str) -> Result<BTreeMap<String, String>, ClusterSettingError> {
    valid(SITES, value).map(sites_of).map_err(|_| ClusterSettingError::Foreign(SITES.to_owned()))
}

async fn write_sites(
    client: &Client,
    found: SettingValue,
    all: &BTreeMap<String, String>,
) -> Result<(), ClusterSettingError> {
    let all: Vec<String> = all.iter().map(|(host, name)| format!("{host}={name}")).collect();
    write(client, SITES, found, valid(SITES, &all.join(","))?).await
}

/// Whether a member reports sites from its settings file or environment.
async fn has_own_sites(client: &Client) -> Result<bool, DagError> {
    let records = listed(client, SETTING_REPORTS_PREFIX, Consistency::Linearizable).await?;
    let members = records
        .into_iter()
        .filter_map(|listed| ReferenceTarget(listed.current.target).record::<Vec<SettingReport>>().ok());
    Ok(members
        .flat_map(|stances| KEYS.iter().zip(stances))
        .any(|(key, setting_report)| *key == SITES && setting_report.own.is_some()))
}

/// Parses an `http_sites` value into a map from normalised host name to reference name.
fn sites_of(value: &str) -> BTreeMap<String, String> {
    let (shared, _) = EffectiveSettings::default().under(&[(SITES.to_owned(), value.to_owned())].into());
    shared.hosts.sites().map(|(host, name)| (host.to_owned(), name.to_owned())).collect()
}

/// Removes the cluster's value, so that each member uses its own setting again. Returns whether the cluster had a
/// value.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn unset(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    if is_denylist(key) { Box::pin(remove_list(client, key)).await } else { remove(client, key).await }
}

/// The cluster's value of a setting, if any.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn get(client: &Client, key: &str) -> Result<Option<String>, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let found = read(client, key).await?;
    let value = if is_denylist(key) { Box::pin(list_text(client, key, &found)).await? } else { text(&found, key)? };
    Ok(found.claim.value.is_some().then_some(value))
}

/// Whether `pin_expiry_paused` is on, according to any one member. Unlike [`get`], this needs no quorum.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn is_pin_expiry_paused(client: &Client) -> Result<bool, ClusterSettingError> {
    let found = settings_store::read(&SettingReferences(client, Consistency::Local), PIN_EXPIRY_PAUSED)
        .await
        .map_err(failed)?;
    Ok(found.texts.is_none_or(|texts| found.claim.value.is_some() && texts.concat() != "false"))
}

/// Returns all cluster-wide settings by key, each as from [`get`], except the [named
/// denylists](super::named_denylists).
///
/// # Errors
/// A request failed.
pub async fn list(client: &Client) -> Result<BTreeMap<&'static str, Result<String, ClusterSettingError>>, DagError> {
    let mut values = BTreeMap::new();
    for key in KEYS {
        match get(client, key).await {
            Err(ClusterSettingError::Cluster(error)) => return Err(error),
            read => values.extend(read.transpose().map(|value| (*key, value))),
        }
    }
    Ok(values)
}

pub(crate) fn valid<'a>(key: &str, value: &'a str) -> Result<&'a str, ClusterSettingError> {
    let bytes_max = if is_denylist(key) { VALUE_BYTES_MAX } else { SHORT_VALUE_BYTES_MAX };
    if value.len() > bytes_max {
        let most = bytes_max >> 20;
        let problem = format!("the cluster-wide value is limited to {most} MiB: keep the rest in the members' files");
        return Err(ClusterSettingError::Invalid(problem));
    }
    if is_denylist(key) && value.contains(FILE_RULE) {
        let problem = format!(
            "the line with {FILE_RULE} stands for rules that an older command couldn't read: get the list again with \
            this release"
        );
        return Err(ClusterSettingError::Invalid(problem));
    }
    checked(key, value).map_err(ClusterSettingError::Invalid)
}

/// An ordinary denylist rule that stands in for [`FILE_RULE`] while a denylist is validated. Both have the same length,
/// so that the check of the size limit is exact.
const PLAIN_RULE: &str = "/ipns/placeholder-for-the-rules-of-the-file.invalid/";

const _: () = assert!(PLAIN_RULE.len() == FILE_RULE.len());

const SITES: &str = "http_sites";

const RETRIES_MAX: u32 = 20;

const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
