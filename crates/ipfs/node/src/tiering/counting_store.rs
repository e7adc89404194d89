//! An object store that counts its requests.

use core::ops::Range;
use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use blockraft_protocol::client::BucketTraffic;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;

#[derive(Clone, Debug)]
pub(super) struct RequestCountingStore {
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) traffic: Arc<Mutex<BucketTraffic>>,
    pub(super) has_failed: Arc<AtomicBool>,
}

impl RequestCountingStore {
    fn note(&self, error: &ObjectError) {
        if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::OutOfRange) {
            self.traffic.lock().failures += 1;
            self.has_failed.store(true, Ordering::Relaxed);
        }
    }
}

#[async_trait]
impl ObjectStore for RequestCountingStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let length = bytes.len() as u64;
        self.traffic.lock().puts += 1;
        self.store.put(key, bytes).await.inspect_err(|error| self.note(error))?;
        self.traffic.lock().written_bytes += length;
        Ok(())
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.get_watched(key, range, &|_| ()).await
    }

    /// Reads a range of an object, and counts the bytes as they arrive rather than at the end, because waiting clients
    /// treat them as progress.
    async fn get_watched(
        &self,
        key: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        self.traffic.lock().gets += 1;
        let counted = AtomicUsize::new(0);
        let count = |bytes: usize| {
            counted.fetch_add(bytes, Ordering::Relaxed);
            self.traffic.lock().read_bytes += bytes as u64;
            progress(bytes);
        };
        let bytes = self.store.get_watched(key, range, &count).await.inspect_err(|error| self.note(error))?;
        self.traffic.lock().read_bytes += bytes.len().saturating_sub(counted.load(Ordering::Relaxed)) as u64;
        Ok(bytes)
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        self.traffic.lock().lists += 1;
        let counted = self.clone();
        self.store.list(prefix).inspect_err(move |error| counted.note(error)).boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.traffic.lock().deletes += 1;
        self.store.delete(key).await.inspect_err(|error| self.note(error))
    }
}
