use blockraft_transport::Peer;
use blockraft_types::message::{
    AppendEntriesReply, AppendVerdict, CampaignId, CampaignReason, ElectionPhase, Heartbeat, HeartbeatReply, ReadRound,
    ReplicationStreamEpoch, RequestVote, RequestVoteReply, VoteVerdict,
};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, Message, NodeId, Position, Term};

use super::{HighWaterMark, HighWaterMarks};

fn peer(node: u64, boot: u64) -> Peer {
    Peer { node: NodeId(node), incarnation: Incarnation::from_bytes([node as u8; 16]), boot: BootNonce(boot) }
}

fn members(nodes: &[u64]) -> Membership {
    Membership::of_voters(nodes.iter().map(|node| (NodeId(*node), peer(*node, 0).incarnation)))
}

fn named(term: u64) -> Message {
    let term = Term(term);
    let round = ReadRound(1);
    Message::HeartbeatReply(HeartbeatReply { term, round, waiting_for: None, last_durable: LogIndex(900) })
}

fn acknowledged(term: u64, index: u64) -> Message {
    let term = Term(term);
    let verdict = AppendVerdict::Matched { match_index: LogIndex(index) };
    Message::AppendEntriesReply(AppendEntriesReply { term, stream: ReplicationStreamEpoch(1), verdict })
}

fn asks(ballot: ElectionPhase) -> Message {
    let term = Term(9);
    let campaign = CampaignId(1);
    let last = Position::ZERO;
    Message::RequestVote(RequestVote { term, ballot, campaign, reason: CampaignReason::Timeout, last })
}

fn grants(ballot: ElectionPhase) -> Message {
    let term = Term(9);
    let campaign = CampaignId(1);
    Message::RequestVoteReply(RequestVoteReply { term, ballot, campaign, verdict: VoteVerdict::Granted })
}

fn past(term: u64, index: u64) -> HighWaterMark {
    HighWaterMark { term: Term(term), index: LogIndex(index), voted_for: None }
}

/// Node 1's mark for node 2 after the messages.
fn after<const N: usize>(said: [Message; N]) -> HighWaterMark {
    let mut witness = HighWaterMarks::default();
    for (boot, message) in (1..).zip(said) {
        witness.heard(NodeId(1), peer(2, boot), &message, &members(&[1, 2]));
    }
    assert_eq!(witness.recall(peer(1, 1)), HighWaterMark::default(), "nothing was seen of it");
    witness.recall(peer(2, 99))
}

#[test]
fn the_highest_term_and_what_was_acknowledged_in_it_are_remembered_over_restarts() {
    assert_eq!(after([acknowledged(7, 30), acknowledged(7, 20), named(7), named(5)]), past(7, 30));
    assert_eq!(
        after([acknowledged(7, 30), named(8)]),
        past(8, 0),
        "whose disk names term 8 made entry 30 durable before"
    );
    assert_eq!(after([named(8), acknowledged(7, 30)]), past(8, 0));
}

#[test]
fn neither_a_pre_vote_nor_who_grants_one_has_made_its_term_durable() {
    assert_eq!(after([asks(ElectionPhase::PreVote), grants(ElectionPhase::PreVote)]), past(0, 0));
}

#[test]
fn a_vote_is_remembered_by_who_got_it() {
    assert_eq!(after([grants(ElectionPhase::Vote)]), HighWaterMark { voted_for: Some(NodeId(1)), ..past(9, 0) });
    assert_eq!(
        after([asks(ElectionPhase::Vote)]),
        HighWaterMark { voted_for: Some(NodeId(2)), ..past(9, 0) },
        "it votes for itself"
    );
}

#[test]
fn unknown_peers_other_directories_and_those_who_left_are_not_remembered() {
    let mut witness = HighWaterMarks::default();
    let before = members(&[1, 2, 3]);
    witness.heard(NodeId(1), peer(4, 1), &named(7), &before);
    witness.heard(NodeId(1), peer(3, 1), &named(7), &before);
    let wiped = Peer { incarnation: Incarnation::from_bytes([0xee; 16]), ..peer(3, 2) };
    assert_eq!(witness.recall(wiped), HighWaterMark::default());
    let after = Membership { removed_through: Some(NodeId(3)), ..members(&[1, 2]) };
    witness.heard(NodeId(1), peer(2, 1), &named(7), &after);
    assert_eq!(witness.seen.len(), 1, "{witness:?}");
}

#[test]
fn a_member_lacks_something_if_its_term_its_vote_or_in_that_term_its_log_is_behind() {
    let voted = |node, past| HighWaterMark { voted_for: Some(NodeId(node)), ..past };
    assert!(!past(7, 40).lacks(past(7, 40)));
    assert!(!past(8, 10).lacks(past(7, 40)), "a leader of term 8 had it drop what was never committed");
    assert!(past(6, 99).lacks(past(7, 40)), "it may have voted in term 7");
    assert!(past(7, 39).lacks(past(7, 40)));
    assert!(!voted(2, past(7, 40)).lacks(past(7, 40)), "nobody else knows whom it voted for");
    assert!(!voted(2, past(7, 40)).lacks(voted(2, past(7, 0))));
    assert!(past(7, 40).lacks(voted(2, past(7, 0))), "it would vote again");
    assert!(voted(3, past(7, 40)).lacks(voted(2, past(7, 0))), "it did");
}

#[test]
fn a_leader_is_remembered_with_the_entries_that_all_hold_and_not_with_its_commit_index() {
    let beat = |commit, held_by_all| {
        let commit = LogIndex(commit);
        let held_by_all = LogIndex(held_by_all);
        Message::Heartbeat(Heartbeat { term: Term(7), round: ReadRound(1), commit, held_by_all })
    };
    // A new member holds nothing, so the index in the heartbeats falls.
    let remembered = after([beat(40, 30), beat(50, 0)]);
    assert!(past(7, 29).lacks(remembered));
    assert!(!past(7, 30).lacks(remembered), "followers commit entries that the leader is still writing");
}
