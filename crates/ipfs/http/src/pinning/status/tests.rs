//! The status of a pin request that has no fetch yet.

use blockraft_node::{Consistency, PinError};
use serde_json::json;

use crate::caller::Caller;
use crate::pinning::pin_request::ParsedPinRequest;
use crate::pinning::status::PinningStatus;
use crate::tests::fake_swarm::{FakeSwarm, remote};
use crate::tests::site::Site;

#[tokio::test]
async fn a_new_pin_request_is_queued_for_some_seconds_on_a_node_that_fetches() {
    let site = Site::new().await;
    let body = json!({ "cid": remote("far").to_string() }).to_string();
    let node = &site.access.node;
    let id = node
        .pin_set()
        .submit_pin_request(ParsedPinRequest::parse(body.as_bytes(), node, &Caller::Local).unwrap().pin_request)
        .await
        .unwrap();
    // The step that another client's request causes.
    assert!(matches!(node.pin_set().fill(id).await, Err(PinError::Incomplete { .. })));
    let pin = node.pin_set().get(id, Consistency::Linearizable).await.unwrap().unwrap();
    let ordered = pin.ordered_at().unwrap();
    let at = async |now| {
        let status = PinningStatus::of(node, id, &pin, now).await.unwrap();
        (status.name(), status.is_unfinished())
    };
    assert_eq!(at(ordered).await, ("failed", false));
    let _swarm = FakeSwarm::attach(node);
    for now in [ordered - 1_000, ordered, ordered + 9_999] {
        assert_eq!(at(now).await, ("queued", false));
    }
    for now in [ordered - 3_600_000, ordered + 10_000] {
        assert_eq!(at(now).await, ("failed", false));
    }
}
