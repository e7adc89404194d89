//! Garbage collection while pins are incomplete.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{DagCommand, DagLinks, DagNodeId, Label, Notes, Owner, OwnerUpdate, PinId, PinRoot};
use blockraft_node_core::keeper::{IncompletePinGcGuard, KeeperCatalog, PinKeeperError, PinKeeperReplica};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_objects::{ErrorKind, MemoryObjectStore, ObjectError, ObjectStore};
use blockraft_protocol::client::PinOptions;
use futures::future::{join, join_all};
use tokio::time::{self, timeout};

use crate::gc::sweep::GcPageError;
use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::dag::tests::{block, file, is_there, leaf, root};
use crate::pins::linking::LINK_READS_MAX;
use crate::pins::pin_set::PinSet;
use crate::pins::request_lifecycle::tests::{cid, node_with_block, pin_request};
use crate::read::read_error::ReadError;
use crate::read::reader::SCANS_MAX;
use crate::testing::settle::until;
use crate::testing::virtual_time;
use crate::{BucketOpener, BucketOperation, TieringPolicy};

async fn put_json(node: &Node, text: String) -> DagNodeId {
    let block = Block::hash(HashCode::Sha2_256, text);
    let multihash = *block.multihash();
    node.put(block).await.expect("put");
    DagNodeId { multihash, codec: Codec::DAG_JSON }
}

async fn put_parent(node: &Node, child: DagNodeId) -> DagNodeId {
    put_json(node, format!(r#"[{{"/":"{}"}}]"#, cid(child))).await
}

#[tokio::test(crate = "virtual_time")]
async fn garbage_goes_beside_uploads_and_failing_pin_requests_and_old_blocks_of_a_pin_stay() {
    let node = &node_with_block().await;
    let is_over = &AtomicBool::new(false);
    let pins = &node.pin_set();
    let (old_root, old_blocks) = file();
    node.collect(None, 1_000).await.expect("the first collection");
    for block in old_blocks {
        node.put(block).await.expect("put");
    }
    let old = pins.submit_pin_request(pin_request(old_root)).await.expect("placed");
    let upload = |client| async move {
        for number in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let import = node.open_import().await.expect("opened");
            let root = put_parent(node, put_json(node, format!("[{client},{number}]")).await).await;
            pins.add(&cid(root), &PinOptions::default()).await.expect("pinned");
            import.end().await.expect("ended");
        }
    };
    let collect = async {
        for seed in 1..6 {
            node.put(block(seed)).await.expect("put");
            let failing =
                pins.submit_pin_request(pin_request(put_parent(node, leaf(100 + seed)).await)).await.expect("placed");
            assert!(matches!(pins.fill(failing).await, Err(PinError::Incomplete { .. })));
            // An import that is older than the garbage spares it for a moment.
            let mut after = None;
            while node.shared.rows.visible(&leaf(seed).multihash).expect("readable").value.is_some() {
                after = node.sweep(after, 1_000).await.expect("no pause").value.0.next;
            }
        }
        is_over.store(true, Ordering::Relaxed);
    };
    timeout(Duration::from_secs(60), join(join_all((0..4).map(upload)), collect)).await.expect("in time");
    pins.fill(old).await.expect("no block was collected");
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_gc_deletes_the_blocks_of_a_pin_whose_release_was_interrupted() {
    let node = node_with_block().await;
    let (root, blocks) = file();
    for uses_sweep in [false, true] {
        for block in blocks.clone() {
            node.put(block).await.expect("put");
        }
        let pin = node.pin_set().submit_pin_request(pin_request(root)).await.expect("placed");
        node.pin_set().fill(pin).await.expect("complete");
        node.dag_command(DagCommand::ReleasePin { pin }).await.expect("removed");
        if uses_sweep {
            node.sweep(None, 1_000).await.expect("swept");
        } else {
            node.collect(None, 1_000).await.expect("collected");
        }
        assert_eq!(node.count(Consistency::Linearizable).await.expect("counted").value.blocks, 0);
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_busy_node_reports_no_failure_of_its_storage() {
    let node = node_with_block().await;
    let reader = &node.shared.reader;
    let permits = reader.scans.acquire_many(SCANS_MAX as u32).await.expect("open");
    let (followed, ()) = join(reader.follow_pins(), time::advance(2 * reader.limits.request_timeout)).await;
    assert!(matches!(followed, Err(ReadError::NotConfirmed { .. })), "{followed:?}");
    drop(permits);
    reader.follow_pins().await.expect("a place is free");
    node.shutdown().await;
}

/// Opens a pin whose root has 300 absent children, beside the garbage `leaf(1)`.
async fn large_pin(node: &Node, name: Label) -> PinId {
    large_pin_in(node, &node.pin_set(), name).await
}

async fn large_pin_in(node: &Node, pins: &PinSet, name: Label) -> PinId {
    let multihash = |number: u32| *Block::hash(HashCode::Blake3, number.to_string()).multihash();
    let children = (0..300).map(|number| DagNodeId { multihash: multihash(number), codec: Codec::DAG_JSON });
    node.put(block(1)).await.expect("put");
    node.link(root(), DagLinks::new(children).expect("few")).await.expect("linked");
    pins.pin_request(PinRoot::for_cid(&cid(root())), name, Notes::default()).await.expect("opened").pin
}

#[tokio::test(crate = "virtual_time")]
async fn the_advice_for_a_pause_selects_only_the_unnamed_pin_of_its_owner() {
    let node = node_with_block().await;
    let alice = "alice".parse::<Owner>().expect("a name");
    node.set_owner(None, alice.clone(), OwnerUpdate::default()).await.expect("set");
    large_pin_in(&node, &node.pin_set().of_owner(alice), Label::default()).await;
    assert!(matches!(node.collect(None, 100).await, Err(GcPageError::Pinning)));
    let advice = node.gc_pause().await.expect("paused");
    assert!(advice.ends_with(&format!("blockraft pin rm --owner alice --nameless {}", cid(root()))), "{advice}");
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_large_pin_pauses_gc_by_name_until_it_lacks_only_absent_blocks() {
    let node = node_with_block().await;
    let pin = large_pin(&node, Label::new("site").expect("short")).await;
    assert!(matches!(node.collect(None, 100).await, Err(GcPageError::Pinning)));
    let advice = node.gc_pause().await.expect("paused");
    assert!(advice.ends_with(&format!("pin {pin}: blockraft pin rm --name site {}", cid(root()))), "{advice}");
    assert!(matches!(node.pin_set().fill(pin).await, Err(PinError::Incomplete { .. })));
    node.collect(None, 100).await.expect("no pause");
    assert!(!is_there(&node, leaf(1)).await && node.gc_pause().await.is_none());
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_small_change_of_the_mfs_stops_no_gc() {
    let node = node_with_block().await;
    large_pin(&node, Label::mfs_pin()).await;
    node.collect(None, 100).await.expect("no pause");
    node.shutdown().await;
}

/// A replica at a time in seconds, whose blocks can't be read.
struct At(KeeperCatalog, u64);

#[async_trait]
impl PinKeeperReplica for At {
    fn rows(&self) -> &KeeperCatalog {
        &self.0
    }

    fn now(&self) -> Duration {
        Duration::from_secs(self.1)
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    async fn read_links(&self, _: DagNodeId) -> Result<DagLinks, PinKeeperError> {
        Err(PinKeeperError::new("down"))
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_pause_ends_after_a_standstill_and_returns_with_progress() {
    let node = node_with_block().await;
    let guard = IncompletePinGcGuard::default();
    let pin = node.pin_set().submit_pin_request(pin_request(root())).await.expect("placed");
    let pause = async |seconds| {
        let replica = At(node.shared.reader.rows.clone(), seconds);
        let mut garbage = [leaf(1).multihash].into();
        guard.spare(&replica, &mut garbage).await.expect("readable").map(|pause| pause.pin)
    };
    assert_eq!([pause(0).await, pause(119).await, pause(120).await], [Some(pin), Some(pin), None]);
    node.dag_command(DagCommand::AdvancePin { pin }).await.expect("advanced");
    assert_eq!([pause(200).await, pause(320).await], [Some(pin), None]);
    node.shutdown().await;
}

#[derive(Debug, Default)]
struct Server {
    objects: MemoryObjectStore,
    is_down: AtomicBool,
}

#[async_trait]
impl BucketOpener for Server {
    async fn open(&self, _: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        match self.is_down.load(Ordering::Relaxed) {
            true => Err(ObjectError::new(ErrorKind::Refused, "down")),
            false => Ok(Arc::new(self.objects.clone())),
        }
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_that_stands_still_counts_while_the_bucket_fails() {
    let (node, server, mut policy) = (node_with_block().await, Arc::<Server>::default(), TieringPolicy::default());
    policy.beat = Duration::from_millis(1);
    node.set_cold_policy(policy);
    node.set_bucket_opener(server.clone());
    node.bucket(BucketOperation::Attach("s3://bucket/prefix".into())).await.expect("attached");
    let no_reads = node.shared.link_reads.acquire_many(LINK_READS_MAX as u32).await.expect("open");
    let pin = node.pin_set().submit_pin_request(pin_request(put_parent(&node, leaf(0)).await)).await.expect("placed");
    node.dag_command(DagCommand::AdvancePin { pin }).await.expect("advanced");
    let is_spared = async || node.shared.reader.unneeded([leaf(0).multihash].into()).await == Ok(Some([].into()));
    assert!(is_spared().await);
    time::advance(Duration::from_secs(120)).await;
    assert!(!is_spared().await);

    server.is_down.store(true, Ordering::Relaxed);
    node.set_bucket_opener(server);
    until(is_spared).await;
    drop(no_reads);
    node.shutdown().await;
}
