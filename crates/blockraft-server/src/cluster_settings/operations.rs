//! Reads and changes the cluster's settings through a client.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::Target;
use blockraft_client::{Client, Consistency, GraphError, ListedReference, ReferenceChange};
use blockraft_http::Denylist;
use blockraft_member::settings_records::{PART_BYTES, PIN_EXPIRY_PAUSED, SHORT_VALUE_BYTES_MAX, VALUE_BYTES_MAX};
use blockraft_member::settings_store::{self, Change, Failure, Found, Store};
use blockraft_types::LogIndex;
use thiserror::Error;

use crate::cluster_settings::records::{STANCES, Stance};
use crate::settings::shared::{DENYLIST, KEYS, Shared, check_key, checked};

/// Why a setting of the cluster wasn't read or changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterSettingError {
    /// The key or the value is wrong. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// Another change of this key came in between.
    #[error("another change of {0} came in between: look at the value, and try again")]
    Overtaken(String),
    /// The stored value of this key can't be read.
    #[error("the cluster's {0} is damaged, or of a later release: replace it with `blockraft config set`")]
    Foreign(String),
    /// A request failed.
    #[error(transparent)]
    Cluster(#[from] GraphError),
}

/// Gives a setting a value at all members. They see the old value or the whole new one.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn set(client: &Client, key: &str, value: &str) -> Result<(), ClusterSettingError> {
    let value = valid(key, value)?;
    write(client, key, read(client, key).await?, value).await
}

/// Appends rules to the cluster's denylist. Unlike [`get`] followed by [`set`], this never undoes a concurrent change.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error; the rules may then stand twice.
pub async fn deny(client: &Client, rules: &str) -> Result<(), ClusterSettingError> {
    valid(DENYLIST, rules)?;
    let found = read(client, DENYLIST).await?;
    let mut list = text(&found, DENYLIST)?;
    if !list.is_empty() && !list.ends_with('\n') {
        list.push('\n');
    }
    list.push_str(rules);
    // The rules are valid alone. If they aren't after another rule, they have a header.
    let list =
        valid(DENYLIST, &list).map_err(|error| match format!("/ipfs/bafkqaaa\n{rules}").parse::<Denylist>() {
            Ok(_) => error,
            Err(wrong) => ClusterSettingError::Invalid(format!(
                "line {} of the appended list belongs to a header: remove the header, including its `---`",
                wrong.line.saturating_sub(1)
            )),
        })?;
    write(client, DENYLIST, found, list).await
}

/// Like [`set`] for `http_sites`. Returns the hosts of the cluster's previous value that the new value drops.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn replace_sites(client: &Client, sites: &str) -> Result<Vec<String>, ClusterSettingError> {
    let sites = valid(SITES, sites)?;
    let found = read(client, SITES).await?;
    // A damaged value must remain replaceable.
    let (before, after) = (sites_of(&text(&found, SITES).unwrap_or_default()), sites_of(sites));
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
    let found = read(client, SITES).await?;
    if found.claim.value.is_none() && has_own_sites(client).await? {
        let problem = "members have http_sites in their own settings, which the cluster's list would override: \
            set the complete list once without --append";
        return Err(ClusterSettingError::Invalid(problem.to_owned()));
    }
    let before = text(&found, SITES)?;
    if !before.is_empty() && valid(SITES, &before).is_err() {
        return Err(ClusterSettingError::Foreign(SITES.to_owned()));
    }
    let mut all = sites_of(&before);
    for (host, name) in added {
        if let Some(other) = all.get(&host).filter(|other| **other != name) {
            let problem = format!("{host} already serves the reference {other}: to change that, set the complete list");
            return Err(ClusterSettingError::Invalid(problem));
        }
        all.insert(host, name);
    }
    let all: Vec<String> = all.iter().map(|(host, name)| format!("{host}={name}")).collect();
    write(client, SITES, found, valid(SITES, &all.join(","))?).await
}

/// Whether a member reports sites from its settings file or environment.
async fn has_own_sites(client: &Client) -> Result<bool, GraphError> {
    let records = listed(client, STANCES, Consistency::Linearizable).await?;
    let members = records.into_iter().filter_map(|listed| Target(listed.current.target).record::<Vec<Stance>>().ok());
    Ok(members.flat_map(|stances| KEYS.iter().zip(stances)).any(|(key, stance)| *key == SITES && stance.own.is_some()))
}

/// The references by normalised host name.
fn sites_of(value: &str) -> BTreeMap<String, String> {
    let (shared, _) = Shared::default().under(&[(SITES.to_owned(), value.to_owned())].into());
    shared.hosts.sites().map(|(host, name)| (host.to_owned(), name.to_owned())).collect()
}

/// Lets each member go by its own setting again. Returns whether the cluster had a value.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn unset(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    settings_store::unset(&References(client, Consistency::Linearizable), key).await.map_err(failed)
}

/// The cluster's value of a setting, if any.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn get(client: &Client, key: &str) -> Result<Option<String>, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let found = read(client, key).await?;
    Ok(Some(text(&found, key)?).filter(|_| found.claim.value.is_some()))
}

/// Whether `pin_expiry_paused` is on, according to any one member. Unlike [`get`], this needs no quorum.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn is_pin_expiry_paused(client: &Client) -> Result<bool, ClusterSettingError> {
    let found =
        settings_store::read(&References(client, Consistency::Local), PIN_EXPIRY_PAUSED).await.map_err(failed)?;
    Ok(found.texts.is_none_or(|texts| found.claim.value.is_some() && texts.concat() != "false"))
}

/// All values of the cluster by key, each as from [`get`].
///
/// # Errors
/// A request failed.
pub async fn list(client: &Client) -> Result<BTreeMap<&'static str, Result<String, ClusterSettingError>>, GraphError> {
    let mut values = BTreeMap::new();
    for key in KEYS {
        match get(client, key).await {
            Err(ClusterSettingError::Cluster(error)) => return Err(error),
            read => values.extend(read.transpose().map(|value| (*key, value))),
        }
    }
    Ok(values)
}

fn text(found: &Found, key: &str) -> Result<String, ClusterSettingError> {
    Ok(found.texts.as_ref().ok_or_else(|| ClusterSettingError::Foreign(key.to_owned()))?.concat())
}

fn valid<'a>(key: &str, value: &'a str) -> Result<&'a str, ClusterSettingError> {
    let bytes_max = if key == DENYLIST { VALUE_BYTES_MAX } else { SHORT_VALUE_BYTES_MAX };
    if bytes_max < value.len() {
        let most = bytes_max >> 20;
        let problem =
            format!("a cluster holds at most {most} MiB for this setting: keep the rest in the members' files");
        return Err(ClusterSettingError::Invalid(problem));
    }
    checked(key, value).map_err(ClusterSettingError::Invalid)
}

async fn read(client: &Client, key: &str) -> Result<Found, ClusterSettingError> {
    settings_store::read(&References(client, Consistency::Linearizable), key).await.map_err(failed)
}

/// Fails if the key has changed since it was `found`.
async fn write(client: &Client, key: &str, found: Found, value: &str) -> Result<(), ClusterSettingError> {
    if key == PIN_EXPIRY_PAUSED && value == "true" || SHORT_VALUE_BYTES_MAX < value.len() {
        refuse_old_members(client, &["0.1.", "0.2.", "0.3."]).await?;
    } else if found.record.is_none() {
        refuse_old_members(client, &["0.1.", "0.2."]).await?;
    }
    settings_store::write(&References(client, Consistency::Linearizable), key, found, value).await.map_err(failed)
}

fn failed(failure: Failure<GraphError>) -> ClusterSettingError {
    match failure {
        Failure::Overtaken(key) => ClusterSettingError::Overtaken(key),
        Failure::Store(error) => error.into(),
    }
}

/// Members of these releases would store the value, and ignore it.
async fn refuse_old_members(client: &Client, releases: &[&str]) -> Result<(), GraphError> {
    let mut answers = client.status_all().await.into_iter().filter_map(|(_, status)| status.ok());
    let old = answers.find(|status| releases.iter().any(|old| status.release.starts_with(old)));
    old.map_or(Ok(()), |status| Err(GraphError::TooOld { node: status.node }))
}

struct References<'a>(&'a Client, Consistency);

impl Store for References<'_> {
    type Error = GraphError;

    async fn get(&self, name: String) -> Result<Option<(Cid, LogIndex)>, GraphError> {
        let found = self.0.reference(&name, self.1).await?;
        Ok(found.map(|reference| (reference.current.target, reference.current.set.index)))
    }

    async fn list(&self, prefix: String) -> Result<Vec<(String, Cid)>, GraphError> {
        self.list_others(prefix, &[]).await
    }

    async fn list_others(&self, prefix: String, unwanted: &[String]) -> Result<Vec<(String, Cid)>, GraphError> {
        let all = listed_skipping(self.0, &prefix, unwanted, self.1).await?;
        Ok(all.into_iter().map(|listed| (listed.name, listed.current.target)).collect())
    }

    async fn change(&self, Change { name, expected, target }: Change) -> Result<bool, GraphError> {
        match self.0.change_reference(ReferenceChange { name, expected, target }).await {
            Err(GraphError::ReferenceDiffers) => Ok(false),
            changed => changed.map(|()| true),
        }
    }
}

/// The references with a prefix, up to a bound.
pub(super) async fn listed(
    client: &Client,
    prefix: &str,
    consistency: Consistency,
) -> Result<Vec<ListedReference>, GraphError> {
    listed_skipping(client, prefix, &[], consistency).await
}

/// Reads at most one page of the names that begin with each of `unwanted`.
async fn listed_skipping(
    client: &Client,
    prefix: &str,
    unwanted: &[String],
    consistency: Consistency,
) -> Result<Vec<ListedReference>, GraphError> {
    let (mut all, mut after) = (Vec::new(), None::<String>);
    loop {
        let page = client.references(prefix, after.as_deref(), u32::MAX, consistency).await?;
        all.extend(page.references);
        after = page.next.map(|next| match unwanted.iter().find(|start| next.starts_with(*start)) {
            Some(start) => next.max(format!("{start}{}", char::MAX)),
            None => next,
        });
        if after.is_none() || LISTED_MAX <= all.len() {
            return Ok(all);
        }
    }
}

/// The parts of several longest values.
const LISTED_MAX: usize = 4 * VALUE_BYTES_MAX / PART_BYTES;

const SITES: &str = "http_sites";
