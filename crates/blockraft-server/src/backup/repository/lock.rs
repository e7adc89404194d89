//! A lock that excludes other writers during a prune, and needs no conditional writes.
//!
//! A command stores its lock and then lists all locks, so of two concurrent commands at least one sees the other.
//! Commands remove expired locks. A lock's key is never written again once the lock is held, so the owner of a removed
//! lock finds out at the next check.
//!
//! Some S3 servers lack conditional writes. A backup whose lock was broken deletes its manifest, and a prune checks its
//! lock before each delete. If a live process is wrongly presumed dead, two races remain, each one request long: a delete
//! that is already in flight, and a backup that is killed right after writing its manifest. `verify --quick` detects the
//! damage from both. The lifetime of a lock that is dated in the future starts when it first blocks a command.

use std::sync::Arc;
use std::time::Duration;

use blockraft_node_core::packs::layout::{list, read};
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use bytes::Bytes;
use tokio::sync::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use crate::backup::repository::clock::now;
use crate::backup::repository::error::BackupError;
use crate::backup::repository::outage_retry::OutageRetry;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockPurpose {
    /// The lock of a backup that is being created. Several backups may hold one at the same time.
    Create,
    Prune,
}

/// A lock on the repository, stored as the object `locks/PURPOSE-TIME-RANDOM`.
pub(crate) struct RepositoryLock<'a> {
    store: Arc<dyn ObjectStore>,
    /// The same store as `store`, but it fails at once during an outage instead of retrying.
    direct: &'a dyn ObjectStore,
    outage_retry: &'a OutageRetry,
    begun: Instant,
    purpose: LockPurpose,
    key: Mutex<String>,
}

impl<'a> RepositoryLock<'a> {
    pub(crate) async fn store(
        direct: &'a Arc<dyn ObjectStore>,
        outage_retry: &'a OutageRetry,
        purpose: LockPurpose,
    ) -> Result<Self, BackupError> {
        let store = outage_retry.around(Arc::clone(direct));
        let begun = Instant::now();
        let key = Mutex::new(put(&*store, purpose).await?);
        Ok(Self { store, direct: &**direct, outage_retry, begun, purpose, key })
    }

    /// Runs `work` unless a conflicting lock exists, and then releases this lock. Other locks expire `lifetime` after
    /// their last renewal.
    pub(crate) async fn around<T>(
        &self,
        lifetime: Duration,
        work: impl Future<Output = Result<T, BackupError>>,
    ) -> Result<T, BackupError> {
        let guarded = async {
            // List the locks twice: a renewal changes a lock's key, so the first listing can miss a lock that is
            // renewed meanwhile.
            self.clear_others(lifetime).await?;
            self.clear_others(Duration::MAX).await?;
            // After the work, wait for any renewal in progress. Cancelling it would leave a lock object behind.
            let work = async { (work.await, self.key.lock().await).0 };
            tokio::select! {
                done = work => done,
                error = self.keep_fresh() => Err(error),
            }
        };
        let done = guarded.await;
        // If the work failed, perhaps because of an outage, unlock without retries, so as not to wait for the store a
        // second time.
        let store = if done.is_ok() { &*self.store } else { self.direct };
        let _expires_otherwise = store.delete(&self.key.lock().await).await;
        done
    }

    /// Checks that the lock object still exists, which proves that no conflicting command has started since it was
    /// stored.
    pub(crate) async fn check(&self) -> Result<(), BackupError> {
        require(&*self.store, &self.key.lock().await).await
    }

    /// Sends `request`, retrying during an outage. Checks the lock before each attempt, since it may expire meanwhile.
    pub(crate) async fn guard<F: Future<Output = Result<(), ObjectError>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<(), BackupError> {
        let mut since = None;
        loop {
            self.check().await?;
            let Err(error) = request().await else { return Ok(()) };
            self.outage_retry.wait(error, &mut since).await?;
        }
    }

    async fn clear_others(&self, lifetime: Duration) -> Result<(), BackupError> {
        let own = self.key.lock().await;
        let (notes, locks) = notes_and_locks(&*self.store).await?;
        let conflicts =
            |lock: &LockKey| lock.key != *own && (lock.word == "prune" || self.purpose == LockPurpose::Prune);
        for note in &notes {
            if locks.iter().all(|lock| lock.digits != note.digits) {
                let _harmless_otherwise = self.direct.delete(&note.key).await;
            }
        }
        for lock in locks {
            if !conflicts(&lock) {
                continue;
            }
            let now = now();
            if lock.aging_since(&notes, now).is_none() && !lifetime.is_zero() {
                self.store.put(&format!("{LOCKS}/{SEEN}-{now}-{}", lock.digits), "\n".into()).await?;
            }
            lock.require_expired(&notes, now, lifetime)?;
            self.remove(&lock.key).await?;
        }
        Ok(())
    }

    async fn keep_fresh(&self) -> BackupError {
        // Time the renewals from before the lock was stored: if an outage delayed that write, the lock needs renewing
        // at once.
        let mut renewals = interval_at(self.begun + RENEWED_EVERY, RENEWED_EVERY);
        renewals.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            renewals.tick().await;
            if let Err(error) = self.renew().await {
                return error;
            }
        }
    }

    async fn renew(&self) -> Result<(), BackupError> {
        let mut key = self.key.lock().await;
        let old = std::mem::replace(&mut *key, put(&*self.store, self.purpose).await?);
        require(&*self.store, &old).await?;
        match self.remove(&old).await {
            // Tolerate a store that refuses to delete the previous lock object: a backup's stale locks don't block
            // other backups, and the next prune removes them.
            Err(error) if error.kind() == ErrorKind::Refused && self.purpose == LockPurpose::Create => Ok(()),
            removed => Ok(removed?),
        }
    }

    async fn remove(&self, key: &str) -> Result<(), ObjectError> {
        self.store.delete(key).await.map_err(|error| match error.kind() {
            kind @ ErrorKind::Refused => ObjectError::new(kind, format!("{error}; allow deletes below {LOCKS}/")),
            _ => error,
        })
    }
}

/// Fails if a lock would stop a prune. Writes nothing.
pub(crate) async fn require_unlocked(store: &dyn ObjectStore, lifetime: Duration) -> Result<(), BackupError> {
    let (notes, locks) = notes_and_locks(store).await?;
    locks.iter().try_for_each(|lock| lock.require_expired(&notes, now(), lifetime))
}

async fn notes_and_locks(store: &dyn ObjectStore) -> Result<(Vec<LockKey>, Vec<LockKey>), BackupError> {
    Ok(list(store, LOCKS, LockKey::parse).await?.into_keys().partition(|name| name.word == SEEN))
}

/// The parsed key of a lock, or of a `seen` note, which records when a future-dated lock with the same random digits
/// was first seen.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LockKey {
    key: String,
    word: String,
    time: u64,
    digits: String,
}

impl LockKey {
    fn parse(name: &str) -> Option<Self> {
        let [word @ ("create" | "prune" | SEEN), time, digits] = name.split('-').collect::<Vec<_>>()[..] else {
            return None;
        };
        let key = format!("{LOCKS}/{name}");
        let time = time.parse().ok()?;
        let is_own = digits.len() == 16 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_own.then(|| Self { key, word: word.to_owned(), time, digits: digits.to_owned() })
    }

    /// The time from which the lock's age is measured. A future-dated lock ages from when it was first seen, because a
    /// live command would soon renew it under another key.
    fn aging_since(&self, notes: &[Self], now: u64) -> Option<u64> {
        if self.time <= now + RENEWED_EVERY.as_secs() {
            return Some(self.time);
        }
        notes.iter().find(|note| note.digits == self.digits && note.time <= now).map(|note| note.time)
    }

    fn require_expired(&self, notes: &[Self], now: u64, lifetime: Duration) -> Result<(), BackupError> {
        let seconds = self.aging_since(notes, now).map_or(0, |time| now.saturating_sub(time));
        if seconds < lifetime.as_secs() { Err(BackupError::Locked { key: self.key.clone(), seconds }) } else { Ok(()) }
    }
}

async fn put(store: &dyn ObjectStore, purpose: LockPurpose) -> Result<String, BackupError> {
    let purpose = if purpose == LockPurpose::Prune { "prune" } else { "create" };
    let key = format!("{LOCKS}/{purpose}-{}-{:016x}", now(), rand::random::<u64>());
    store.put(&key, Bytes::from_static(b"\n")).await?;
    Ok(key)
}

async fn require(store: &dyn ObjectStore, key: &str) -> Result<(), BackupError> {
    read(store, key, 0..1).await?.map(drop).ok_or(BackupError::LockLost)
}

const LOCKS: &str = "locks";

const SEEN: &str = "seen";

const RENEWED_EVERY: Duration = Duration::from_secs(60);

pub(crate) const LIFETIME: Duration = Duration::from_secs(10 * 60);
