//! Retries the object store requests of a long-running job until an outage has passed.

use std::collections::HashSet;
use std::fmt;
use std::hash::BuildHasher;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use blockraft_objects::{ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

/// A retry policy: how long each request is retried during an [outage](ObjectError::is_outage). The default is no
/// retries.
#[derive(Clone)]
pub struct OutageRetry {
    limit: Duration,
    report: Arc<OutageCallback>,
    reported_at: Arc<Mutex<Option<Instant>>>,
}

type OutageCallback = dyn Fn(&ObjectError, Duration) + Send + Sync;

impl OutageRetry {
    /// Retries each request for up to `limit` after its first failure. `report` is called with the error and the
    /// remaining time, at most twice a minute.
    pub fn new(limit: Duration, report: impl Fn(&ObjectError, Duration) + Send + Sync + 'static) -> Self {
        Self { limit, report: Arc::new(report), reported_at: Arc::default() }
    }

    /// Wraps `store`, so that its requests are retried during an outage. A listing uses 16 bytes of memory per object,
    /// to skip duplicates after a retry.
    #[must_use]
    pub fn around(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        if self.limit.is_zero() { store } else { Arc::new(RetryingStore { store, outage_retry: self.clone() }) }
    }

    /// Sleeps before the next attempt, or returns `error` if it isn't an outage or the time limit has passed. `since`
    /// stores the time of the request's first failure.
    pub(crate) async fn wait(&self, error: ObjectError, since: &mut Option<Instant>) -> Result<(), ObjectError> {
        if !error.is_outage() || self.limit.is_zero() {
            return Err(error);
        }
        let waited = since.get_or_insert_with(Instant::now).elapsed();
        let left = self.limit.saturating_sub(waited);
        if left.is_zero() {
            return Err(ObjectError::new(error.kind(), format!("{error}; gave up after {} s", waited.as_secs())));
        }
        self.tell(&error, left);
        sleep((waited / 4).clamp(PAUSE_MIN, PAUSE_MAX).min(left)).await;
        Ok(())
    }

    fn tell(&self, error: &ObjectError, left: Duration) {
        let mut reported_at = self.reported_at.lock().unwrap_or_else(PoisonError::into_inner);
        if reported_at.is_none_or(|at| at.elapsed() >= REPORTED_EVERY) {
            *reported_at = Some(Instant::now());
            (self.report)(error, left);
        }
    }

    async fn repeat<T, F: Future<Output = Result<T, ObjectError>>>(&self, request: impl Fn() -> F) -> F::Output {
        let mut since = None;
        loop {
            match request().await {
                Ok(done) => return Ok(done),
                Err(error) => self.wait(error, &mut since).await?,
            }
        }
    }
}

impl Default for OutageRetry {
    fn default() -> Self {
        Self::new(Duration::ZERO, |_, _| ())
    }
}

impl fmt::Debug for OutageRetry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OutageRetry").field("limit", &self.limit).finish_non_exhaustive()
    }
}

#[derive(Clone, Debug)]
struct RetryingStore {
    store: Arc<dyn ObjectStore>,
    outage_retry: OutageRetry,
}

#[async_trait]
impl ObjectStore for RetryingStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.outage_retry.repeat(|| self.store.put(key, bytes.clone())).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.get_watched(key, range, &|_| ()).await
    }

    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        self.outage_retry.repeat(|| self.store.get_watched(key, range.clone(), progress)).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let of = self.clone();
        let rest = self.store.list(prefix);
        let prefix = prefix.to_owned();
        stream::try_unfold(RetryingListing { of, prefix, rest, shown: HashSet::new() }, RetryingListing::next).boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.outage_retry.repeat(|| self.store.delete(key)).await
    }

    async fn remove_unfinished(&self, prefix: &str) -> Result<(), ObjectError> {
        self.store.remove_unfinished(prefix).await
    }

    async fn remove_unfinished_of(&self, prefix: &str, is_own: for<'k> fn(&'k str) -> bool) -> Result<(), ObjectError> {
        self.store.remove_unfinished_of(prefix, is_own).await
    }
}

/// A listing that restarts after an outage, and skips the objects that it has already returned. It can't resume at a
/// key, because `ObjectStore` promises no listing order.
struct RetryingListing {
    of: RetryingStore,
    prefix: String,
    rest: BoxStream<'static, Result<ObjectInfo, ObjectError>>,
    shown: HashSet<[u64; 2]>,
}

impl RetryingListing {
    async fn next(mut self) -> Result<Option<(ObjectInfo, Self)>, ObjectError> {
        let mut since = None;
        loop {
            match self.rest.try_next().await {
                Ok(None) => return Ok(None),
                Ok(Some(object)) => {
                    let digest = [0_u8, 1].map(|half| self.shown.hasher().hash_one((half, &object.key)));
                    if self.shown.insert(digest) {
                        return Ok(Some((object, self)));
                    }
                }
                Err(error) => {
                    self.of.outage_retry.wait(error, &mut since).await?;
                    self.rest = self.of.store.list(&self.prefix);
                }
            }
        }
    }
}

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(15);
const REPORTED_EVERY: Duration = Duration::from_secs(30);
