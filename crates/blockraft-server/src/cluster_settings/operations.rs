//! Reads and changes the cluster's settings through a client.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::Target;
use blockraft_client::{Client, Consistency, GraphError, ListedReference, ReferenceChange};
use blockraft_node::settings_gate::SETTINGS;
use futures::{TryStreamExt, stream};
use thiserror::Error;
use tracing::debug;

use crate::cluster_settings::records::{Head, PART_BYTES, PARTS, RUNS_MAX, Stored, VALUE_BYTES_MAX, cid_of, reuse};
use crate::settings::shared::{DENYLIST, KEYS, check_key, checked};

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
    let mut list = found.text(DENYLIST)?;
    if !list.is_empty() && !list.ends_with('\n') {
        list.push('\n');
    }
    list.push_str(rules);
    write(client, DENYLIST, found, valid(DENYLIST, &list)?).await
}

/// Lets each member go by its own setting again. Returns whether the cluster had a value.
///
/// # Errors
/// See [`ClusterSettingError`]. The call may be repeated after any error.
pub async fn unset(client: &Client, key: &str) -> Result<bool, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let Found { record, claim, .. } = read_head(client, key).await?;
    if record.is_some() {
        move_head(client, key, record, &Head { claimed: claim.claimed, value: None }).await?;
    }
    Ok(claim.value.is_some())
}

/// The cluster's value of a setting, if any.
///
/// # Errors
/// See [`ClusterSettingError`].
pub async fn get(client: &Client, key: &str) -> Result<Option<String>, ClusterSettingError> {
    check_key(key).map_err(ClusterSettingError::Invalid)?;
    let found = read(client, key).await?;
    Ok(Some(found.text(key)?).filter(|_| found.claim.value.is_some()))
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

/// A key at one moment.
struct Found {
    record: Option<Cid>,
    /// The head that claims a new generation and keeps the value.
    claim: Head,
    /// The texts of the runs that were read; `None` if the head or a run is unreadable.
    texts: Option<Vec<String>>,
}

impl Found {
    fn text(&self, key: &str) -> Result<String, ClusterSettingError> {
        Ok(self.texts.as_ref().ok_or_else(|| ClusterSettingError::Foreign(key.to_owned()))?.concat())
    }
}

fn valid<'a>(key: &str, value: &'a str) -> Result<&'a str, ClusterSettingError> {
    if VALUE_BYTES_MAX < value.len() {
        let most = VALUE_BYTES_MAX >> 20;
        let problem = format!("a cluster holds at most {most} MiB for a setting: keep the rest in the members' files");
        return Err(ClusterSettingError::Invalid(problem));
    }
    checked(key, value).map_err(ClusterSettingError::Invalid)
}

async fn read(client: &Client, key: &str) -> Result<Found, ClusterSettingError> {
    let mut tried = None;
    for _ in 0..READS_MAX {
        let mut found = read_head(client, key).await?;
        let Some(runs) = found.claim.value.clone() else { return Ok(found) };
        let mut texts = Vec::new();
        for run in &runs {
            let parts = listed(client, &run.prefix(key), Consistency::Linearizable).await?;
            texts.push(run.join(parts.into_iter().map(|part| Target(part.current.target))));
        }
        found.texts = texts.into_iter().collect();
        // A missing part means damage only if the head names it again.
        if found.texts.is_some() || tried.as_ref() == Some(&runs) {
            return Ok(found);
        }
        tried = Some(runs);
    }
    Err(ClusterSettingError::Overtaken(key.to_owned()))
}

async fn read_head(client: &Client, key: &str) -> Result<Found, GraphError> {
    let found = client.reference(&format!("{SETTINGS}{key}"), Consistency::Linearizable).await?;
    let Some(current) = found.map(|reference| reference.current) else {
        return Ok(Found { record: None, claim: Head::default(), texts: Some(Vec::new()) });
    };
    let fits = |runs: &[Stored]| runs.len() <= RUNS_MAX && runs.iter().all(|run| run.bytes <= VALUE_BYTES_MAX);
    let head =
        Target(current.target.clone()).record::<Head>().ok().filter(|head| head.value.as_deref().is_none_or(fits));
    let texts = head.is_some().then(Vec::new);
    let claim = Head { claimed: current.set.index.0, value: head.and_then(|head| head.value) };
    Ok(Found { record: Some(current.target), claim, texts })
}

/// Fails if the key has changed since it was `found`.
async fn write(client: &Client, key: &str, found: Found, value: &str) -> Result<(), ClusterSettingError> {
    let Found { record, claim, texts } = found;
    if record.is_none() {
        refuse_old_members(client).await?;
    }
    move_head(client, key, record, &claim).await?;
    let (kept, rest) = reuse(&texts.unwrap_or_default(), value);
    let run = Stored { generation: claim.claimed, bytes: rest.len() };
    let (prefix, mut parts) = (run.prefix(key), Vec::new());
    for (number, part) in rest.as_bytes().chunks(PART_BYTES).enumerate() {
        let name = format!("{prefix}{number:08x}");
        parts.push(ReferenceChange { name, expected: None, target: Some(cid_of(&part)) });
    }
    change_parts(client, parts).await?;
    let runs = claim.value.iter().flatten().copied().take(kept).chain([run]).collect();
    move_head(client, key, Some(cid_of(&claim)), &Head { claimed: claim.claimed, value: Some(runs) }).await
}

/// A node of this release checks the cluster version. An older one would store the value, and ignore it.
async fn refuse_old_members(client: &Client) -> Result<(), GraphError> {
    let mut answers = client.status_all().await.into_iter().filter_map(|(_, status)| status.ok());
    let old = answers.find(|status| ["0.1.", "0.2."].iter().any(|old| status.release.starts_with(old)));
    old.map_or(Ok(()), |status| Err(GraphError::TooOld { node: status.node }))
}

async fn move_head(client: &Client, key: &str, expected: Option<Cid>, head: &Head) -> Result<(), ClusterSettingError> {
    let change = ReferenceChange { name: format!("{SETTINGS}{key}"), expected, target: Some(cid_of(head)) };
    let moved = match client.change_reference(change).await {
        Ok(()) => Ok(()),
        Err(GraphError::ReferenceDiffers) => Err(ClusterSettingError::Overtaken(key.to_owned())),
        Err(error) => return Err(error.into()),
    };
    // An overtaken writer thus removes its own parts. The next change removes what stays.
    if let Err(error) = remove_old_parts(client, key).await {
        debug!(key, %error, "old_setting_not_removed");
    }
    moved
}

async fn remove_old_parts(client: &Client, key: &str) -> Result<(), GraphError> {
    let record = read_head(client, key).await?.record;
    let Some(head) = record.and_then(|record| Target(record).record::<Head>().ok()) else { return Ok(()) };
    let end = Stored { generation: head.claimed, bytes: 0 }.prefix(key);
    let named: Vec<String> = head.value.iter().flatten().map(|run| run.prefix(key)).collect();
    let mut removals = Vec::new();
    for ListedReference { name, current } in
        listed(client, &format!("{PARTS}{key}/"), Consistency::Linearizable).await?
    {
        if name < end && !named.iter().any(|named| name.starts_with(named)) {
            removals.push(ReferenceChange { name, expected: Some(current.target), target: None });
        }
    }
    change_parts(client, removals).await
}

async fn change_parts(client: &Client, changes: Vec<ReferenceChange>) -> Result<(), GraphError> {
    let changes = stream::iter(changes.into_iter().map(Ok));
    changes.try_for_each_concurrent(REQUESTS_MAX, |change| change_part(client, change)).await
}

async fn change_part(client: &Client, change: ReferenceChange) -> Result<(), GraphError> {
    let is_removal = change.target.is_none();
    match client.change_reference(change).await {
        // Another writer has removed the part.
        Err(GraphError::ReferenceDiffers) if is_removal => Ok(()),
        changed => changed,
    }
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
