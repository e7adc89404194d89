//! Reads and changes the cluster's settings through a client.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::Target;
use blockraft_client::{Client, Consistency, GraphError, ListedReference, ReferenceChange};
use blockraft_node::settings_gate::SETTINGS;
use futures::{TryStreamExt, stream};
use thiserror::Error;
use tracing::debug;

use crate::cluster_settings::records::{Head, PART_BYTES, PARTS, Stored, VALUE_BYTES_MAX, cid_of};
use crate::settings::shared::{KEYS, check_key, checked};

/// Why a setting of the cluster wasn't read or changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterSettingError {
    /// The key or the value is wrong. Nothing was sent.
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
    if VALUE_BYTES_MAX < value.len() {
        let most = VALUE_BYTES_MAX >> 20;
        let problem = format!("a cluster holds at most {most} MiB for a setting: keep the rest in the members' files");
        return Err(ClusterSettingError::Invalid(problem));
    }
    let value = checked(key, value).map_err(ClusterSettingError::Invalid)?;
    let (expected, claim) = next_claim(client, key).await?;
    if expected.is_none() {
        refuse_old_members(client).await?;
    }
    move_head(client, key, expected, claim).await?;
    let stored = Stored { generation: claim.claimed, bytes: value.len() };
    let prefix = stored.prefix(key);
    let mut parts = Vec::new();
    for (number, part) in value.as_bytes().chunks(PART_BYTES).enumerate() {
        parts.push(ReferenceChange {
            name: format!("{prefix}{number:08x}"),
            expected: None,
            target: Some(cid_of(&part)),
        });
    }
    change_parts(client, parts).await?;
    move_head(client, key, Some(cid_of(&claim)), Head { value: Some(stored), ..claim }).await
}

/// Lets each member go by its own setting again. Returns whether the cluster had a value.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn unset(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let (expected, claim) = next_claim(client, key).await?;
    if expected.is_some() {
        move_head(client, key, expected, Head { value: None, ..claim }).await?;
    }
    Ok(claim.value.is_some())
}

/// The cluster's value of a setting, if any.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn get(client: &Client, key: &str) -> Result<Option<String>, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let (foreign, mut tried) = (|| ClusterSettingError::Foreign(key.to_owned()), None);
    for _ in 0..READS_MAX {
        let (Some(head), _) = next_claim(client, key).await? else { return Ok(None) };
        let Some(stored) = Target(head).record::<Head>().map_err(|_| foreign())?.value else { return Ok(None) };
        if tried.replace(stored) == Some(stored) {
            return Err(foreign());
        }
        let parts = listed(client, &stored.prefix(key), Consistency::Linearizable).await?;
        if let Some(value) = stored.join(parts.into_iter().map(|part| Target(part.current.target))) {
            return Ok(Some(value));
        }
    }
    Err(ClusterSettingError::Overtaken(key.to_owned()))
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

/// The key's current record, and the head that claims a new generation and keeps the value.
async fn next_claim(client: &Client, key: &str) -> Result<(Option<Cid>, Head), GraphError> {
    let found = client.reference(&format!("{SETTINGS}{key}"), Consistency::Linearizable).await?;
    let Some(current) = found.map(|reference| reference.current) else { return Ok((None, Head::default())) };
    let value = Target(current.target.clone()).record::<Head>().unwrap_or_default().value;
    Ok((Some(current.target), Head { claimed: current.set.index.0, value }))
}

/// A node of this release checks the cluster version. An older one would store the value, and ignore it.
async fn refuse_old_members(client: &Client) -> Result<(), GraphError> {
    let mut answers = client.status_all().await.into_iter().filter_map(|(_, status)| status.ok());
    let old = answers.find(|status| ["0.1.", "0.2."].iter().any(|old| status.release.starts_with(old)));
    old.map_or(Ok(()), |status| Err(GraphError::TooOld { node: status.node }))
}

async fn move_head(client: &Client, key: &str, expected: Option<Cid>, head: Head) -> Result<(), ClusterSettingError> {
    let change = ReferenceChange { name: format!("{SETTINGS}{key}"), expected, target: Some(cid_of(&head)) };
    match client.change_reference(change).await {
        Err(GraphError::ReferenceDiffers) => return Err(ClusterSettingError::Overtaken(key.to_owned())),
        changed => changed?,
    }
    // The change has happened, and the next one removes what stays.
    if let Err(error) = remove_old_parts(client, key, head).await {
        debug!(key, %error, "old_setting_not_removed");
    }
    Ok(())
}

async fn remove_old_parts(client: &Client, key: &str, head: Head) -> Result<(), GraphError> {
    let end = Stored { generation: head.claimed, bytes: 0 }.prefix(key);
    let named = head.value.map(|stored| stored.prefix(key));
    let mut removals = Vec::new();
    for ListedReference { name, current } in
        listed(client, &format!("{PARTS}{key}/"), Consistency::Linearizable).await?
    {
        if name < end && named.as_ref().is_none_or(|named| !name.starts_with(named)) {
            removals.push(ReferenceChange { name, expected: Some(current.target), target: None });
        }
    }
    change_parts(client, removals).await
}

async fn change_parts(client: &Client, changes: Vec<ReferenceChange>) -> Result<(), GraphError> {
    let changes = stream::iter(changes.into_iter().map(Ok));
    changes.try_for_each_concurrent(REQUESTS_MAX, |change| client.change_reference(change)).await
}

/// The references with a prefix, up to a bound.
pub(super) async fn listed(
    client: &Client,
    prefix: &str,
    consistency: Consistency,
) -> Result<Vec<ListedReference>, GraphError> {
    let (mut all, mut after) = (Vec::new(), None::<String>);
    loop {
        let page = client.references(prefix, after.as_deref(), u32::MAX, consistency).await?;
        all.extend(page.references);
        after = page.next;
        if after.is_none() || LISTED_MAX <= all.len() {
            return Ok(all);
        }
    }
}

/// The parts of several longest values.
const LISTED_MAX: usize = 4 * VALUE_BYTES_MAX / PART_BYTES;

const REQUESTS_MAX: usize = 32;

/// How often a value is read while changes overtake the reader.
const READS_MAX: usize = 4;
