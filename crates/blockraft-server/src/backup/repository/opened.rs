//! Opens a backup repository in an object store, and lists and finds its backups.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use blockraft_catalog::dump::DumpPage;
use blockraft_node_core::packs::layout::{MANIFESTS, PackFormatError, list, read};
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_objects::ObjectStore;
use blockraft_objects_age::{EncryptedObjects, EncryptionKey};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};

use crate::backup::repository::dry_import::DumpPageValidator;
use crate::backup::repository::error::BackupError;
use crate::backup::repository::histories::HistoryForks;
use crate::backup::repository::outage_retry::OutageRetry;
use crate::backup::repository::{bootstrap_id, catalog_chunks, lock, points};

/// The backups in an object store. Calls need a tokio runtime with time enabled.
pub struct Repository {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// The same store as `store`, but it fails at once during an outage instead of retrying.
    pub(crate) direct: Arc<dyn ObjectStore>,
    /// The underlying store, without the timeout, retry and encryption layers.
    pub(crate) raw: Arc<dyn ObjectStore>,
    key: Option<EncryptionKey>,
    outage_retry: OutageRetry,
    pub(crate) progress: Box<dyn Fn(u64, u64) + Send + Sync>,
    pub(crate) lock_lifetime: Duration,
}

/// All backups of a repository.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Listing {
    /// The backups, oldest first.
    pub backups: Vec<BackupManifest>,
    /// The ids of the backups whose manifest can't be read, with the reason.
    pub unreadable: Vec<(String, BackupError)>,
}

impl Repository {
    /// The repository in `store`, which may be empty. Call [`with_key`](Self::with_key) if it may be encrypted.
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>) -> Self {
        let direct = Arc::clone(&store);
        let raw = Arc::clone(&store);
        let outage_retry = OutageRetry::default();
        Self {
            store,
            direct,
            raw,
            key: None,
            outage_retry,
            progress: Box::new(|_, _| ()),
            lock_lifetime: lock::LIFETIME,
        }
    }

    /// Sets a callback that gets the completed and the total bytes while blocks are copied or read.
    #[must_use]
    pub fn on_progress(self, report: impl Fn(u64, u64) + Send + Sync + 'static) -> Self {
        Self { progress: Box::new(report), ..self }
    }

    /// Makes requests retry during an outage of the store, instead of failing at once.
    #[must_use]
    pub fn with_outage_retry(self, outage_retry: OutageRetry) -> Self {
        Self { outage_retry, ..self }.layered()
    }

    pub(crate) fn encrypting(self, key: EncryptionKey) -> Self {
        Self { key: Some(key), ..self }.layered()
    }

    /// Wraps the raw store in the retry and encryption layers. Encryption is the outer layer, so that a put waiting to
    /// be retried keeps only its ciphertext in memory.
    fn layered(self) -> Self {
        let encrypted = |store: Arc<dyn ObjectStore>| -> Arc<dyn ObjectStore> {
            match &self.key {
                Some(key) => Arc::new(EncryptedObjects::new(store, key.clone())),
                None => store,
            }
        };
        let store = encrypted(self.outage_retry.around(Arc::clone(&self.raw)));
        let direct = encrypted(Arc::clone(&self.raw));
        Self { store, direct, ..self }
    }

    /// Whether everything that a backup stores is encrypted.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.key.is_some()
    }

    /// This repository's retry policy for outages, for use with other stores of the same job.
    #[must_use]
    pub const fn outage_retry(&self) -> &OutageRetry {
        &self.outage_retry
    }

    /// Treats the locks of other backup commands as expired at once, instead of ten minutes after their last renewal.
    #[must_use]
    pub fn breaking_locks(self) -> Self {
        Self { lock_lifetime: Duration::ZERO, ..self }
    }

    /// Reads all manifests, except for those of [restore points](Self::points).
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn list(&self) -> Result<Listing, BackupError> {
        let stored = |(id, length): (String, u64)| async move {
            read(&*self.store, &manifest::key(&id), 0..length).await.map(|bytes| (id, bytes.unwrap_or_default()))
        };
        let ids = list(&*self.store, MANIFESTS, manifest::parse_id).await?;
        let mut stored = stream::iter(ids).map(stored).buffered(READS_MAX);
        let mut listing = Listing::default();
        while let Some((id, bytes)) = stored.try_next().await? {
            match BackupManifest::decode(&id, &bytes) {
                Ok(backup) => listing.backups.push(backup),
                Err(PackFormatError::Newer) => {
                    listing.unreadable.push((id.clone(), BackupError::Newer { key: manifest::key(&id) }));
                }
                Err(PackFormatError::Damaged) => {
                    listing.unreadable.push((id.clone(), BackupError::Damaged { key: manifest::key(&id), id }));
                }
            }
        }
        if !listing.unreadable.is_empty() {
            // Don't report a manifest as damaged if a prune or the cluster removed it after the first listing.
            let ids = list(&*self.store, MANIFESTS, manifest::parse_id).await?;
            listing.unreadable.retain(|(id, _)| ids.contains_key(id));
        }
        listing.backups.sort_by_key(|backup| (backup.time, backup.position));
        Ok(listing)
    }

    /// The ids of the restore points in a cluster's prefix, oldest first.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn points(&self) -> Result<Vec<String>, BackupError> {
        points::ids(&*self.store).await
    }

    /// Finds the checkpoints and restore points that belong to a history from which a forced recovery or a takeover has
    /// forked. [`list`](Self::list) and [`points`](Self::points) include those states.
    ///
    /// # Errors
    /// [`BackupError::Store`].
    pub async fn histories(&self) -> Result<HistoryForks, BackupError> {
        HistoryForks::read(&*self.store).await
    }

    /// Lists the backups whose id satisfies `is_wanted`.
    async fn list_wanted(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Listing, BackupError> {
        let mut listing = self.list().await?;
        listing.backups.retain(|backup| is_wanted(&backup.id));
        listing.unreadable.retain(|(id, _)| is_wanted(id));
        Ok(listing)
    }

    /// Lists only the backup or restore point `id`. Without an id, lists all backups and then the newest restore point,
    /// unless it is among the backups; discarded states are skipped.
    pub(crate) async fn list_with_point(&self, id: Option<&str>) -> Result<Listing, BackupError> {
        let histories = if id.is_some() { HistoryForks::default() } else { self.histories().await? };
        let is_wanted = |other: &str| id.map_or_else(|| !histories.is_discarded(other), |id| id == other);
        let mut listing = self.list_wanted(is_wanted).await?;
        let ids = || listing.backups.iter().map(|it| &it.id).chain(listing.unreadable.iter().map(|(id, _)| id));
        let newest = ids().max().cloned();
        let point = points::find(&*self.store, is_wanted).await?;
        match point.filter(|(id, _)| newest.as_ref() < Some(id)) {
            Some((_, Ok(backup))) => listing.backups.push(backup),
            Some((id, Err(error))) => listing.unreadable.push((id, error)),
            None => {}
        }
        Ok(listing)
    }

    /// Finds the newest backup or restore point at or before `time`, in seconds since 1970. Skips
    /// [discarded](HistoryForks::is_discarded) states.
    ///
    /// # Errors
    /// There is none, or its manifest can't be read, or the backups up to that time are of several clusters.
    pub async fn find_at(&self, time: u64) -> Result<BackupManifest, BackupError> {
        let histories = self.histories().await?;
        let Listing { mut backups, unreadable } = self.list_wanted(|id| !histories.is_discarded(id)).await?;
        let mut ids = self.points().await?;
        ids.retain(|id| !histories.is_discarded(id));
        ids.extend(backups.iter().map(|it| it.id.clone()).chain(unreadable.into_iter().map(|(id, _)| id)));
        backups.retain(|backup| backup.time <= time);
        // Fail if the backups don't form a single history. Checkpoints are exempt, because those of one prefix always
        // do.
        if backups.windows(2).any(|pair| !pair[1].is_checkpoint && !bootstrap_id::continues(&pair[0], &pair[1])) {
            return Err(BackupError::Ambiguous);
        }
        let end = manifest::id(time.min(TIME_MAX), u32::MAX);
        match ids.iter().filter(|id| **id <= end).max() {
            Some(id) => self.find(Some(id)).await,
            None => Err(ids.iter().min().map_or(BackupError::Empty, |id| BackupError::TooEarly { oldest: id.clone() })),
        }
    }

    /// The backup or restore point `id`, or the newest that isn't [discarded](HistoryForks::is_discarded).
    ///
    /// # Errors
    /// There is no such backup. Without an id: a manifest can't be read, or the newest backup can't be determined.
    pub async fn find(&self, id: Option<&str>) -> Result<BackupManifest, BackupError> {
        let Listing { mut backups, unreadable } = self.list_with_point(id).await?;
        if let Some((_, error)) = unreadable.into_iter().next() {
            return Err(error);
        }
        // If the newest state is a checkpoint, ignore the checkpoints of other clusters. They predate a takeover: the
        // new cluster's checkpoints always have later times than the original's, whatever the clocks say.
        if let Some(newest) = backups.last().filter(|newest| newest.is_checkpoint).cloned() {
            backups.retain(|backup| !backup.is_checkpoint || backup.cluster == newest.cluster);
        }
        if backups.iter().zip(backups.iter().skip(1)).any(|(one, next)| !bootstrap_id::continues(one, next)) {
            return Err(BackupError::Ambiguous);
        }
        let none = || id.map_or(BackupError::Empty, |id| BackupError::Unknown { id: id.to_owned() });
        let [by_time, by_position] = ORDERS.map(|order| backups.iter().max_by(|one, other| order(one, other)));
        if by_time == by_position { by_time.cloned().ok_or_else(none) } else { Err(BackupError::Ambiguous) }
    }

    /// Streams the catalog dump of a backup, page by page.
    pub fn catalog<'a>(&'a self, backup: &'a BackupManifest) -> BoxStream<'a, Result<DumpPage, BackupError>> {
        catalog_chunks::pages(&*self.store, backup)
    }

    /// As [`catalog`](Self::catalog), but ends with an error if a restore would reject the pages.
    pub(crate) fn checked_catalog<'a>(
        &'a self,
        backup: &'a BackupManifest,
    ) -> BoxStream<'a, Result<DumpPage, BackupError>> {
        let rejected = move |source| BackupError::Inconsistent { id: backup.id.clone(), source };
        let start = (self.catalog(backup), DumpPageValidator::new());
        let checked = stream::try_unfold(start, move |(mut pages, mut import)| async move {
            match pages.try_next().await? {
                Some(page) => import.put(&page).map(|()| Some((page, (pages, import)))).map_err(rejected),
                None => import.finish().map(|()| None).map_err(rejected),
            }
        });
        checked.boxed()
    }
}

impl fmt::Debug for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Repository").field("store", &self.store).finish_non_exhaustive()
    }
}

/// The two ways to sort a cluster's backups: by time and by log position. The two disagree if a clock was wrong, or if
/// the cluster was started from an old data directory.
pub(crate) const ORDERS: [fn(&BackupManifest, &BackupManifest) -> Ordering; 2] = [
    |one, other| (one.time, one.position).cmp(&(other.time, other.position)),
    |one, other| (one.position, one.time).cmp(&(other.position, other.time)),
];

/// The latest Unix time that a backup id can encode: the end of the year 9999.
const TIME_MAX: u64 = 253_402_300_799;

/// The maximum number of manifests that are read concurrently.
const READS_MAX: usize = 16;
