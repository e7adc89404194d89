//! What a node writes to its bucket at rest, and after failed requests.

use core::ops::Range;
use core::time::Duration;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use blockraft_node::{BucketOpener, BucketOperation, TieringPolicy};
use blockraft_objects::{MemoryObjectStore, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;

use super::buckets::{blocks, builder, checkpoint, put};
use super::stored_cluster::{stop, until};

/// Fails the first two puts of chunks.
#[derive(Clone, Debug, Default)]
struct Watched {
    objects: MemoryObjectStore,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Debug, Default)]
struct Seen {
    chunks: Vec<String>,
    /// The node's periodic looks for a takeover since the last put or delete.
    quiet_looks: usize,
}

#[async_trait]
impl BucketOpener for Watched {
    async fn open(&self, _address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
impl ObjectStore for Watched {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.seen.lock().unwrap().quiet_looks = 0;
        if key.contains("/catalogs/") {
            let mut seen = self.seen.lock().unwrap();
            seen.chunks.push(key.to_owned());
            if seen.chunks.len() <= 2 {
                return Err(ObjectError::outage("down"));
            }
        }
        self.objects.put(key, bytes).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.seen.lock().unwrap().quiet_looks += usize::from(key.contains("/probes/"));
        self.objects.get(key, range).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        self.objects.list(prefix)
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.seen.lock().unwrap().quiet_looks = 0;
        self.objects.delete(key).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_checkpoint_outlasts_failed_puts_and_a_cluster_at_rest_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let bucket = Watched::default();
    let server = builder(dir.path()).bucket_opener(Arc::new(bucket.clone())).create_if_missing().start().await.unwrap();
    let mut policy = TieringPolicy::default();
    (policy.beat, policy.pack_delay) = (Duration::from_millis(1), Duration::ZERO);
    policy.point_interval = Duration::ZERO;
    policy.checkpoint_interval = Duration::ZERO;
    server.node().set_cold_policy(policy);
    put(&server, blocks(0..1)).await;
    server.node().bucket(BucketOperation::Attach("memory:".to_owned())).await.unwrap();
    checkpoint(&server).await;
    // A checkpoint that began anew would have another id.
    let chunks = || bucket.seen.lock().unwrap().chunks.clone();
    assert_eq!(chunks()[0], chunks()[2]);

    // Without intervals, any round could store a point, and many rounds pass between two looks.
    until(|| bucket.seen.lock().unwrap().quiet_looks >= 4).await;
    let at_rest = chunks().len();
    put(&server, blocks(1..2)).await;
    until(|| at_rest < chunks().len()).await;
    stop([server]).await;
}
