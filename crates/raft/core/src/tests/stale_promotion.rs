//! A promotion that only a former leader holds must not leave the other members without a leader.

use blockraft_types::{LogIndex, Membership, MembershipChange, Message, NodeId};

use super::cluster::{Cluster, Envelope, incarnation, voters};
use super::solo::{OTHER, PEER, Solo, heartbeat_reply};
use crate::{Config, ConsensusAlarm};

const LEARNER: NodeId = NodeId(4);

#[test]
fn two_of_three_voters_elect_a_leader_although_one_holds_a_stale_promotion() {
    (0..20).for_each(a_promotion_outlives_its_leader);
}

/// The first leader appends a promotion that reaches no member. The second leader reaches only the learner, and is then
/// lost for ever. The first leader now has the best log of the voters, and needs the learner's vote.
pub(super) fn a_promotion_outlives_its_leader(seed: u64) {
    let mut cluster = Cluster::new(with_learner(), Config::default(), seed);
    run(&mut cluster, 100, |_| true);
    let first = cluster.leader().expect("a healthy group elects a leader");
    let promotion = MembershipChange::Reconfigure { promote: [LEARNER].into(), remove: [].into() };
    assert!(matches!(cluster.change(first, promotion), Some(Ok(_))));
    cluster.persist(first, usize::MAX);
    cluster.crash(first, 0);
    cluster.sent.clear();

    let passes = |envelope: &Envelope| envelope.to == LEARNER || !matches!(envelope.message, Message::AppendEntries(_));
    run(&mut cluster, 200, passes);
    let second = cluster.leader().expect("two of three voters elect a leader");
    cluster.crash(second, 0);
    cluster.restart(first);
    let committed = cluster.committed();

    run(&mut cluster, 500, |_| true);
    assert!(cluster.leader().is_some(), "two of three voters are up, and elect no leader");
    assert!(committed < cluster.committed());
}

#[test]
fn a_learner_gets_entries_from_the_first_commit_of_the_term_and_is_not_called_frozen_before() {
    let mut leader = Solo::of(with_learner(), Config::default(), 0, &[]);
    leader.lead();
    for round in 1..200 {
        [PEER, LEARNER].into_iter().for_each(|peer| leader.hear(peer, heartbeat_reply(1, round, 0)));
        leader.tick(5);
    }
    assert!(!is_served(&leader, LEARNER));
    let is_frozen = |node| {
        leader.alarms.iter().any(|alarm| matches!(alarm, ConsensusAlarm::FollowerFrozen { peer, .. } if *peer == node))
    };
    assert!(is_frozen(PEER) && !is_frozen(LEARNER), "{:?}", leader.alarms);
    leader.acknowledge(PEER, 1, 1);
    assert_eq!(leader.raft.commit_index(), LogIndex(1));
    assert!(is_served(&leader, LEARNER));
}

#[test]
fn a_removed_member_gets_entries_however_late_the_first_commit_of_the_term_comes() {
    let mut leader = Solo::new(0, &[]);
    leader.lead();
    leader.acknowledge(PEER, 1, 1);
    leader.change(MembershipChange::Reconfigure { promote: [].into(), remove: [OTHER].into() }).expect("it may go");
    leader.acknowledge(PEER, 1, 2);
    leader.acknowledge(PEER, 1, 3);
    let mut heir = leader.restarted_at(LogIndex(3));
    heir.lead();
    for round in 1..200 {
        heir.hear(PEER, heartbeat_reply(2, round, 3));
        heir.tick(5);
    }
    assert!(!is_served(&heir, OTHER));
    heir.acknowledge(PEER, 1, 4);
    assert!(is_served(&heir, OTHER));
}

fn is_served(leader: &Solo, peer: NodeId) -> bool {
    leader.said.iter().any(|(to, message)| *to == peer && matches!(message, Message::AppendEntries(_)))
}

fn with_learner() -> Membership {
    let mut membership = voters([1, 2, 3]);
    membership.learners.insert(LEARNER, incarnation(LEARNER));
    membership
}

/// Lets `ticks` pass, with disks that write at once. Only the messages that pass arrive.
fn run(cluster: &mut Cluster, ticks: u32, passes: impl Fn(&Envelope) -> bool) {
    for _ in 0..ticks {
        for id in cluster.ids() {
            if cluster.is_up(id) {
                cluster.tick(id);
                cluster.persist(id, usize::MAX);
            }
        }
        for envelope in core::mem::take(&mut cluster.sent).into_iter().filter(&passes) {
            cluster.deliver(envelope);
        }
    }
}
