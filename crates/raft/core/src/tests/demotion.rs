//! Requests for a set of voters, which promote and demote in one step.

use std::collections::BTreeSet;
use std::vec::Vec;

use blockraft_types::{LogIndex, MembershipChange, MembershipChangeRefusal, Message, NodeId, Role};

use super::cluster::Cluster;
use super::membership::{NEW, ids, leader_with_learner, reconfigure};
use super::solo::{OTHER, PEER, SELF, Solo, heartbeat_reply};
use crate::ready::MembershipChangeOutcome;
use crate::{Config, Input, MembershipChangeTicket};

type ChangeResult = Result<MembershipChangeOutcome, MembershipChangeRefusal>;

impl Cluster {
    pub(super) fn set_voters(
        &mut self,
        id: NodeId,
        voters: &BTreeSet<NodeId>,
        based_on: LogIndex,
    ) -> Option<ChangeResult> {
        let ticket = MembershipChangeTicket(self.ticket());
        self.nodes.get_mut(&id)?.raft.as_mut()?.set_voters(ticket, voters, based_on);
        self.settle(id);
        self.changes.remove(&ticket)
    }
}

fn set_voters(member: &mut Solo, voters: &[u64], based_on: u64) -> ChangeResult {
    member.raft.set_voters(
        MembershipChangeTicket(1),
        &voters.iter().copied().map(NodeId).collect(),
        LogIndex(based_on),
    );
    // Any input makes the harness take the effects.
    member.step(Input::TransferLeadership { to: SELF });
    member.responses.pop().expect("every change is answered")
}

fn acknowledge(leader: &mut Solo, peers: &[NodeId], index: u64) {
    peers.iter().for_each(|peer| leader.acknowledge(*peer, 1, index));
}

/// The outgoing voters, the voters and the learners.
fn roles(member: &Solo) -> [Vec<u64>; 3] {
    let membership = member.raft.membership();
    [&membership.outgoing, &membership.voters, &membership.learners].map(ids)
}

#[test]
fn a_demoted_voter_counts_until_the_joint_configuration_is_left_and_stays_a_member() {
    let mut leader = leader_with_learner();
    set_voters(&mut leader, &[1, 4], 2).unwrap();
    assert_eq!(roles(&leader), [&[1, 2, 3][..], &[1, 4], &[2, 3]]);
    acknowledge(&mut leader, &[NEW], 3);
    assert_eq!(leader.raft.commit_index(), LogIndex(2), "the new majority alone commits nothing");
    acknowledge(&mut leader, &[PEER], 3);
    assert_eq!(roles(&leader), [&[][..], &[1, 4], &[2, 3]]);
    acknowledge(&mut leader, &[PEER, OTHER], 4);
    assert_eq!(leader.raft.commit_index(), LogIndex(3), "learners aren't counted");
    acknowledge(&mut leader, &[NEW], 4);
    assert_eq!(set_voters(&mut leader, &[1, 4], 4), Ok(MembershipChangeOutcome::AlreadySo));
    assert_eq!((leader.raft.membership().removed_through, leader.raft.status().progress.len()), (None, 3));
}

#[test]
fn a_demoted_leader_hands_over_and_never_campaigns() {
    let mut leader = leader_with_learner();
    set_voters(&mut leader, &[2, 3], 2).unwrap();
    (3..=4).for_each(|index| acknowledge(&mut leader, &[NEW, PEER, OTHER], index));
    let asked = leader.take_said().into_iter().filter(|(_, message)| matches!(message, Message::TimeoutNow(_)));
    assert!(matches!(asked.collect::<Vec<_>>()[..], [(PEER | OTHER, _)]));
    leader.tick(500);
    assert_eq!((leader.raft.role(), leader.take_said().len()), (Role::Learner, 0));
    assert_eq!(set_voters(&mut leader, &[1], 4), Err(MembershipChangeRefusal::NotLeader { leader: None }));
}

#[test]
fn a_later_leader_finishes_a_demotion_from_the_joint_configuration_alone() {
    let mut first = leader_with_learner();
    set_voters(&mut first, &[1, 2], 2).unwrap();
    let mut later = Solo::of(first.raft.membership().clone(), Config::default(), 0, &[]);
    later.lead();
    acknowledge(&mut later, &[PEER], 1);
    assert_eq!(roles(&later), [&[][..], &[1, 2], &[3, 4]]);
}

#[test]
fn a_reverted_demotion_leaves_the_configuration_as_it_was() {
    let mut leader = leader_with_learner();
    let before = leader.raft.membership().clone();
    set_voters(&mut leader, &[2, 4], 2).unwrap();
    leader.change(MembershipChange::Revert).unwrap();
    assert_eq!(*leader.raft.membership(), before);
}

#[test]
fn a_late_request_is_refused_even_if_the_voters_are_the_same_again() {
    let mut leader = leader_with_learner();
    set_voters(&mut leader, &[1, 2], 2).unwrap();
    assert_eq!(set_voters(&mut leader, &[1, 3], 2), Err(MembershipChangeRefusal::InProgress { index: LogIndex(3) }));
    (3..=4).for_each(|index| acknowledge(&mut leader, &[PEER, OTHER], index));
    leader.change(reconfigure(&[OTHER], &[])).unwrap();
    (5..=6).for_each(|index| acknowledge(&mut leader, &[PEER, OTHER], index));
    assert_eq!(set_voters(&mut leader, &[1, 2], 2), Err(MembershipChangeRefusal::Outdated { index: LogIndex(6) }));
}

#[test]
fn voters_must_be_members_with_a_majority_that_responds() {
    let mut leader = leader_with_learner();
    assert_eq!(set_voters(&mut leader, &[], 2), Err(MembershipChangeRefusal::NoVoters));
    assert_eq!(set_voters(&mut leader, &[1, 9], 2), Err(MembershipChangeRefusal::NotAMember { node: NodeId(9) }));
    for _ in 0..leader.raft.election_ticks_max() + 1 {
        leader.hear(PEER, heartbeat_reply(1, 1, 2));
        leader.tick(1);
    }
    assert_eq!(set_voters(&mut leader, &[1, 3], 2), Err(MembershipChangeRefusal::QuorumSilent));
}
