//! Progress that a group must make despite high-latency links, slow disks, and members that are down, leave or change
//! their address.

use blockraft_types::message::{ElectionPhase, RequestVoteReply, VoteVerdict};
use blockraft_types::{LogIndex, MembershipChange, Message, NodeId, Role, Term};

use super::cluster::{incarnation, voters};
use super::solo::{OTHER, PEER, SELF, Solo, heartbeat_reply};
use crate::ready::MembershipChangeOutcome;
use crate::{Config, Input};

/// Heartbeat responses overtake an acknowledgement that waits for a disk. The leader sends again, in another stream.
#[test]
pub(super) fn an_acknowledgement_counts_however_often_the_leader_has_sent_again() {
    let mut leader = Solo::new(0, &[]);
    leader.lead();
    let sends_again = |leader: &Solo| {
        leader.said.iter().any(|said| matches!(said, (PEER, Message::AppendEntries(append)) if append.stream.0 > 1))
    };
    for round in 1..10 {
        leader.tick(5);
        leader.hear(PEER, heartbeat_reply(1, round, 0));
    }
    assert!(sends_again(&leader), "what it sent counts as lost");
    leader.acknowledge(PEER, 1, 1);
    assert_eq!(leader.raft.commit_index(), LogIndex(1));
}

/// Vote requests are sent only once the candidate's own vote is durable, so no response can have arrived yet.
#[test]
pub(super) fn a_candidate_gives_its_disk_the_time_that_a_vote_takes() {
    let mut member = Solo::new(0, &[]);
    while member.raft.role() != Role::PreCandidate {
        member.tick(1);
    }
    let granted = |member: &Solo| {
        let request = member.last_vote_request().expect("it asks");
        let term = request.term;
        let ballot = request.ballot;
        let campaign = request.campaign;
        let verdict = VoteVerdict::Granted;
        (ballot, Message::RequestVoteReply(RequestVoteReply { term, ballot, campaign, verdict }))
    };
    let (_, message) = granted(&member);
    member.step_unpersisted(Input::Message { from: PEER, message });
    (0..1_000).for_each(|_| member.step_unpersisted(Input::Tick));
    assert_eq!((member.raft.role(), member.raft.term()), (Role::Candidate, Term(1)));
    member.persist();
    let (ballot, message) = granted(&member);
    assert_eq!(ballot, ElectionPhase::Vote);
    member.hear(PEER, message);
    assert_eq!(member.raft.role(), Role::Leader);
}

/// One voter is gone, and the other lacks too many entries to win an election: only this leader can help it catch up.
#[test]
pub(super) fn a_leader_that_nobody_can_replace_stays() {
    let mut leader = Solo::new(0, &[]);
    leader.lead();
    for round in 1..500 {
        leader.hear(PEER, heartbeat_reply(1, round, 0));
        leader.tick(5);
    }
    assert_eq!((leader.raft.role(), leader.raft.term()), (Role::Leader, Term(1)));
}

/// The entry that leaves the joint configuration would make the other members refuse the target of the transfer.
#[test]
pub(super) fn who_is_told_to_campaign_lacks_nothing_that_is_appended_later() {
    let mut leader = Solo::of(voters([1, 2, 3, 4]), Config::default(), 0, &[]);
    leader.lead_with(&[PEER, OTHER]);
    [PEER, OTHER].into_iter().for_each(|peer| leader.acknowledge(peer, 1, 1));
    leader.change(remove(NodeId(4))).expect("it may go");
    leader.step(Input::TransferLeadership { to: PEER });
    leader.acknowledge(PEER, 1, 2);
    assert_eq!(told_to_campaign(&leader), [], "the change isn't committed yet");
    leader.acknowledge(OTHER, 1, 2);
    assert_eq!(told_to_campaign(&leader), [PEER]);
    assert_eq!((leader.raft.commit_index(), leader.raft.last().index), (LogIndex(2), LogIndex(2)));
}

#[test]
pub(super) fn a_leader_that_is_removed_hands_over_to_the_one_that_was_asked_for() {
    let mut leader = Solo::new(0, &[]);
    leader.lead();
    [PEER, OTHER].into_iter().for_each(|peer| leader.acknowledge(peer, 1, 1));
    leader.change(remove(SELF)).expect("it may go");
    [PEER, OTHER].into_iter().for_each(|peer| leader.acknowledge(peer, 1, 2));
    assert_eq!(leader.raft.last().index, LogIndex(3), "the joint configuration is left");
    leader.step(Input::TransferLeadership { to: PEER });
    [PEER, OTHER].into_iter().for_each(|peer| leader.acknowledge(peer, 1, 3));
    assert_ne!(leader.raft.role(), Role::Leader);
    assert!(told_to_campaign(&leader).iter().all(|node| *node == PEER), "{:?}", told_to_campaign(&leader));
}

#[test]
pub(super) fn a_member_is_reached_where_it_moved_to() {
    let mut leader = Solo::new(0, &[]);
    leader.lead();
    leader.acknowledge(PEER, 1, 1);
    let address = Some("10.0.0.9:4001".into());
    let moved = leader.change(MembershipChange::AddLearner { node: PEER, incarnation: incarnation(PEER), address });
    assert!(matches!(moved, Ok(MembershipChangeOutcome::Begun { .. })), "{moved:?}");
    let addresses = leader.raft.status().membership.addresses;
    assert_eq!(addresses.get(&PEER).map(|address| &**address), Some("10.0.0.9:4001"));
}

fn remove(node: NodeId) -> MembershipChange {
    MembershipChange::Reconfigure { promote: [].into(), remove: [node].into() }
}

fn told_to_campaign(leader: &Solo) -> std::vec::Vec<NodeId> {
    let told = leader.said.iter().filter(|(_, message)| matches!(message, Message::TimeoutNow(_)));
    told.map(|(to, _)| *to).collect()
}
