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

/// The references of a cluster. Reads are monotonic: none returns older state than an earlier read.
pub trait SettingsStore: Sync {
    /// A failed request.
    type Error: Display + Send;

    /// Returns the target of a reference, and the entry that set it.
    fn get(&self, name: String) -> impl Future<Output = Result<Option<(Cid, LogIndex)>, Self::Error>> + Send;

    /// The references with a prefix, by name.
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

/// A compare-and-swap.
#[derive(Debug)]
pub struct SettingChange {
    /// The reference.
    pub name: String,
    /// The target before.
    pub expected: Option<Cid>,
    /// The target afterwards.
    pub target: Option<Cid>,
}

/// Why a setting wasn't read or changed.
#[derive(Debug)]
pub enum SettingsError<E> {
    /// Another change of this key came in between.
    Overtaken(String),
    /// A request failed.
    Store(E),
}

/// The stored state of one setting at one moment.
#[derive(Debug)]
pub struct SettingValue {
    /// The head record, if the key has one.
    pub record: Option<Cid>,
    /// The head that claims a new generation and keeps the value.
    pub claim: SettingHeadRecord,
    /// The texts of the runs that were read; `None` if the head or a run is unreadable.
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
        // A missing part means damage only if the head record still names it when read again.
        if found.texts.is_some() || tried.as_ref() == Some(&runs) {
            return Ok(found);
        }
        tried = Some(runs);
    }
    Err(SettingsError::Overtaken(key.to_owned()))
}

/// Gives a key a value.
///
/// # Errors
/// The key has changed since it was `found`, or a request failed.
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
    // A writer that lost a race thus removes its own parts. The next change removes any that remain.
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
    // Another writer may have removed the part.
    let is_removal = change.target.is_none();
    let is_changed = store.change(change).await.map_err(SettingsError::Store)?;
    if is_changed || is_removal { Ok(()) } else { Err(SettingsError::Overtaken(key.to_owned())) }
}

const REQUESTS_MAX: usize = 32;

/// The maximum number of attempts to read a value that keeps changing during the read.
const READS_MAX: usize = 4;
