//! A bucket in memory, which single nodes may fail to reach.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, BlockStore, HashCode};
use blockraft_node::{BucketOpener, BucketOperation, BucketStatus, Consistency, Node, TieringPolicy};
use blockraft_objects::{ErrorKind, MemoryObjectStore, ObjectError, ObjectInfo, ObjectStore};
use blockraft_types::NodeId;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::settle::eventually;

/// The bucket of a test cluster. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct TestBucket {
    /// The objects, for access behind the back of the nodes.
    pub objects: MemoryObjectStore,
    faults: watch::Sender<BTreeMap<NodeId, Fault>>,
    policy: Arc<Mutex<TieringPolicy>>,
    locked: Arc<Mutex<Option<String>>>,
}

/// What a node meets instead of the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Every request is refused.
    ExpiredKey,
    /// No request gets a response.
    Silence,
    /// Packs are stored with a flipped bit.
    Garbling,
    /// Reads of packs get no response.
    SilentPacks,
    /// Another, empty bucket responds.
    OtherServer,
}

/// One node's way to the bucket.
#[derive(Clone, Debug)]
struct Access(TestBucket, NodeId);

impl TestBucket {
    /// Sets or ends the fault of some nodes.
    pub fn set(&self, nodes: impl IntoIterator<Item = NodeId>, fault: Option<Fault>) {
        self.faults.send_modify(|faults| {
            for node in nodes {
                faults.remove(&node);
                faults.extend(fault.map(|fault| (node, fault)));
            }
        });
    }

    /// Refuses to delete this object from now on, and to read it if it is a pack.
    pub fn lock(&self, key: String) {
        *self.locked.lock() = Some(key);
    }

    /// Changes the settings of the nodes, also for later starts.
    pub fn tune<'a>(&self, nodes: impl Iterator<Item = &'a Node>, change: impl FnOnce(&mut TieringPolicy)) {
        change(&mut self.policy.lock());
        nodes.for_each(|node| self.equip(node));
    }

    /// The keys below a subprefix of any cluster's prefix, with their bytes.
    ///
    /// # Panics
    /// Never: a store in memory responds at once.
    #[must_use]
    pub fn objects_in(&self, subprefix: &str) -> BTreeMap<String, Bytes> {
        let inside = self.objects.list("").try_filter(|info| core::future::ready(info.key.contains(subprefix)));
        let read = inside
            .and_then(|info| async move { Ok((info.key.clone(), self.objects.get(&info.key, 0..info.len).await?)) });
        // An object may go between the listing and the read.
        read.filter_map(|object| core::future::ready(object.ok()))
            .collect()
            .now_or_never()
            .expect("the store never waits")
    }

    /// Whether any pack holds the bytes of a [`block`].
    #[must_use]
    pub fn holds(&self, block: &Block) -> bool {
        let head = block.bytes().slice(..16);
        self.objects_in("/packs/").values().any(|pack| pack.windows(16).any(|window| *window == head))
    }

    pub(crate) fn equip(&self, node: &Node) {
        node.set_bucket_opener(Arc::new(Access(self.clone(), node.status().node())));
        node.set_cold_policy(*self.policy.lock());
    }
}

/// Packs of eight [blocks](block), space for 64, and no long waits.
pub fn brisk(policy: &mut TieringPolicy) {
    policy.local_bytes = Some(64 * BLOCK_BYTES);
    policy.beat = Duration::from_millis(10);
    policy.pack_delay = Duration::from_millis(100);
    policy.removal_delay = Duration::ZERO;
}

/// A block of [`BLOCK_BYTES`], too long for a log entry.
#[must_use]
pub fn block(number: u32) -> Block {
    let mut bytes = format!("block {number:09}.").into_bytes();
    bytes.resize(BLOCK_BYTES as usize, 0);
    Block::hash(HashCode::Blake3, bytes)
}

/// Attaches the bucket.
///
/// # Panics
/// If that fails.
pub async fn attach(node: &Node) {
    node.bucket(BucketOperation::Attach("s3://bucket/prefix".into())).await.expect("every member reaches the bucket");
}

/// Puts the blocks in order.
///
/// # Panics
/// If a put fails.
pub async fn put_all(node: &Node, numbers: impl IntoIterator<Item = u32>) {
    for number in numbers {
        node.put(block(number)).await.expect("the put succeeds");
    }
}

/// Reads the blocks in order.
///
/// # Panics
/// If a block isn't read.
pub async fn read_all(node: &Node, numbers: impl IntoIterator<Item = u32>) {
    for block in numbers.into_iter().map(block) {
        let read = node.get(*block.multihash(), Consistency::Linearizable).await;
        assert!(read.expect("the read succeeds").value == Some(block));
    }
}

/// Waits until the node's status of the bucket passes the test.
pub async fn until(node: &Node, what: &str, holds: impl Fn(&BucketStatus) -> bool) -> BucketStatus {
    eventually(what, TEST_TIMEOUT, || Some(node.bucket_status()).filter(&holds)).await
}

/// Waits until the store has no copy of the block.
pub async fn until_evicted(store: &dyn BlockStore, number: u32) {
    let name = *block(number).multihash();
    let what = format!("block {number} is evicted");
    eventually(&what, TEST_TIMEOUT, || store.has(name).now_or_never()?.ok().filter(|has| !has)).await;
}

impl Access {
    async fn store(&self) -> Result<MemoryObjectStore, ObjectError> {
        let mut faults = self.0.faults.subscribe();
        let responding = faults.wait_for(|faults| faults.get(&self.1) != Some(&Fault::Silence)).await;
        match responding.expect("the sender lives").get(&self.1) {
            Some(Fault::ExpiredKey) => Err(ObjectError::new(ErrorKind::Refused, "the key has expired")),
            Some(Fault::OtherServer) => Ok(MemoryObjectStore::new()),
            _ => Ok(self.0.objects.clone()),
        }
    }
}

#[async_trait]
impl BucketOpener for Access {
    async fn open(&self, _: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
impl ObjectStore for Access {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        let mut bytes = bytes.to_vec();
        if key.ends_with(".car") && self.0.faults.borrow().get(&self.1) == Some(&Fault::Garbling) {
            bytes.last_mut().into_iter().for_each(|last| *last ^= 1);
        }
        self.store().await?.put(key, bytes.into()).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        if key.ends_with(".car") && self.0.locked.lock().as_deref() == Some(key) {
            return Err(ObjectError::new(ErrorKind::Refused, "the object is archived"));
        }
        let gets_response =
            |faults: &BTreeMap<_, _>| !key.ends_with(".car") || faults.get(&self.1) != Some(&Fault::SilentPacks);
        drop(self.0.faults.subscribe().wait_for(gets_response).await);
        self.store().await?.get(key, range).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let access = self.clone();
        let prefix = prefix.to_owned();
        stream::once(async move { Ok(access.store().await?.list(&prefix)) }).try_flatten().boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        if self.0.locked.lock().as_deref() == Some(key) {
            return Err(ObjectError::new(ErrorKind::Refused, "the object is locked"));
        }
        self.store().await?.delete(key).await
    }
}

/// The length of a [`block`].
pub const BLOCK_BYTES: u64 = 8_000;

/// How long the background tasks may take on a busy machine.
const TEST_TIMEOUT: Duration = Duration::from_secs(60);
