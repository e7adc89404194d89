//! Gradual pins and references: they survive leaders, come by snapshots, and wait for the last member's upgrade.

#![expect(deprecated, reason = "these tests also cover the released ways to pin")]

use core::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{Label, Links, Notes, PinId, PinMode, ReferenceChange, Target, Vertex};
use blockraft_driver::config::CompactionPolicy;
use blockraft_node::{Consistency, Node, NodeConfig, Obstacle, Outcome, PinError, PinOptions, PinProgress, WriteError};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, PATIENCE, eventually, virtual_time};
use blockraft_types::NodeId;

fn block(number: u32) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())
}

fn leaf(number: u32) -> Vertex {
    Vertex { multihash: *block(number).multihash(), codec: Codec::RAW }
}

/// Puts a root and leaves with the numbers from 1 to `leaves`, and records the links of the root.
async fn put_star(node: &Node, leaves: u32) -> Vertex {
    for written in node.put_many((0..=leaves).map(block).collect()).await {
        written.expect("put");
    }
    let root = Vertex { codec: Codec::DAG_CBOR, ..leaf(0) };
    node.link(root, Links::new((1..=leaves).map(leaf)).expect("few")).await.expect("linked");
    root
}

async fn open(node: &Node, root: Vertex) -> Result<PinId, WriteError> {
    let name = Label::new("kept").expect("short");
    node.open_pin(root, PinMode::Recursive, name, Notes::default()).await.map(|opened| opened.pin)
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
    let done = cluster.node(other).advance_pin(pin, PATIENCE).await.expect("all blocks are there");
    assert!(matches!(done, PinProgress::Complete { .. }), "{done:?}");
    let found = cluster.node(other).gradual_pin(pin, Consistency::Linearizable).await.expect("read");
    assert_eq!(found.value.map(|pin| pin.blocks), Some(4_001));
    cluster.restart(leader).await;
    cluster.level().await;
    let found = cluster.node(leader).gradual_pin(pin, Consistency::Local).await.expect("read");
    assert_eq!(found.value.map(|pin| pin.blocks), Some(4_001));
    cluster.stop().await;
}

/// Logs of a few entries, and chunks of a few rows.
#[tokio::test(crate = "virtual_time")]
async fn an_unpin_at_a_follower_that_is_behind_releases_the_first_gradual_pin_too() {
    let cluster = Cluster::start(3).await;
    let (leader, follower) = (cluster.node(cluster.leader().await), cluster.follower().await);
    let root = put_star(leader, 3).await;
    leader.pin(root, PinMode::Recursive).await.expect("pinned");
    let stall = cluster.member(follower).stall_log(Duration::from_millis(200));
    let opened = leader.open_pin(root, PinMode::Recursive, Label::default(), Notes::default()).await.expect("opened");
    leader.advance_pin(opened.pin, PATIENCE).await.expect("all blocks are there");
    let before = leader.status().last_applied();
    let catch_up = async {
        eventually("the unpin", PATIENCE, || (before < leader.status().last_applied()).then_some(())).await;
        // The answer to this write follows the answer to the unpin, on the same connection.
        cluster.node(follower).delete(*block(99).multihash()).await.expect("deleted");
        stall.await;
    };
    let (unpinned, ()) = tokio::join!(cluster.node(follower).unpin(root, PinMode::Recursive), catch_up);
    assert_eq!(unpinned.expect("unpinned").outcome, Outcome::Unpinned);
    let found = leader.gradual_pin(opened.pin, Consistency::Linearizable).await.expect("read");
    assert_eq!(found.value, None);
    cluster.stop().await;
}

fn forgetful(config: &mut NodeConfig) {
    calm(config);
    config.driver.replica.compaction =
        CompactionPolicy { entries_max: 20, entries_kept: 10, ..CompactionPolicy::default() };
    let mut exchange = blockraft_exchange::Config::for_ticks_of(10);
    exchange.chunk_rows_max = 100;
    config.exchange = Some(exchange);
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_that_catches_up_by_a_snapshot_keeps_what_pins_hold_and_the_references() {
    let mut cluster = Cluster::start_tuned(3, forgetful).await;
    let late = cluster.follower().await;
    // The first command for gradual pins needs every member.
    open(cluster.node(late), leaf(9_999)).await.expect("opened");
    cluster.crash(late).await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    let root = put_star(node, 500).await;
    let pin = open(node, root).await.expect("opened");
    assert!(matches!(node.advance_pin(pin, PATIENCE).await, Ok(PinProgress::Complete { .. })));
    let (name, target) = (Label::new("latest").expect("short"), Target(Cid::v1(root.codec, root.multihash)));
    let change = ReferenceChange { name: name.clone(), expected: None, target: Some(target.clone()) };
    node.change_reference(change).await.expect("set");
    for number in 1_000..1_100 {
        node.put(block(number)).await.expect("put");
    }
    let applied = node.status().last_applied().index.0;
    eventually("the others compact what the member lacks", PATIENCE, || {
        let anchor = |node: &Node| node.status().driver.core.anchor.index.0;
        cluster.running().all(|node| applied / 2 < anchor(node)).then_some(())
    })
    .await;

    cluster.restart(late).await;
    cluster.level().await;
    let imported = || (0 < cluster.node(late).status().exchange.imported_names).then_some(());
    eventually("the member tells that names came by a snapshot", PATIENCE, imported).await;
    lead(&cluster, late).await;
    let node = cluster.node(late);
    let found = node.reference(name, Consistency::Local).await.expect("read").value;
    assert_eq!(found.map(|reference| reference.target), Some(target));
    let holders = node.holders(leaf(7).multihash, None, 10, Consistency::Local).await.expect("read").value;
    assert_eq!(holders.items, [(pin, Codec::RAW)]);
    // The leader's own catalog decides.
    assert_eq!(node.delete(leaf(7).multihash).await.expect("answered").outcome, Outcome::HeldByPin);
    node.release_pin(pin, PATIENCE).await.expect("released");
    assert_eq!(node.delete(leaf(7).multihash).await.expect("answered").outcome, Outcome::Deleted);
    cluster.stop().await;
}

async fn lead(cluster: &Cluster, member: NodeId) {
    eventually("the member leads", PATIENCE, || {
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
async fn wide_blocks_and_inlined_roots_wait_for_the_last_upgrade() {
    let (cluster, [leader, old, _]) = Cluster::start_mixed(5).await;
    let node = cluster.node(leader);
    let set_version = |version| cluster.ids().for_each(|id| cluster.versions.set(id, old, version));
    set_version(Some(5));
    let link = |number| format!(r#"{{"/":"{}"}}"#, block(number).cid(Codec::RAW));
    let links: Vec<String> = (0..=10_000).map(link).collect();
    let wide = Block::hash(HashCode::Sha2_256, format!("[{}]", links.join(",")));
    let (pins, options, root) = (node.pin_set(), PinOptions::default(), wide.cid(Codec::DAG_JSON));
    let length = u8::try_from(links[0].len()).expect("short");
    let inlined = Cid::from_bytes(&[&[1, 0xa9, 2, 0, length][..], links[0].as_bytes()].concat()).expect("a CID");
    for written in node.put_many_once(vec![wide, block(0)]).await {
        written.expect("put");
    }

    let refused = pins.add(&root, &options).await;
    assert!(matches!(refused, Err(PinError::WideBlock { node, .. }) if node == old), "{refused:?}");
    let refused = pins.add(&inlined, &options).await;
    assert!(matches!(refused, Err(PinError::InlineRoot(_))), "{refused:?}");
    pins.add(&"bafkqaaa".parse().expect("a CID"), &options).await.expect("no blocks to keep");

    set_version(None);
    let lacking = pins.add(&root, &options).await;
    assert!(matches!(lacking, Err(PinError::Incomplete { .. })), "the links are recorded: {lacking:?}");
    pins.add(&inlined, &options).await.expect("pinned");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_of_an_earlier_release_makes_the_first_command_be_refused_by_name() {
    let (cluster, [leader, old, follower]) = Cluster::start_mixed(3).await;
    cluster.node(leader).put(block(1)).await.expect("put");

    cluster.versions.set(follower, old, Some(3));
    assert_eq!(open(cluster.node(follower), leaf(1)).await, Err(WriteError::MemberTooOld { node: old }));
    // The leader knows better than the node that asks.
    cluster.versions.set(follower, old, None);
    let refused = open(cluster.node(follower), leaf(1)).await;
    assert!(matches!(refused, Err(WriteError::NotProposed { reason: Obstacle::Invalid, .. })), "{refused:?}");
    assert_eq!(open(cluster.node(leader), leaf(1)).await, Err(WriteError::MemberTooOld { node: old }));
    cluster.node(follower).delete(leaf(1).multihash).await.expect("other commands are taken");

    cluster.versions.set(leader, old, None);
    open(cluster.node(follower), leaf(1)).await.expect("every member is upgraded");
    // A member that is down later is in nobody's way.
    cluster.versions.set(leader, old, Some(1));
    open(cluster.node(leader), leaf(2)).await.expect("the log has such commands already");
    cluster.stop().await;
}
