//! Runs bucket requests on dedicated threads, because signing a request hashes a whole pack on the calling task.

use core::ops::Range;
use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::side_threads::BackgroundRuntime;

/// The threads for bucket requests, which start on first use.
#[derive(Clone, Debug, Default)]
pub(super) struct BucketThreads {
    state: Arc<Mutex<BucketThreadsState>>,
    was_refused: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
enum BucketThreadsState {
    #[default]
    Unused,
    Running(BackgroundRuntime),
    Stopped,
}

/// An object store whose requests run on the bucket threads.
#[derive(Debug)]
pub(super) struct ThreadedObjectStore {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) threads: BucketThreads,
}

impl BucketThreads {
    /// Runs `work` on the bucket threads. Dropping the future cancels the work.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, ObjectError>> + Send + 'static,
    ) -> Result<T, ObjectError> {
        let failed = |message: String| ObjectError::new(ErrorKind::Unavailable, message);
        let mut task = JoinSet::new();
        {
            let mut state = self.state.lock();
            if matches!(*state, BucketThreadsState::Unused) {
                let threads = BackgroundRuntime::start("bucket", WORKERS);
                *state =
                    BucketThreadsState::Running(threads.map_err(|error| failed(format!("starting threads: {error}")))?);
            }
            if let BucketThreadsState::Running(threads) = &*state {
                task.spawn_on(work, threads.handle());
            }
        }
        match task.join_next().await {
            Some(Ok(done)) => done.inspect_err(|error| self.note(error)),
            Some(Err(error)) if error.is_panic() => Err(failed(format!("a request to the bucket failed: {error}"))),
            Some(Err(_)) | None => Err(failed("the server is stopping".to_owned())),
        }
    }

    /// Returns whether the bucket has refused a request since the last call, and resets the flag.
    pub(super) fn take_refusal(&self) -> bool {
        self.was_refused.swap(false, Ordering::Relaxed)
    }

    fn note(&self, error: &ObjectError) {
        self.was_refused.fetch_or(error.kind() == ErrorKind::Refused, Ordering::Relaxed);
    }

    /// Stops the threads permanently.
    pub(super) async fn stop(&self) {
        let state = core::mem::replace(&mut *self.state.lock(), BucketThreadsState::Stopped);
        if let BucketThreadsState::Running(threads) = state {
            threads.stop().await;
        }
    }
}

#[async_trait]
impl ObjectStore for ThreadedObjectStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        self.threads.run(async move { store.put(&key, bytes).await }).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        self.threads.run(async move { store.get(&key, range).await }).await
    }

    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        let (counter, mut count) = watch::channel(0);
        let add = move |bytes: usize| counter.send_modify(|count| *count += bytes);
        let read = self.threads.run(async move { store.get_watched(&key, range, &add).await });
        // Forward the read's progress to the caller's task. The loop ends when the finished read drops `counter`.
        let report = async {
            let mut reported = 0;
            while count.changed().await.is_ok() {
                let arrived = *count.borrow_and_update();
                progress(arrived - core::mem::replace(&mut reported, arrived));
            }
        };
        futures::future::join(read, report).await.0
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let store = Arc::clone(&self.store);
        let prefix = prefix.to_owned();
        let threads = self.threads.clone();
        let pages = stream::once(async move { store.list(&prefix) }).flatten().ready_chunks(PAGE_OBJECTS_MAX).boxed();
        let pages = stream::try_unfold(pages, move |mut pages| {
            let threads = threads.clone();
            async move { threads.run(async move { Ok(pages.next().await.map(|page| (page, pages))) }).await }
        });
        let threads = self.threads.clone();
        pages.map_ok(stream::iter).try_flatten().inspect_err(move |error| threads.note(error)).boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        let store = Arc::clone(&self.store);
        let key = key.to_owned();
        self.threads.run(async move { store.delete(&key).await }).await
    }

    async fn remove_unfinished(&self, prefix: &str) -> Result<(), ObjectError> {
        let store = Arc::clone(&self.store);
        let prefix = prefix.to_owned();
        self.threads.run(async move { store.remove_unfinished(&prefix).await }).await
    }

    async fn remove_unfinished_of(&self, prefix: &str, is_own: for<'k> fn(&'k str) -> bool) -> Result<(), ObjectError> {
        let store = Arc::clone(&self.store);
        let prefix = prefix.to_owned();
        self.threads.run(async move { store.remove_unfinished_of(&prefix, is_own).await }).await
    }
}

/// The number of bucket threads: one can serve reads while the other signs a pack upload.
const WORKERS: usize = 2;

const PAGE_OBJECTS_MAX: usize = 1_000;

#[cfg(test)]
mod tests;
