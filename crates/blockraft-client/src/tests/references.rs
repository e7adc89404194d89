//! Requests that a node doesn't know, and names over the limit.

use blockraft_blocks::Codec;
use blockraft_protocol::client::reference::NAME_BYTES_MAX;
use blockraft_protocol::client::{BucketOperation, Consistency, ReferenceChange};
use blockraft_types::NodeId;

use super::scripted::{Cluster, block, honest};
use crate::pins::DagError;

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_know_a_request_is_named_with_the_way_to_upgrade() {
    let client = Cluster::new([honest(1, &[]), honest(1, &[])]).client();
    let read = client.reference("site", Consistency::Confirmed).await;
    assert!(matches!(read, Err(DagError::TooOld { .. })), "{read:?}");
    let change = ReferenceChange { name: "site".to_owned(), expected: None, target: Some(block("a").cid(Codec::RAW)) };
    let changed = client.change_reference(change).await;
    assert!(matches!(changed, Err(DagError::TooOld { .. })), "{changed:?}");
    let messages = [
        client.open_import().await.unwrap_err().to_string(),
        client.kept_versions("site").await.unwrap_err().to_string(),
        client.bucket(&BucketOperation::Status).await.unwrap_err().to_string(),
        client.health_of(NodeId(1)).await.unwrap_err().to_string(),
    ];
    for message in messages {
        assert!(message.ends_with("upgrade the node; from 0.6.0 or earlier, stop all members first"), "{message}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_over_the_limit_is_not_sent() {
    let client = Cluster::new([honest(1, &[])]).client();
    let read = client.reference(&"n".repeat(NAME_BYTES_MAX + 1), Consistency::Confirmed).await;
    assert!(matches!(read, Err(DagError::NameTooLong { bytes: 256 })), "{read:?}");
}
