//! The node's connection to the cluster's bucket, and its settings.

use core::fmt::Debug;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::tiering::{BucketTier, PackRecord};
use blockraft_node_core::tiering::{BucketPrefix, TieringError, TieringPolicy, TieringState};
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use blockraft_protocol::client::BucketTraffic;
use blockraft_types::ClusterId;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout};

use crate::runtime;
use crate::tiering::counting_store::RequestCountingStore;

/// Turns the address of a bucket into an object store, with this node's credentials.
#[async_trait]
pub trait BucketOpener: Debug + Send + Sync + 'static {
    /// Opens the store. The node calls this method again after each failed request, so renewed keys take effect.
    ///
    /// The store's requests run on the node's runtime, and must not block it.
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError>;
}

#[derive(Debug)]
pub(crate) struct Bucket {
    cluster: ClusterId,
    opener: watch::Sender<Option<Arc<dyn BucketOpener>>>,
    pub(crate) policy: Mutex<TieringPolicy>,
    pub(crate) gauge: Arc<TieringState>,
    pub(crate) traffic: Arc<Mutex<BucketTraffic>>,
    /// Permits for the repairs that are started by failed cold reads.
    pub(crate) repairs: Arc<Semaphore>,
    /// When a bucket adoption last checked for running members of the old cluster. Locked while it waits for a
    /// response.
    pub(crate) called_at: tokio::sync::Mutex<Option<Instant>>,
    opened: Mutex<Option<OpenedBucket>>,
    /// Locked while the cluster's prefix in the bucket is being opened, so that concurrent callers share one attempt.
    opening: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct OpenedBucket {
    tier: u64,
    prefix: Result<BucketPrefix, TieringError>,
    at: Instant,
    has_failed: Arc<AtomicBool>,
}

impl Bucket {
    pub(crate) fn new(cluster: ClusterId) -> Self {
        Self {
            cluster,
            opener: watch::Sender::new(None),
            policy: Mutex::default(),
            gauge: Arc::default(),
            traffic: Arc::default(),
            repairs: Arc::new(Semaphore::new(REPAIRS_MAX)),
            called_at: tokio::sync::Mutex::default(),
            opened: Mutex::default(),
            opening: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn set_opener(&self, opener: Arc<dyn BucketOpener>) {
        self.opener.send_replace(Some(opener));
        *self.opened.lock() = None;
    }

    /// Waits briefly after the node's start, so that the application has time to set the `BucketOpener`.
    pub(crate) async fn await_opener(&self) {
        drop(timeout(OPENER_TIMEOUT, runtime::ordered(self.opener.subscribe().wait_for(Option::is_some))).await);
    }

    /// Returns the handle of the cluster's prefix in the bucket. The handle is cached, and the bucket is reopened after
    /// a failure.
    pub(crate) async fn prefix(&self, tier: &BucketTier) -> Result<BucketPrefix, TieringError> {
        if let Some(known) = self.known(tier.id) {
            return known;
        }
        let _guard = self.opening.lock().await;
        if let Some(known) = self.known(tier.id) {
            return known;
        }
        let has_failed = Arc::<AtomicBool>::default();
        let prefix = match self.unchecked(tier, Arc::clone(&has_failed)).await {
            Ok(prefix) => prefix.check_marker().await.map(|()| prefix),
            Err(error) => Err(error.into()),
        };
        *self.opened.lock() =
            Some(OpenedBucket { tier: tier.id, prefix: prefix.clone(), at: Instant::now(), has_failed });
        prefix
    }

    /// Writes the cluster's marker object to the prefix of `tier`. The `live` packs are used to check that the address
    /// leads to the right server.
    pub(crate) async fn mark_prefix(
        &self,
        tier: &BucketTier,
        live: &[PackRecord],
    ) -> Result<BucketPrefix, TieringError> {
        let prefix = self.unchecked(tier, Arc::default()).await?;
        prefix.repair_marker(live).await.map(|()| prefix)
    }

    pub(crate) fn prefix_name(&self, tier: &BucketTier) -> String {
        BucketPrefix::name_of(self.cluster, tier)
    }

    pub(crate) async fn unchecked(
        &self,
        tier: &BucketTier,
        has_failed: Arc<AtomicBool>,
    ) -> Result<BucketPrefix, ObjectError> {
        Ok(BucketPrefix::new(
            self.store(tier.address.as_str(), has_failed).await?,
            self.prefix_name(tier),
            tier.holder(),
        ))
    }

    /// The error of the latest attempt to open the bucket, if it failed.
    pub(crate) fn failure(&self) -> Option<TieringError> {
        self.opened.lock().as_ref()?.prefix.clone().err()
    }

    /// See [`TieringState::is_nearly_full`].
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.gauge.is_nearly_full(&self.policy.lock())
    }

    fn known(&self, tier: u64) -> Option<Result<BucketPrefix, TieringError>> {
        let (pause, opened) = (self.policy.lock().beat * REOPEN_BEATS, self.opened.lock());
        let OpenedBucket { prefix, at, has_failed, .. } = opened.as_ref().filter(|opened| opened.tier == tier)?;
        let works = prefix.is_ok() && !has_failed.load(Ordering::Relaxed);
        (works || at.elapsed() < pause).then(|| prefix.clone())
    }

    async fn store(&self, address: &str, has_failed: Arc<AtomicBool>) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        let unable =
            || ObjectError::new(ErrorKind::Refused, "this node has no bucket opener: call `set_bucket_opener`");
        let opener = self.opener.borrow().clone().ok_or_else(unable)?;
        Ok(Arc::new(RequestCountingStore {
            store: opener.open(address).await?,
            traffic: Arc::clone(&self.traffic),
            has_failed,
        }))
    }
}

/// The minimum time between two attempts to open the bucket, in beats (`TieringPolicy::beat`).
const REOPEN_BEATS: u32 = 5;

/// The maximum number of concurrent repairs started by failed reads from the bucket. It is a quarter of the data
/// plane's default number of repair slots.
const REPAIRS_MAX: usize = 64;

const OPENER_TIMEOUT: Duration = Duration::from_secs(5);
