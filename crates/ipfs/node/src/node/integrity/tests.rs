//! Pins of DAGs with a lost block.

use blockraft_catalog::{DagNodeId, MissingDagNode, MissingDagNodePart, PinMode};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::PinOutcome;
use futures::future::join_all;

use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::dag::tests::{block, file, leaf, pin};
use crate::pins::pin_request::PinRequestError;
use crate::pins::request_lifecycle::tests::pin_request;
use crate::scrub::state::ScrubPolicy;
use crate::scrub::tests::cluster;
use crate::testing::settle::until;
use crate::testing::virtual_time;

#[tokio::test(crate = "virtual_time")]
async fn a_lost_block_fails_only_its_own_pins_and_replaces_no_pin() {
    let (nodes, stores) = cluster(1, 1).await;
    let node = &nodes[0];
    let (root, blocks) = file();
    let lost = blocks[0].clone();
    for content in blocks.into_iter().chain([block(1)]) {
        node.put(content).await.unwrap();
    }
    pin(node, root, PinMode::Recursive).await.unwrap();
    let pins = node.pin_set();
    let old = pins.submit_pin_request(pin_request(leaf(1))).await.unwrap();
    pins.fill(old).await.unwrap();
    // A small block reaches the store some time after its put.
    until(async || stores[0].damage(lost.multihash())).await;
    node.set_scrub_policy(ScrubPolicy::default());
    until(async || node.has_lost_blocks()).await;

    pin(node, leaf(1), PinMode::Recursive).await.unwrap();
    let pinned = pin(node, root, PinMode::Recursive).await;
    let Err(PinError::Incomplete { missing, .. }) = pinned else { panic!("{pinned:?}") };
    assert!(matches!(
        missing[..],
        [MissingDagNode { dag_node: DagNodeId { multihash, .. }, lack: MissingDagNodePart::Block }] if multihash == *lost.multihash()
    ));
    let replaced = pins.replace_pin_request(old, pin_request(root)).await;
    assert!(matches!(replaced, Err(PinRequestError::Pin(PinError::Incomplete { .. }))), "{replaced:?}");
    assert!(pins.get(old, Consistency::Linearizable).await.unwrap().is_some());

    assert!(node.put_many_once(vec![lost]).await[0].is_ok());
    assert_eq!(pin(node, root, PinMode::Recursive).await.unwrap(), PinOutcome::AlreadyPinned);
    join_all(nodes.iter().map(Node::shutdown)).await;
}
