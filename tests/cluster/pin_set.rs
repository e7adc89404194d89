//! Uploads, pins and references across the death of a node, and pins that an earlier release has stored.

use core::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::sessions::SESSIONS_MAX;
use blockraft_catalog::{
    DagCommand, DagNodeId, DagOutcome, Label, Notes, PinMode, PinRoot, ReferenceChange, ReferenceTarget,
};
use blockraft_files::PinningImport;
use blockraft_node::{Node, Outcome, PinError, PinExtent, PinOptions, PinOutcome, Pinning, UnpinOptions};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, until, virtual_time};
use blockraft_types::session::PENDING_COMMANDS_MAX;
use blockraft_types::{NodeId, RequestSequencer};
use futures::FutureExt;
use futures::future::join_all;
use tokio::time::timeout;

/// Puts a dag-pb block without links, and returns its two CIDs.
async fn put(node: &Node, seed: u8) -> [Cid; 2] {
    let block = Block::hash(HashCode::Sha2_256, vec![0x0a, 1, seed]);
    node.put_many_once(vec![block.clone()]).await.remove(0).expect("put");
    [Cid::v0(*block.multihash()).expect("sha2-256"), block.cid(Codec::DAG_PB)]
}

/// The leader applies the first command of `call`, and dies before the node `at` has the response.
async fn with_lost_response<T>(cluster: &mut Cluster, at: NodeId, call: impl Future<Output = T>) -> T {
    eventually("another node leads", TEST_TIMEOUT, || {
        cluster.node(at).transfer_leadership(NodeId(at.0 % 3 + 1));
        cluster.node(at).current_leader().filter(|leader| *leader != at)
    })
    .await;
    let leader = cluster.leader().await;
    cluster.level().await;
    let third = cluster.ids().find(|id| ![leader, at].contains(id)).expect("there are three");
    // Reads continue, and the commit waits for the two followers' disks.
    let stalls = [at, third].map(|id| cluster.member(id).stall_log(Duration::from_millis(100)));
    let before = cluster.node(leader).status().last_applied();
    let kill = async {
        let status = || cluster.node(leader).status();
        eventually("the proposal", TEST_TIMEOUT, || (before.index < status().driver.last().index).then_some(())).await;
        cluster.network().cut(leader, at);
        join_all(stalls).await;
        eventually("the commit", TEST_TIMEOUT, || (before < status().last_applied()).then_some(())).await;
        cluster.crash(leader).await;
    };
    let (response, ()) = tokio::join!(call, kill);
    cluster.network().heal(leader, at);
    cluster.restart(leader).await;
    response
}

async fn until_no_import_is_open(node: &Node) {
    until(async || node.imports().await.is_ok_and(|open| open.value.is_empty())).await;
}

#[tokio::test(crate = "virtual_time")]
async fn each_step_of_an_upload_takes_effect_once_when_its_response_dies_with_the_leader() {
    let mut cluster = Cluster::start_tuned(3, calm).await;
    let at = cluster.follower().await;
    let node = cluster.node(at).clone();
    let ([root, _], pins) = (put(&node, 1).await, node.pin_set());
    PinningImport::begin(node.pin_set()).await.expect("the sessions are opened").end().await;

    let import = with_lost_response(&mut cluster, at, node.open_import()).await.expect("opened");
    assert_eq!(node.imports().await.expect("read").value.iter().map(|open| open.id).collect::<Vec<_>>(), [import.id()]);
    let block = Block::hash(HashCode::Sha2_256, "once");
    let mut written = with_lost_response(&mut cluster, at, node.put_many_once(vec![block.clone()])).await;
    assert_eq!(written.remove(0).expect("put").outcome, Outcome::Created);
    let pinned = with_lost_response(&mut cluster, at, pins.add(&root, &PinOptions::default())).await;
    assert_eq!(pinned.expect("pinned").value, PinOutcome::Pinned);
    let change = ReferenceChange {
        name: Label::new("site").expect("short"),
        expected: None,
        target: Some(ReferenceTarget(root.clone())),
    };
    with_lost_response(&mut cluster, at, node.change_reference(change)).await.expect("the first execution counts");
    with_lost_response(&mut cluster, at, import.end()).await.expect("the import was open");
    let removed = with_lost_response(&mut cluster, at, pins.remove(&root, &UnpinOptions::default())).await;
    assert_eq!(removed.expect("removed").value, Some(PinExtent::Recursive));
    let deleted = with_lost_response(&mut cluster, at, node.delete_once(*block.multihash())).await;
    assert_eq!(deleted.expect("deleted").outcome, Outcome::Deleted);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn late_attempts_at_another_node_neither_bring_a_pin_back_nor_take_a_new_one() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.leader().await);
    let late = cluster.node(cluster.follower().await).pin_set();
    let ([cid, _], pins) = (put(node, 1).await, node.pin_set());
    let root = PinRoot::of(&cid).expect("stored");
    let pin = PinOptions::default();
    let unpin = UnpinOptions::default();
    let mut sequencer = RequestSequencer::new(node.open_session().await.expect("opened"));
    let [first, second] = [(); 2].map(|()| sequencer.begin(1).map(|sequence| sequencer.request_id(sequence)));
    assert!(matches!(pins.add_in(first, root, &pin).await, Ok(Pinning::Done(_))));
    pins.remove_in(second, root, &unpin).await.expect("removed");

    late.add_in(first, root, &pin).await.expect("answered");
    assert_eq!(pins.of(&cid).await.expect("read"), []);
    pins.add(&cid, &pin).await.expect("pinned anew");
    assert_eq!(late.remove_in(second, root, &unpin).await.expect("answered").value, Some(PinExtent::Recursive));
    assert_eq!(pins.of(&cid).await.expect("read").len(), 1);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_replaces_its_expired_sessions() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(NodeId(1));
    for seed in [1, 2] {
        let [root, _] = put(node, seed).await;
        assert_eq!(node.pin_set().add(&root, &PinOptions::default()).await.expect("pinned").value, PinOutcome::Pinned);
        assert!(join_all((0..SESSIONS_MAX).map(|_| node.open_session())).await.iter().all(Result::is_ok));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_that_nobody_polls_stalls_no_other_put() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(NodeId(1));
    put(node, 1).await;
    let block = |number: u64| Block::hash(HashCode::Sha2_256, number.to_le_bytes().to_vec());
    let mut frozen = Box::pin(node.put_many_once(vec![block(0)]));
    assert!(frozen.as_mut().now_or_never().is_none());
    let others = timeout(TEST_TIMEOUT, node.put_many_once((1..=PENDING_COMMANDS_MAX).map(block).collect())).await;
    assert!(others.expect("in time").iter().chain(&frozen.await).all(Result::is_ok));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_import_of_an_upload_ends_when_the_upload_is_dropped() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(NodeId(1));
    assert!(PinningImport::begin(node.pin_set()).now_or_never().is_none(), "dropped while the import is being opened");
    let keeping = PinningImport::begin(node.pin_set()).await.expect("opened");
    let open = node.imports().await.expect("read").value;
    assert_eq!(open.last().map(|import| (import.is_held_by_node, import.lease_seconds)), Some((true, 30)));
    drop(keeping);
    until_no_import_is_open(node).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_import_of_a_dead_node_expires() {
    let mut cluster = Cluster::start_tuned(3, |config| config.limits.import_lease = Duration::from_secs(2)).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let _keeping = PinningImport::begin(cluster.node(leader).pin_set()).await.expect("opened");
    cluster.crash(leader).await;
    until_no_import_is_open(cluster.node(follower)).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_stored_pin_without_a_cid_version_is_removed_under_either_and_a_new_pin_outlasts_it() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    let pins = node.pin_set();
    let [v0, v1] = put(node, 3).await;
    let root = DagNodeId::of(&v0).expect("no identity CID");
    let open = DagCommand::OpenPin { root, mode: PinMode::Recursive, name: Label::default(), notes: Notes::default() };
    let opened = node.submit(None, open.into()).await.expect("applied").dag;
    let Some(DagOutcome::PinOpened { pin: old }) = opened else { panic!("{opened:?}") };
    pins.fill(old).await.expect("complete");

    let added = pins.add(&v1, &PinOptions::default().exact_cid().exclusive()).await;
    assert_eq!(added.expect("pinned").value, PinOutcome::AlreadyPinned);
    let direct = pins.add(&v1, &PinOptions::new(PinExtent::Direct).exclusive()).await;
    assert!(matches!(direct, Err(PinError::PinnedRecursively)), "{direct:?}");
    let removed = pins.remove(&v0, &UnpinOptions::default().exact_cid()).await;
    assert_eq!(removed.expect("removed").value, Some(PinExtent::Recursive));
    assert_eq!(pins.of(&v1).await.expect("read").iter().map(|pin| pin.root.cid()).collect::<Vec<_>>(), [v1]);
    cluster.stop().await;
}
