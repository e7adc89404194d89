//! Reads and changes the [records](blockraft_catalog::settings_records) of a setting, concurrently with other readers
//! and writers.

use core::fmt::Display;

use blockraft_blocks::Cid;
use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::{
    PART_BYTES, PARTS, RUNS_MAX, SETTINGS, SettingChunkId, SettingHeadRecord, VALUE_BYTES_MAX, cid_of, reuse,
};
use blockraft_types::LogIndex;
use futures::{TryStreamExt, stream};
use tracing::debug;

/// Access to the cluster's named references, in which settings are stored. Reads are monotonic: none returns older
/// state than an earlier read.
pub trait SettingsStore: Sync {
    /// The error of a failed read or change.
    type Error: Display + Send;

    /// Returns the target of a reference, and the entry that set it.
    fn get(&self, name: String) -> impl Future<Output = Result<Option<(Cid, LogIndex)>, Self::Error>> + Send;

    /// Lists the references whose names start with `prefix`, ordered by name.
    fn list(&self, prefix: String) -> impl Future<Output = Result<Vec<(String, Cid)>, Self::Error>> + Send;

    /// As [`list`](Self::list), but may skip names that begin with one of `_unwanted`.
    fn list_others(
        &self,
        prefix: String,
        _unwanted: &[String],
    ) -> impl Future<Output = Result<Vec<(String, Cid)>, Self::Error>> + Send {
        self.list(prefix)
    }

    /// Performs a compare-and-swap. Returns whether the reference had the expected target.
    fn change(&self, change: SettingChange) -> impl Future<Output = Result<bool, Self::Error>> + Send;
}

/// A compare-and-swap on one of the references that store a setting.
#[derive(Debug)]
pub struct SettingChange {
    /// The name of the reference.
    pub name: String,
    /// The target that the reference must currently have; `None` if it must not exist.
    pub expected: Option<Cid>,
    /// The new target; `None` deletes the reference.
    pub target: Option<Cid>,
}

/// Why a setting wasn't read or changed.
#[derive(Debug)]
pub enum SettingsError<E> {
    /// Another writer changed this key concurrently.
    Overtaken(String),
    /// A request to the `SettingsStore` failed.
    Store(E),
}

/// The stored state of one setting at one moment.
#[derive(Debug)]
pub struct SettingValue {
    /// The CID of the setting's head record, if the setting has one.
    pub record: Option<Cid>,
    /// The head record that a writer stores first: it claims a new generation and leaves the value unchanged.
    pub claim: SettingHeadRecord,
    /// The value's text, in the consecutive pieces (runs) in which it is stored; `None` if the head record or a piece
    /// is unreadable.
    pub texts: Option<Vec<String>>,
}

/// Reads a key.
///
/// # Errors
/// See [`SettingsError`].
pub async fn read<S: SettingsStore>(store: &S, key: &str) -> Result<SettingValue, SettingsError<S::Error>> {
    let mut tried = None;
    for _ in 0..READS_MAX {
        let mut found = read_head(store, key).await?;
        let Some(runs) = found.claim.value.clone() else { return Ok(found) };
        let mut texts = Vec::new();
        for run in &runs {
            let parts = store.list(run.prefix(key)).await.map_err(SettingsError::Store)?;
            texts.push(run.join(parts.into_iter().map(|(_, part)| ReferenceTarget(part))));
        }
        found.texts = texts.into_iter().collect();
        // A part of the value may be missing because of a concurrent write. Treat it as damage only if a second read of
        // the head record lists the same parts.
        if found.texts.is_some() || tried.as_ref() == Some(&runs) {
            return Ok(found);
        }
        tried = Some(runs);
    }
    Err(SettingsError::Overtaken(key.to_owned()))
}

/// Sets `key` to `value`. `found` is the result of an earlier `read` of the key.
///
/// # Errors
/// The key has changed since that read, or a request failed.
pub async fn write<S: SettingsStore>(
    store: &S,
    key: &str,
    found: SettingValue,
    value: &str,
) -> Result<(), SettingsError<S::Error>> {
    let SettingValue { record, claim, texts } = found;
    move_head(store, key, record, &claim).await?;
    let (kept, rest) = reuse(&texts.unwrap_or_default(), value);
    let run = SettingChunkId { generation: claim.claimed, bytes: rest.len() };
    let mut parts = Vec::new();
    for (number, part) in rest.as_bytes().chunks(PART_BYTES).enumerate() {
        parts.push(SettingChange { name: run.part_name(key, number), expected: None, target: Some(cid_of(&part)) });
    }
    change_parts(store, key, parts).await?;
    let runs = claim.value.iter().flatten().copied().take(kept).chain([run]).collect();
    move_head(store, key, Some(cid_of(&claim)), &SettingHeadRecord { claimed: claim.claimed, value: Some(runs) }).await
}

/// Removes the value. Returns whether the key had one.
///
/// # Errors
/// See [`SettingsError`].
pub async fn unset<S: SettingsStore>(store: &S, key: &str) -> Result<bool, SettingsError<S::Error>> {
    let SettingValue { record, claim, .. } = read_head(store, key).await?;
    if record.is_some() {
        move_head(store, key, record, &SettingHeadRecord { claimed: claim.claimed, value: None }).await?;
    }
    Ok(claim.value.is_some())
}

async fn read_head<S: SettingsStore>(store: &S, key: &str) -> Result<SettingValue, SettingsError<S::Error>> {
    let Some((target, set)) = store.get(format!("{SETTINGS}{key}")).await.map_err(SettingsError::Store)? else {
        return Ok(SettingValue { record: None, claim: SettingHeadRecord::default(), texts: Some(Vec::new()) });
    };
    let fits = |runs: &[SettingChunkId]| runs.len() <= RUNS_MAX && runs.iter().all(|run| run.bytes <= VALUE_BYTES_MAX);
    let head = ReferenceTarget(target.clone())
        .record::<SettingHeadRecord>()
        .ok()
        .filter(|head| head.value.as_deref().is_none_or(fits));
    let texts = head.is_some().then(Vec::new);
    let claim = SettingHeadRecord { claimed: set.0, value: head.and_then(|head| head.value) };
    Ok(SettingValue { record: Some(target), claim, texts })
}

async fn move_head<S: SettingsStore>(
    store: &S,
    key: &str,
    expected: Option<Cid>,
    head: &SettingHeadRecord,
) -> Result<(), SettingsError<S::Error>> {
    let change = SettingChange { name: format!("{SETTINGS}{key}"), expected, target: Some(cid_of(head)) };
    let has_moved = store.change(change).await.map_err(SettingsError::Store)?;
    // Clean up even if the swap failed, so that a writer that lost a race removes the value parts it wrote. The next
    // change removes any that remain.
    if let Err(SettingsError::Store(error)) = remove_old_parts(store, key).await {
        debug!(key, %error, "old_setting_not_removed");
    }
    if has_moved { Ok(()) } else { Err(SettingsError::Overtaken(key.to_owned())) }
}

async fn remove_old_parts<S: SettingsStore>(store: &S, key: &str) -> Result<(), SettingsError<S::Error>> {
    let record = read_head(store, key).await?.record;
    let Some(head) = record.and_then(|record| ReferenceTarget(record).record::<SettingHeadRecord>().ok()) else {
        return Ok(());
    };
    let end = SettingChunkId { generation: head.claimed, bytes: 0 }.prefix(key);
    let named: Vec<String> = head.value.iter().flatten().map(|run| run.prefix(key)).collect();
    let mut removals = Vec::new();
    for (name, part) in store.list_others(format!("{PARTS}{key}/"), &named).await.map_err(SettingsError::Store)? {
        if name < end && !named.iter().any(|named| name.starts_with(named)) {
            removals.push(SettingChange { name, expected: Some(part), target: None });
        }
    }
    change_parts(store, key, removals).await
}

async fn change_parts<S: SettingsStore>(
    store: &S,
    key: &str,
    changes: Vec<SettingChange>,
) -> Result<(), SettingsError<S::Error>> {
    let changes = stream::iter(changes.into_iter().map(Ok));
    changes.try_for_each_concurrent(REQUESTS_MAX, |change| change_part(store, key, change)).await
}

async fn change_part<S: SettingsStore>(
    store: &S,
    key: &str,
    change: SettingChange,
) -> Result<(), SettingsError<S::Error>> {
    // If the compare-and-swap of a removal doesn't match, that is no conflict: another writer may already have removed
    // this part of the value.
    let is_removal = change.target.is_none();
    let is_changed = store.change(change).await.map_err(SettingsError::Store)?;
    if is_changed || is_removal { Ok(()) } else { Err(SettingsError::Overtaken(key.to_owned())) }
}

const REQUESTS_MAX: usize = 32;

/// The maximum number of attempts to read a value that keeps changing during the read.
const READS_MAX: usize = 4;
