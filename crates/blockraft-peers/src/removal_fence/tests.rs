//! Tests of whose reports fence a node, and for how long.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::{InForce, Standing};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{REPORT_LIFETIME, RemovalFence};

const INCARNATION: Incarnation = Incarnation::from_bytes([1; 16]);

/// The fence of the third of three voters. Node 4 is a learner.
fn third() -> (Arc<RemovalFence>, watch::Sender<InForce>) {
    let own = Peer { node: NodeId(3), incarnation: INCARNATION, boot: BootNonce(1) };
    let transport: Arc<dyn Transport> = Arc::new(Network::new().endpoint(own));
    let mut membership = Membership::of_voters([1, 2, 3].map(|id| (NodeId(id), INCARNATION)));
    membership.learners.insert(NodeId(4), INCARNATION);
    let fence = Arc::new(RemovalFence::new(own.node, membership.clone(), &transport));
    let (driver, memberships) =
        watch::channel(InForce { membership, index: LogIndex(1), standing: Standing::Committed });
    let maintained = Arc::clone(&fence);
    tokio::spawn(async move { maintained.maintain(memberships).await });
    (fence, driver)
}

#[tokio::test(start_paused = true)]
async fn only_a_voter_of_the_configuration_in_force_fences() {
    let (fence, driver) = third();
    for learner_or_unknown in [4, 5] {
        fence.report(NodeId(learner_or_unknown));
    }
    assert_eq!(fence.superseded_by(), None);
    fence.report(NodeId(1));
    assert_eq!(fence.superseded_by(), Some(NodeId(1)));
    driver.send_modify(|in_force| _ = in_force.membership.voters.remove(&NodeId(1)));
    sleep(Duration::from_millis(1)).await;
    assert_eq!(fence.superseded_by(), None);
}

#[tokio::test(start_paused = true)]
async fn the_fence_stays_between_slow_repeats_and_is_lifted_after_the_last() {
    let (fence, _driver) = third();
    for _ in 0..5 {
        fence.report(NodeId(1));
        sleep(Duration::from_secs(22)).await;
        assert!(fence.is_up());
    }
    fence.report(NodeId(2));
    let last = Instant::now();
    fence.until(false).await;
    assert_eq!(last.elapsed().as_secs(), REPORT_LIFETIME.as_secs());
}
