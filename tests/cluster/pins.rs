//! Gradual pins and references: they survive leaders, and come by snapshots.

use core::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{
    Command, DagLinks, DagNodeId, Label, Notes, PinId, PinMode, PinRoot, ReferenceChange, ReferenceTarget,
};
use blockraft_driver::config::CompactionPolicy;
use blockraft_node::{
    Consistency, Node, NodeConfig, Outcome, PinError, PinOptions, PinProgress, UnpinOptions, WriteError,
};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::NodeId;

fn block(number: u32) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())
}

fn leaf(number: u32) -> DagNodeId {
    DagNodeId { multihash: *block(number).multihash(), codec: Codec::RAW }
}

/// Puts a root and leaves with the numbers from 1 to `leaves`, and records the links of the root.
async fn put_star(node: &Node, leaves: u32) -> DagNodeId {
    for written in node.put_many((0..=leaves).map(block).collect()).await {
        written.expect("put");
    }
    let root = DagNodeId { codec: Codec::DAG_CBOR, ..leaf(0) };
    node.link(root, DagLinks::new((1..=leaves).map(leaf)).expect("few")).await.expect("linked");
    root
}

async fn open(node: &Node, root: DagNodeId) -> Result<PinId, WriteError> {
    let name = Label::new("kept").expect("short");
    node.pin_set().pin_request(PinRoot::any(root), name, Notes::default()).await.map(|opened| opened.pin)
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_goes_on_at_another_node_when_the_leader_dies_in_its_middle() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let root = put_star(cluster.node(leader), 4_000).await;
    let pin = open(cluster.node(leader), root).await.expect("opened");
    for _ in 0..2 {
        let progress = cluster.node(leader).advance_pin(pin, Duration::ZERO).await.expect("a step");
        assert!(matches!(progress, PinProgress::GoesOn { .. }), "{progress:?}");
    }
    let other = cluster.follower().await;
    cluster.crash(leader).await;
    let done = cluster.node(other).advance_pin(pin, TEST_TIMEOUT).await.expect("all blocks are there");
    assert!(matches!(done, PinProgress::Complete { .. }), "{done:?}");
    let found = cluster.node(other).gradual_pin(pin, Consistency::Linearizable).await.expect("read");
    assert_eq!(found.value.map(|pin| pin.blocks), Some(4_001));
    cluster.restart(leader).await;
    cluster.level().await;
    let found = cluster.node(leader).gradual_pin(pin, Consistency::Local).await.expect("read");
    assert_eq!(found.value.map(|pin| pin.blocks), Some(4_001));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_removal_at_a_follower_takes_a_stored_immediate_pin_and_a_gradual_pin() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.node(cluster.leader().await);
    let follower = cluster.node(cluster.follower().await);
    let root = put_star(leader, 3).await;
    let cid = Cid::v1(root.codec, root.multihash);
    leader.submit(None, Command::Pin { root, mode: PinMode::Recursive }.into()).await.expect("applied");
    leader.pin_set().add(&cid, &PinOptions::default()).await.expect("pinned");
    assert_eq!(follower.pin_set().of(&cid).await.expect("read").len(), 2);
    follower.pin_set().remove(&cid, &UnpinOptions::default()).await.expect("removed");
    assert_eq!(leader.pin_set().of(&cid).await.expect("read"), []);
    assert_eq!(leader.delete(leaf(1).multihash).await.expect("answered").outcome, Outcome::Deleted);
    cluster.stop().await;
}

/// Logs of a few entries, and chunks of a few rows.
fn forgetful(config: &mut NodeConfig) {
    calm(config);
    config.driver.replica.compaction =
        CompactionPolicy { entries_max: 20, entries_kept: 10, ..CompactionPolicy::default() };
    let mut exchange = blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(10);
    exchange.chunk_rows_max = 100;
    config.exchange = Some(exchange);
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_that_catches_up_by_a_snapshot_keeps_what_pins_hold_and_the_references() {
    let mut cluster = Cluster::start_tuned(3, forgetful).await;
    let late = cluster.follower().await;
    cluster.crash(late).await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    let root = put_star(node, 500).await;
    let pin = open(node, root).await.expect("opened");
    assert!(matches!(node.advance_pin(pin, TEST_TIMEOUT).await, Ok(PinProgress::Complete { .. })));
    let name = Label::new("latest").expect("short");
    let target = ReferenceTarget(Cid::v1(Codec::RAW, leaf(8).multihash));
    let change = ReferenceChange { name: name.clone(), expected: None, target: Some(target.clone()) };
    node.change_reference(change).await.expect("set");
    for number in 1_000..1_100 {
        node.put(block(number)).await.expect("put");
    }
    let applied = node.status().last_applied().index.0;
    eventually("the others compact what the member lacks", TEST_TIMEOUT, || {
        let anchor = |node: &Node| node.status().driver.core.anchor.index.0;
        cluster.running().all(|node| applied / 2 < anchor(node)).then_some(())
    })
    .await;

    cluster.restart(late).await;
    cluster.level().await;
    let imported = || (cluster.node(late).status().exchange.imported_names > 0).then_some(());
    eventually("the member tells that names came by a snapshot", TEST_TIMEOUT, imported).await;
    lead(&cluster, late).await;
    let node = cluster.node(late);
    let found = node.reference(name, Consistency::Local).await.expect("read").value;
    assert_eq!(found.map(|reference| reference.target), Some(target));
    let holders = node.holders(leaf(7).multihash, None, 10, Consistency::Local).await.expect("read").value;
    assert_eq!(holders.items, [(pin, Codec::RAW)]);
    // The leader's own catalog decides.
    assert_eq!(node.delete(leaf(7).multihash).await.expect("answered").outcome, Outcome::HeldByPin);
    node.release_pin(pin, TEST_TIMEOUT).await.expect("released");
    assert_eq!(node.delete(leaf(7).multihash).await.expect("answered").outcome, Outcome::Deleted);
    cluster.stop().await;
}

async fn lead(cluster: &Cluster, member: NodeId) {
    eventually("the member leads", TEST_TIMEOUT, || {
        let node = cluster.node(member);
        if !node.is_leader() {
            cluster.running().filter(|node| node.is_leader()).for_each(|node| node.transfer_leadership(member));
        }
        node.is_leader().then_some(())
    })
    .await;
    cluster.leader().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_links_of_wide_blocks_and_of_identity_cids_are_followed() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.leader().await);
    let link = |number| format!(r#"{{"/":"{}"}}"#, block(number).cid(Codec::RAW));
    let links: Vec<String> = (0..=10_000).map(link).collect();
    let wide = Block::hash(HashCode::Sha2_256, format!("[{}]", links.join(",")));
    let pins = node.pin_set();
    let options = PinOptions::default();
    let root = wide.cid(Codec::DAG_JSON);
    let length = u8::try_from(links[0].len()).expect("short");
    let inlined = Cid::from_bytes(&[&[1, 0xa9, 2, 0, length][..], links[0].as_bytes()].concat()).expect("a CID");
    for written in node.put_many_once(vec![wide, block(0)]).await {
        written.expect("put");
    }

    pins.add(&"bafkqaaa".parse().expect("a CID"), &options).await.expect("no blocks to keep");
    let lacking = pins.add(&root, &options).await;
    assert!(matches!(lacking, Err(PinError::Incomplete { .. })), "the links are recorded: {lacking:?}");
    pins.add(&inlined, &options).await.expect("pinned");
    cluster.stop().await;
}
