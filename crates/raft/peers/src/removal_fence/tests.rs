//! Tests of whose reports fence a node, and for how long.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_driver::{ActiveMembership, MembershipStatus};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use super::RemovalFence;
use crate::fence_file;

const INCARNATION: Incarnation = Incarnation::from_bytes([1; 16]);

/// The fence of a node whose configuration has the voters 1 to 3, and the learner 4.
fn fence_of(node: u64) -> (Arc<RemovalFence>, watch::Sender<ActiveMembership>) {
    let own = Peer { node: NodeId(node), incarnation: INCARNATION, boot: BootNonce(1) };
    let transport: Arc<dyn Transport> = Arc::new(Network::new().endpoint(own));
    let mut membership = Membership::of_voters([1, 2, 3].map(|id| (NodeId(id), INCARNATION)));
    membership.learners.insert(NodeId(4), INCARNATION);
    let fence = Arc::new(RemovalFence::new(own.node, membership.clone(), &transport));
    let (driver, memberships) = watch::channel(ActiveMembership {
        membership,
        index: LogIndex(1),
        membership_status: MembershipStatus::Committed,
    });
    let maintained = Arc::clone(&fence);
    tokio::spawn(async move { maintained.maintain(memberships).await });
    (fence, driver)
}

async fn configure(driver: &watch::Sender<ActiveMembership>, change: impl FnOnce(&mut Membership)) {
    driver.send_modify(|active_membership| change(&mut active_membership.membership));
    sleep(Duration::from_millis(1)).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_voter_of_the_configuration_in_force_fences() {
    let (fence, driver) = fence_of(3);
    configure(&driver, |membership| _ = membership.voters.remove(&NodeId(2))).await;
    for former_learner_or_unknown in [2, 4, 5] {
        fence.report(NodeId(former_learner_or_unknown));
    }
    assert_eq!(fence.superseded_by(), None);
    fence.report(NodeId(1));
    assert_eq!(fence.superseded_by(), Some(NodeId(1)));
}

#[tokio::test(start_paused = true)]
async fn a_new_member_is_fenced_only_once_its_configuration_names_it() {
    let (fence, driver) = fence_of(5);
    fence.report(NodeId(1));
    configure(&driver, |membership| _ = membership.learners.insert(NodeId(5), INCARNATION)).await;
    assert!(!fence.is_up());
    fence.report(NodeId(1));
    assert!(fence.is_up());
}

#[tokio::test(start_paused = true)]
async fn neither_time_nor_a_configuration_lifts_the_fence() {
    let (fence, driver) = fence_of(3);
    fence.report(NodeId(2));
    fence.report(NodeId(1));
    configure(&driver, |membership| membership.voters.retain(|node, _| *node == NodeId(3))).await;
    sleep(Duration::from_secs(1_000_000)).await;
    assert_eq!(fence.superseded_by(), Some(NodeId(2)));
}

#[tokio::test(start_paused = true)]
async fn reports_write_the_fence_until_it_is_stored_and_a_restart_restores_it() {
    let (fence, _driver) = fence_of(3);
    let attempts = Arc::new(Mutex::new(Vec::new()));
    let written = Arc::clone(&attempts);
    fence.restore(None, move |bytes| {
        let mut written = written.lock();
        written.push(bytes.to_vec());
        if written.len() == 1 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    });
    for (by, count) in [(4, 0), (1, 1), (2, 2), (1, 2)] {
        fence.report(NodeId(by));
        assert_eq!((attempts.lock().len(), fence.is_up()), (count, count > 0));
    }

    let (restarted, _driver) = fence_of(3);
    let stored = fence_file::decode(Ok(attempts.lock()[1].clone())).unwrap();
    restarted.restore(stored, |_| panic!("the fence is stored already"));
    assert_eq!(restarted.superseded_by(), Some(NodeId(1)));
    restarted.report(NodeId(2));
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_is_repeated_without_another_report_until_it_succeeds() {
    let (fence, _driver) = fence_of(3);
    let attempts = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&attempts);
    fence.restore(None, move |_| {
        *counted.lock() += 1;
        if *counted.lock() < 5 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    });
    sleep(Duration::from_secs(60)).await;
    assert_eq!((*attempts.lock(), fence.is_only_in_memory()), (0, false));
    fence.report(NodeId(1));
    assert!(fence.is_only_in_memory());
    sleep(Duration::from_secs(60)).await;
    assert_eq!((*attempts.lock(), fence.is_only_in_memory()), (5, false));
}

#[tokio::test(start_paused = true)]
async fn a_voter_whose_recovery_was_undone_fences_again_only_after_it_has_connected() {
    let network = Network::new();
    let endpoint = |node, other| -> Arc<dyn Transport> {
        let endpoint = network.endpoint(Peer { node: NodeId(node), incarnation: INCARNATION, boot: BootNonce(node) });
        endpoint.set_peer(NodeId(other), Some(network.address()));
        Arc::new(endpoint)
    };
    let transport = endpoint(3, 1);
    let membership = Membership::of_voters([1, 2, 3].map(|id| (NodeId(id), INCARNATION)));
    let fence = Arc::new(RemovalFence::new(NodeId(3), membership.clone(), &transport));
    let writes = Arc::new(Mutex::new(Vec::new()));
    let written = Arc::clone(&writes);
    fence.restore_undone([NodeId(1)].into(), move |bytes| {
        written.lock().push(bytes.to_vec());
        Ok(())
    });
    let driver = watch::Sender::new(ActiveMembership {
        membership,
        index: LogIndex(1),
        membership_status: MembershipStatus::Committed,
    });
    let maintained = Arc::clone(&fence);
    let memberships = driver.subscribe();
    tokio::spawn(async move { maintained.maintain(memberships).await });

    sleep(Duration::from_secs(60)).await;
    fence.report(NodeId(1));
    assert!(!fence.is_up() && writes.lock().is_empty());

    let _returned = endpoint(1, 3);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(*writes.lock(), [b""]);
    fence.report(NodeId(1));
    assert!(fence.is_up());
}
