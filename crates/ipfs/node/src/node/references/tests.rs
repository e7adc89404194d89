//! References keep their content, also those that release 0.7.0 wrote.

use core::time::Duration;

use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::{Label, Outcome, OwnerUpdate, ReferenceChange, ReferenceTarget, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::UnpinOptions;

use crate::gc::policy::{GcMode, GcPolicy};
use crate::node::Node;
use crate::pins::dag::tests::{block, file, is_there, leaf, single_node};
use crate::testing::settle::until;
use crate::testing::virtual_time;
use crate::write::session::Session;

#[tokio::test(crate = "virtual_time")]
async fn a_reference_keeps_its_target_until_it_moves_or_is_deleted() {
    let node = node_with_blocks().await;
    node.change_reference(change("stable", None, Some(1))).await.unwrap();
    node.change_reference(change("beta", None, Some(1))).await.unwrap();
    node.change_reference(change("beta", Some(1), Some(2))).await.unwrap();
    assert_eq!(node.delete(leaf(2).multihash).await.unwrap().outcome, Outcome::HeldByPin);
    assert_eq!(survivors(&node).await, [true, true, false]);

    node.keep_versions_in(None, label("beta"), 0).await.unwrap();
    node.change_reference(change("stable", Some(1), None)).await.unwrap();
    assert_eq!(survivors(&node).await, [false, true, false]);
    let retention = node.retention(label("beta")).await.unwrap().value.unwrap();
    assert_eq!((retention.versions, retention.servers.len(), retention.pins.len()), (0, 0, 1));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn garbage_collection_spares_the_references_of_an_earlier_release() {
    let node = node_with_blocks().await;
    set_without_pin(&node, "a", 1).await;
    set_without_pin(&node, &"n".repeat(255), 2).await;
    set_without_pin(&node, "absent", 9).await;
    assert_eq!(survivors(&node).await, [true, true, false]);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn deletions_spare_the_references_of_an_earlier_release() {
    let node = node_with_blocks().await;
    set_without_pin(&node, "one", 1).await;
    assert_eq!(node.delete_once(leaf(1).multihash).await.unwrap().outcome, Outcome::HeldByPin);
    set_without_pin(&node, "two", 2).await;
    let deleted = node.delete_many(vec![leaf(2).multihash, leaf(3).multihash]).await;
    let outcomes = Vec::from_iter(deleted.into_iter().map(|written| written.unwrap().outcome));
    assert_eq!(outcomes, [Outcome::HeldByPin, Outcome::Deleted]);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn single_deletions_spare_the_references_of_an_earlier_release() {
    let node = node_with_blocks().await;
    set_without_pin(&node, "one", 1).await;
    assert_eq!(node.delete(leaf(1).multihash).await.unwrap().outcome, Outcome::HeldByPin);
    set_without_pin(&node, "two", 2).await;
    let session = Session::open(&node).await.unwrap();
    assert_eq!(session.delete(leaf(2).multihash).await.unwrap().outcome, Outcome::HeldByPin);
    assert_eq!(session.delete(leaf(3).multihash).await.unwrap().outcome, Outcome::Deleted);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_deletion_waits_for_the_incomplete_pin_of_a_reference() {
    let node = node_with_blocks().await;
    let (root, blocks) = file();
    let name = *blocks[0].multihash();
    for content in blocks {
        node.put(content).await.unwrap();
    }
    let target = Some(ReferenceTarget(Cid::v1(root.codec, root.multihash)));
    let change = ReferenceChange { name: label("www"), expected: None, target };
    node.once(None, RequestCommand::ChangeReference(change).into()).await.unwrap();
    // The mark opens the pin, and leaves the filling to the leader.
    node.with_site_mark(&label("www"), async {}).await.unwrap();
    until(async || node.delete_once(name).await.is_ok()).await;
    assert!(node.has(name, Consistency::Linearizable).await.unwrap().value);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn continuous_garbage_collection_spares_the_references_of_an_earlier_release() {
    let node = node_with_blocks().await;
    set_without_pin(&node, "www", 1).await;
    let grace = Duration::from_secs(1);
    node.set_gc_policy(GcPolicy { mode: GcMode::Continuous, grace, blocks_per_second: 100 });
    until(async || !is_there(&node, leaf(2)).await && !is_there(&node, leaf(3)).await).await;
    assert!(is_there(&node, leaf(1)).await);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_tenant_is_charged_for_the_content_of_its_reference_after_unpinning_it() {
    let node = node_with_blocks().await;
    let mut update = OwnerUpdate::default();
    update.grant.push(label("www"));
    node.set_owner(None, "alice".parse().unwrap(), update).await.unwrap();
    let pins = node.pin_set().of_owner("alice".parse().unwrap());
    for seed in [1, 2] {
        Box::pin(pins.deploy(&label("www"), &cid(seed), |_| true)).await.unwrap();
    }
    pins.remove(&cid(2), &UnpinOptions::default()).await.unwrap();
    let left = pins.of(&cid(2)).await.unwrap();
    let left = Vec::from_iter(left.iter().map(|pin| (pin.name.as_str(), pin.owner.as_ref(), pin.expires)));
    assert_eq!(left, [("blockraft/ref/www", pins.owner(), None)]);
    // The first deployment still has its unnamed pin.
    assert_eq!(survivors(&node).await, [true, true, false]);
    let record = node.owner(&"alice".parse().unwrap(), Consistency::Linearizable).await.unwrap().value.unwrap();
    assert_eq!(record.usage.pins, 2);
    node.shutdown().await;
}

async fn node_with_blocks() -> Node {
    let node = single_node(Duration::from_secs(3_600)).await;
    for seed in 1..=3 {
        node.put(block(seed)).await.unwrap();
    }
    node
}

/// Sets a reference as a member of release 0.7.0 does.
async fn set_without_pin(node: &Node, name: &str, seed: u8) {
    node.once(None, RequestCommand::ChangeReference(change(name, None, Some(seed))).into()).await.unwrap();
}

/// Which of the three blocks are left after garbage collection.
async fn survivors(node: &Node) -> [bool; 3] {
    node.collect(None, 100).await.unwrap();
    [is_there(node, leaf(1)).await, is_there(node, leaf(2)).await, is_there(node, leaf(3)).await]
}

fn change(name: &str, expected: Option<u8>, target: Option<u8>) -> ReferenceChange {
    let target_of = |seed| ReferenceTarget(cid(seed));
    ReferenceChange { name: label(name), expected: expected.map(target_of), target: target.map(target_of) }
}

fn cid(seed: u8) -> Cid {
    block(seed).cid(Codec::RAW)
}

fn label(name: &str) -> Label {
    Label::new(name).unwrap()
}
