//! Pin requests, replacements and the leader's background tasks, on a node without HTTP.

use blockraft_blocks::Cid;
use blockraft_catalog::{
    DagLinks, DagNodeId, DagOutcome, Label, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot, RequestCommand,
};
use blockraft_protocol::client::PinOptions;

use crate::node::Node;
use crate::pins::dag::tests::{HOUR, block, leaf, root, single_node};
use crate::pins::pin_request::{PinRequest, PinRequestError};
use crate::testing::settle::until;
use crate::testing::virtual_time;

pub(crate) async fn node_with_block() -> Node {
    let node = single_node(HOUR).await;
    node.put(block(0)).await.expect("put");
    node
}

pub(crate) fn cid(dag_node: DagNodeId) -> Cid {
    Cid::v1(dag_node.codec, dag_node.multihash)
}

pub(crate) fn pin_request(dag_node: DagNodeId) -> PinRequest {
    PinRequest::new(cid(dag_node), Label::new("site").expect("short"), [].into(), 1).expect("valid")
}

fn phase(node: &Node, pin: PinId) -> Option<PinPhase> {
    node.shared.rows.gradual_pin(&pin).expect("readable").value.map(|pin| pin.phase)
}

/// A complete pin, and two replacements in a row that lack their blocks. No task of a request is left.
async fn chain(node: &Node) -> [PinId; 3] {
    let pins = node.pin_set();
    let first = pins.submit_pin_request(pin_request(leaf(0))).await.expect("placed");
    pins.fill(first).await.expect("complete");
    let second = pins.replace_pin_request(first, pin_request(leaf(1))).await.expect("placed");
    let third = pins.replace_pin_request(second, pin_request(leaf(2))).await.expect("placed");
    until(async || node.shared.rows.imports().expect("readable").value.is_empty()).await;
    [first, second, third]
}

#[tokio::test(crate = "virtual_time")]
async fn the_leader_finishes_a_replacement_without_http() {
    let node = node_with_block().await;
    let [first, second, third] = chain(&node).await;
    assert_eq!(phase(&node, first), Some(PinPhase::Complete));
    node.put(block(2)).await.expect("put");
    until(async || [first, second, third].map(|pin| phase(&node, pin)) == [None, None, Some(PinPhase::Complete)]).await;
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_that_is_requested_again_outlasts_earlier_replacements() {
    for (request, expected) in [
        ("none", [false, false]),
        ("add", [true, false]),
        ("upload", [true, false]),
        ("order", [true, false]),
        ("order of the second", [true, true]),
        ("add, and replace again", [false, false]),
        ("refused order", [false, false]),
    ] {
        let node = node_with_block().await;
        let [first, second, third] = chain(&node).await;
        let pins = node.pin_set();
        let root = cid(leaf(0));
        let named = PinOptions::default().named("site");
        match request {
            "add" => drop(pins.add(&root, &named).await.expect("pinned")),
            "upload" => assert!(pins.try_put_leaf(block(0), &root, &named).await.expect("pinned")),
            "order" => assert_eq!(pins.submit_pin_request(pin_request(leaf(0))).await.expect("found"), first),
            "order of the second" => {
                assert_eq!(pins.submit_pin_request(pin_request(leaf(1))).await.expect("found"), second);
            }
            "add, and replace again" => {
                pins.add(&root, &named).await.expect("pinned");
                pins.replace_pin_request(first, pin_request(leaf(1))).await.expect("found");
                pins.replace_pin_request(second, pin_request(leaf(2))).await.expect("found");
            }
            "refused order" => {
                let name = Label::new("site").expect("short");
                let other = PinRequest::new(root, name.clone(), [(name.clone(), name)].into(), 1).expect("valid");
                assert!(matches!(pins.submit_pin_request(other).await, Err(PinRequestError::OtherMeta(_))));
            }
            _ => {}
        }
        // The command of a leader that hasn't seen the request.
        let finish = || node.request(None, RequestCommand::FinishReplacement { old: second, new: third });
        assert_eq!(finish().await.expect("applied").0, DagOutcome::PinIncomplete);
        node.put(block(2)).await.expect("put");
        pins.fill(third).await.expect("complete");
        finish().await.expect("applied");
        let stays = |pin| phase(&node, pin).is_some_and(|phase| phase != PinPhase::Releasing);
        assert_eq!([first, second].map(stays), expected, "{request}");
        node.shutdown().await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn the_leader_abandons_the_pin_of_a_broken_request_and_keeps_a_pin_request() {
    let node = node_with_block().await;
    node.link(root(), DagLinks::new([leaf(1)]).expect("few")).await.expect("linked");
    let ordered = node.pin_set().submit_pin_request(pin_request(root())).await.expect("placed");
    let request = NewPin::new(PinRoot::for_cid(&cid(root())), PinMode::Recursive, Label::default(), Notes::default());
    let (opened, _) = node.request(None, RequestCommand::AddPin(request)).await.expect("applied");
    let DagOutcome::PinOpened { pin } = opened else { panic!("{opened:?}") };
    until(async || phase(&node, pin).is_none()).await;
    assert_eq!(phase(&node, ordered), Some(PinPhase::Filling));
    node.shutdown().await;
}
