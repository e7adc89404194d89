//! Requests about the bucket at old, slow and undecided nodes.

use blockraft_protocol::client::{BucketOperation, BucketResult};
use blockraft_types::NodeId;

use crate::bucket::BucketError;
use crate::config::ClientOptions;
use crate::tests::scripted::{BucketScript, Cluster, Life, honest};

fn cluster(bucket: Option<BucketScript>) -> Cluster {
    let mut nodes = Cluster::new([honest(1, &[]), honest(1, &[])]);
    nodes.bucket = bucket;
    nodes
}

#[tokio::test(start_paused = true)]
async fn an_old_release_is_named_also_while_a_member_is_down() {
    let nodes = cluster(None);
    for life in [Life::Up, Life::Killed] {
        nodes.becomes(2, life);
        let asked = nodes.client().bucket(&BucketOperation::Purge).await;
        assert!(matches!(asked, Err(BucketError::OldRelease { node: NodeId(1) })), "{asked:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_attachment_may_take_three_times_as_long() {
    let slow = |_| (BucketResult::Status(Box::default()), ClientOptions::default().request_time_max.as_secs() * 3 - 1);
    let client = cluster(Some(slow)).client();
    client.bucket(&BucketOperation::Attach("/cold".to_owned())).await.unwrap();
    assert!(matches!(client.bucket(&BucketOperation::Purge).await, Err(BucketError::Unknown { .. })));
}

#[tokio::test(start_paused = true)]
async fn an_unknown_outcome_is_asked_elsewhere_and_keeps_its_cause() {
    let second_knows = |node| match node {
        NodeId(1) => (BucketResult::unknown("no quorum"), 0),
        _ => (BucketResult::Status(Box::default()), 0),
    };
    let nodes = cluster(Some(second_knows));
    assert_eq!(nodes.client().bucket(&BucketOperation::Purge).await.unwrap().0, NodeId(2));
    nodes.becomes(2, Life::Killed);
    let error = nodes.client().bucket(&BucketOperation::Purge).await.unwrap_err();
    assert!(matches!(error, BucketError::Unknown { .. }) && error.to_string().ends_with("no quorum"), "{error}");
}
