//! Tests of admission by certificate and membership.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::{ActiveMembership, MembershipStatus, RoleStatus};
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId, Role, Term};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::{ExitReason, KnownMembers};
use crate::clone_detector::ClonedMemberDetector;
use crate::removal_fence::RemovalFence;

fn peer(node: u64, incarnation: u8) -> Peer {
    Peer { node: NodeId(node), incarnation: Incarnation::from_bytes([incarnation; 16]), boot: BootNonce(7) }
}

#[test]
fn a_member_is_known_by_its_incarnation_and_an_unknown_peer_is_admitted() {
    let members = [peer(1, 1), peer(2, 2), peer(3, 3)];
    let voters = members.map(|member| (member.node, member.incarnation));
    let known = KnownMembers::new(Membership::of_voters(voters));
    for member in members {
        assert_eq!(known.admit(member), Ok(()));
    }
    // Wiped and formatted again under the old id.
    assert_eq!(known.admit(peer(2, 9)), Err(IdentityRefusal::OtherIncarnation));
    // The data directory of another member.
    assert_eq!(known.admit(peer(2, 3)), Err(IdentityRefusal::OtherIncarnation));
    assert_eq!(known.admit(peer(4, 9)), Ok(()));
}

/// The third of three voters, with the given leader.
fn third(leader: Option<u64>) -> (KnownMembers, watch::Sender<RoleStatus>) {
    let voters = [peer(1, 1), peer(2, 2), peer(3, 3)].map(|peer| (peer.node, peer.incarnation));
    (KnownMembers::new(Membership::of_voters(voters)), watch::Sender::new(led_by(leader)))
}

fn led_by(leader: Option<u64>) -> RoleStatus {
    RoleStatus { role: Role::Follower, term: Term(4), leader: leader.map(NodeId) }
}

/// Why a node ends within a minute if `refusers` refuse it every second, and after how many seconds.
async fn ended_by(
    known: &KnownMembers,
    roles: &watch::Sender<RoleStatus>,
    refusers: &[(u64, IdentityRefusal)],
) -> Option<(ExitReason, u64)> {
    let begun = Instant::now();
    let refusals = async {
        loop {
            refusers.iter().for_each(|(node, reason)| known.refused_by(NodeId(*node), *reason));
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        biased;
        () = refusals => None,
        () = sleep(Duration::from_secs(60)) => None,
        why = known.exit_reason(roles.subscribe()) => Some((why, begun.elapsed().as_secs())),
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_hears_a_leader_does_not_end_as_removed() {
    let (known, roles) = third(Some(2));
    assert_eq!(ended_by(&known, &roles, &[(1, IdentityRefusal::Removed)]).await, None);
    // An election is no reason to end either, and refusals from before the election are old.
    roles.send_replace(led_by(None));
    let elected = async {
        sleep(Duration::from_secs(14)).await;
        roles.send_replace(led_by(Some(3)));
    };
    let (ended, ()) = tokio::join!(ended_by(&known, &roles, &[(1, IdentityRefusal::Removed)]), elected);
    assert_eq!(ended, None);
    sleep(Duration::from_secs(60)).await;
    roles.send_replace(led_by(None));
    assert_eq!(ended_by(&known, &roles, &[]).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_leader_believes_a_majority_at_once_and_doubts_one_peer() {
    let (known, roles) = third(None);
    let removed = IdentityRefusal::Removed;
    let by = NodeId(1);
    let perhaps = Some((ExitReason::PerhapsRemoved { by }, 15));
    assert_eq!(ended_by(&known, &roles, &[(1, removed)]).await, perhaps);
    assert_eq!(
        ended_by(&known, &roles, &[(1, removed), (4, removed)]).await,
        perhaps,
        "node 4 is no voter that it knows"
    );
    let surely = Some((ExitReason::Removed { by }, 0));
    assert_eq!(ended_by(&known, &roles, &[(1, removed), (2, removed)]).await, surely);
}

#[tokio::test(start_paused = true)]
async fn a_later_start_ends_this_one_and_a_peer_that_knows_another_directory_does_not() {
    let (known, roles) = third(Some(2));
    assert_eq!(ended_by(&known, &roles, &[(2, IdentityRefusal::OtherIncarnation)]).await, None, "it may be behind");
    let superseded = ended_by(&known, &roles, &[(2, IdentityRefusal::Superseded)]).await;
    assert_eq!(superseded, Some((ExitReason::Superseded { by: NodeId(2) }, 0)));
}

#[tokio::test(start_paused = true)]
async fn a_node_without_members_admits_all_and_takes_no_peer_for_a_majority() {
    let known = KnownMembers::new(Membership::of_voters([]));
    let roles = watch::Sender::new(led_by(None));
    assert_eq!(known.admit(peer(1, 1)), Ok(()));
    assert_eq!(ended_by(&known, &roles, &[]).await, None);
    let ended = ended_by(&known, &roles, &[(1, IdentityRefusal::Removed)]).await;
    assert_eq!(ended, Some((ExitReason::PerhapsRemoved { by: NodeId(1) }, 15)));
}

#[tokio::test(start_paused = true)]
async fn a_node_learns_which_peer_takes_it_for_another() {
    let (known, _) = third(None);
    let taken = || timeout(Duration::from_secs(1), known.refused_as_other_incarnation());
    known.refused_by(NodeId(1), IdentityRefusal::Removed);
    assert_eq!(taken().await.ok(), None);
    let (by, ()) = tokio::join!(taken(), async { known.refused_by(NodeId(2), IdentityRefusal::OtherIncarnation) });
    assert_eq!((by, taken().await), (Ok(NodeId(2)), Ok(NodeId(2))));
}

#[test]
fn of_two_processes_of_one_member_the_earlier_is_refused_once_the_later_takes_part() {
    let members = Membership::of_voters([peer(1, 1), peer(2, 2)].map(|peer| (peer.node, peer.incarnation)));
    let known = KnownMembers::new(members);
    let starts = Arc::new(ClonedMemberDetector::default());
    let [earlier, later] = [1, 2].map(|boot| Peer { boot: BootNonce(boot), ..peer(2, 2) });
    assert_eq!(known.admit(earlier), Ok(()), "nothing was heard yet");
    known.set_clone_detector(Arc::clone(&starts));
    starts.heard(earlier);
    for start in [later, earlier] {
        assert_eq!(known.admit(start), Ok(()), "the later one may run on an old copy, and end");
    }
    starts.heard(later);
    assert_eq!(known.admit(earlier), Err(IdentityRefusal::Superseded));
    assert_eq!(known.admit(later), Ok(()));
}

#[test]
fn a_removed_member_is_refused_once_its_removal_is_committed_and_not_before() {
    let before = Membership::of_voters([peer(1, 1), peer(2, 2), peer(3, 3)].map(|peer| (peer.node, peer.incarnation)));
    let mut membership = before.clone();
    membership.voters.remove(&NodeId(3));
    membership.removed_through = Some(NodeId(3));
    let known = KnownMembers::new(before);
    let told =
        |membership_status| ActiveMembership { membership: membership.clone(), index: LogIndex(9), membership_status };
    known.learn(&told(MembershipStatus::Appended));
    assert_eq!(known.admit(peer(3, 3)), Ok(()), "it may be rolled back");
    known.learn(&told(MembershipStatus::Committed));
    assert_eq!(known.admit(peer(3, 3)), Err(IdentityRefusal::Removed));
    assert_eq!(known.admit(peer(4, 9)), Ok(()), "nobody heard of it yet");
}

#[tokio::test(start_paused = true)]
async fn a_fenced_node_keeps_running_only_while_it_reaches_a_quorum() {
    let (known, roles) = third(None);
    let network = Network::new();
    let second = network.endpoint(peer(2, 2));
    let transport: Arc<dyn Transport> = Arc::new(network.endpoint(peer(3, 3)));
    transport.set_peer(NodeId(2), Some(network.address()));
    let fence = Arc::new(RemovalFence::new(NodeId(3), known.known.read().active_membership.clone(), &transport));
    known.refused_by(NodeId(1), IdentityRefusal::Removed);
    known.report_removals_to(&fence);
    assert_eq!(fence.superseded_by(), Some(NodeId(1)), "a report during the start counts");

    let refusers = [(1, IdentityRefusal::Removed)];
    assert_eq!(ended_by(&known, &roles, &refusers).await, None);
    drop(second);
    assert_eq!(ended_by(&known, &roles, &refusers).await, Some((ExitReason::PerhapsRemoved { by: NodeId(1) }, 15)));
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_keeps_running_until_its_fence_is_stored() {
    let (known, roles) = third(None);
    let transport: Arc<dyn Transport> = Arc::new(Network::new().endpoint(peer(3, 3)));
    let fence = Arc::new(RemovalFence::new(NodeId(3), known.known.read().active_membership.clone(), &transport));
    let (has_space, disk) = watch::channel(false);
    fence.restore(None, move |_| if *disk.borrow() { Ok(()) } else { Err(std::io::ErrorKind::StorageFull.into()) });
    known.report_removals_to(&fence);

    let refusers = [1, 2].map(|node| (node, IdentityRefusal::Removed));
    assert_eq!(ended_by(&known, &roles, &refusers).await, None);
    has_space.send_replace(true);
    assert!(matches!(ended_by(&known, &roles, &refusers).await, Some((ExitReason::Removed { .. }, _))));
}

#[test]
fn another_data_directory_with_the_id_of_a_voter_reports_no_removal() {
    let (known, _) = third(None);
    assert!(known.heeds_removal_by(NodeId(1), peer(1, 1).incarnation));
    assert!(!known.heeds_removal_by(NodeId(1), peer(1, 9).incarnation));
}
