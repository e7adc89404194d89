//! A node that a voter reports as removed acknowledges nothing, and helps no quorum.

use core::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_node::{Consistency, MemberChangeBlocker, MembersError, Node, NotProposedReason, WriteError};
use blockraft_tests::tuning::{calm, impatient};
use blockraft_tests::{Cluster, virtual_time};
use blockraft_types::NodeId;
use tokio::time::timeout;

fn block(seed: u8) -> Block {
    Block::hash(HashCode::Blake3, vec![seed; 8_000])
}

/// A cluster with block 0 in which one follower is down, as if it had been recovered: its id, the leader and the follower.
async fn old_majority() -> (Cluster, NodeId, [Node; 2]) {
    let mut cluster = Cluster::start_tuned(3, |config| {
        calm(config);
        impatient(config);
    })
    .await;
    let leader = cluster.leader().await;
    let survivor = cluster.follower().await;
    let follower = cluster.ids().find(|id| ![leader, survivor].contains(id)).expect("a third member");
    cluster.node(leader).put(block(0)).await.expect("put");
    cluster.level().await;
    cluster.crash(survivor).await;
    let nodes = [leader, follower].map(|id| cluster.node(id).clone());
    (cluster, survivor, nodes)
}

#[tokio::test(crate = "virtual_time")]
async fn an_old_majority_with_one_fenced_member_acknowledges_nothing_although_the_reports_stop() {
    for (fenced, other) in [(0, 1), (1, 0)] {
        let (cluster, by, nodes) = old_majority().await;
        let fenced = &nodes[fenced];
        let other = &nodes[other];
        fenced.removal_fence().report(by);
        assert_eq!((fenced.superseded_by(), other.superseded_by()), (Some(by), None));

        // Each request begins with the others, while the leader still leads. Block 0 would need no log entry.
        let (present, deleted, many, changed, read, others_put, others_read) = tokio::join!(
            fenced.put(block(0)),
            fenced.delete(*block(0).multihash()),
            fenced.put_many(vec![block(1), block(2)]),
            fenced.remove_member(by),
            fenced.count(Consistency::Linearizable),
            other.put(block(3)),
            other.count(Consistency::Linearizable),
        );
        let reason = NotProposedReason::Superseded;
        for result in [present, deleted].into_iter().chain(many) {
            assert_eq!(result, Err(WriteError::NotProposed { within: Duration::ZERO, reason, leader: None }));
        }
        assert!(matches!(changed, Err(MembersError::NotYet { reason: MemberChangeBlocker::Superseded { .. }, .. })));
        assert!(read.expect_err("no read index").to_string().contains("this node was removed"));
        assert!(others_put.is_err() && others_read.is_err(), "{others_put:?}, {others_read:?}");

        let lifted = timeout(Duration::from_secs(40), fenced.removal_fence().until(false)).await;
        assert!(lifted.is_err(), "the fence expired");
        assert_eq!(fenced.superseded_by(), Some(by));
        assert!(fenced.put(block(4)).await.is_err() && other.put(block(5)).await.is_err());
        cluster.stop().await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_write_in_flight_is_not_acknowledged_after_the_report() {
    for (at, fenced) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let (cluster, by, nodes) = old_majority().await;
        let mut put = Box::pin(nodes[at].put(block(1)));
        assert!(futures::poll!(&mut put).is_pending());
        nodes[fenced].removal_fence().report(by);
        assert!(put.await.is_err(), "through {at}, with a report to {fenced}");
        cluster.stop().await;
    }
}
