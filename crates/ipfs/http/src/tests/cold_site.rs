//! A server whose node keeps its blocks in a bucket in memory.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{BlockStore, MemoryStore};
use blockraft_node::{BucketOpener, BucketOperation, BucketStatus, Node, TieringPolicy};
use blockraft_objects::{FaultyObjectStore, MemoryObjectStore, ObjectError, ObjectStore};

use crate::HttpConfig;
use crate::caller::AddressScope;
use crate::tests::client::{TestResponse, ask};
use crate::tests::settle::{WATCHDOG, settle};
use crate::tests::site::{Site, node_with};

pub(crate) struct ColdSite {
    pub(crate) site: Site,
    pub(crate) objects: FaultyObjectStore,
    pub(crate) blocks: Arc<MemoryStore>,
}

#[derive(Debug)]
struct Opener(FaultyObjectStore);

#[async_trait]
impl BucketOpener for Opener {
    async fn open(&self, _address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::new(self.0.clone()))
    }
}

impl ColdSite {
    /// A single node, whose bucket isn't attached yet.
    pub(crate) async fn new() -> Self {
        Self::with(HttpConfig::new("1.2.3")).await
    }

    pub(crate) async fn with(config: HttpConfig) -> Self {
        let blocks = Arc::new(MemoryStore::new());
        let objects = FaultyObjectStore::new(Arc::new(MemoryObjectStore::new()));
        let node = node_with(1, Arc::clone(&blocks)).await;
        node.set_bucket_opener(Arc::new(Opener(objects.clone())));
        node.set_cold_policy(policy(None));
        Self { site: Site::serve(node, AddressScope::Loopback, config).await, objects, blocks }
    }

    pub(crate) fn node(&self) -> &Node {
        &self.site.access.node
    }

    /// Attaches the bucket, and waits until all blocks are packed.
    pub(crate) async fn attach(&self) {
        self.node().bucket(BucketOperation::Attach(ADDRESS.to_owned())).await.unwrap();
        self.await_status(|status| status.backlog_blocks == 0).await;
    }

    /// Attaches the bucket, and waits until no block has a local copy.
    pub(crate) async fn evict_all(&self) {
        self.attach().await;
        self.node().set_cold_policy(policy(Some(LOCAL_BYTES)));
        // An empty store proves nothing: small blocks get there late.
        self.await_status(|status| status.cold_bytes <= status.traffic.evicted_bytes).await;
        self.await_status(|status| status.local_bytes == Some(0)).await;
        assert!(self.blocks.list(None, 1).await.unwrap().entries.is_empty());
    }

    /// Fails all further requests to the bucket.
    pub(crate) fn cut(&self) {
        self.objects.cut_at(0, false);
    }

    pub(crate) fn repair(&self) {
        self.objects.cut_at(u64::MAX, false);
    }

    pub(crate) async fn rpc(&self, command: &str) -> TestResponse {
        ask(self.site.api, "POST", &format!("/api/v0/{command}"), &[]).await
    }

    pub(crate) async fn await_status(&self, holds: impl Fn(&BucketStatus) -> bool) {
        until(async || holds(&self.node().bucket_status())).await;
    }
}

pub(crate) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    settle("the condition holds", WATCHDOG, async || holds().await.then_some(())).await;
}

/// The first scrape that contains `text`.
pub(crate) async fn metrics_with(site: &Site, text: &str) -> String {
    let scrape = async || Some(site.ask_api("/metrics", &[]).await.text().to_owned());
    settle(text, WATCHDOG, async || scrape().await.filter(|page| page.contains(text))).await
}

pub(crate) fn policy(local_bytes: Option<u64>) -> TieringPolicy {
    let mut policy = TieringPolicy::default();
    (policy.local_bytes, policy.beat, policy.pack_delay) = (local_bytes, BEAT, BEAT);
    policy
}

pub(crate) const ADDRESS: &str = "s3://secret-bucket/prefix";

/// The words of a failure of [`FaultyObjectStore`].
pub(crate) const CAUSE: &str = "was cut off";

/// Too little for any block.
pub(crate) const LOCAL_BYTES: u64 = 64;

const BEAT: Duration = Duration::from_millis(2);
