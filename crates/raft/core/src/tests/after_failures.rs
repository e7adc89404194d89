//! Members after a disk lost data, after a crash at a bad moment, and among liars.

use blockraft_types::message::{CampaignId, ElectionPhase, Heartbeat, ReadRound, RequestVoteReply, VoteVerdict};
use blockraft_types::{
    BodyDigest, EntryKind, EntryMetadata, HardState, LogIndex, Membership, Message, NodeId, Position, Role, Term,
};

use super::cluster::voters;
use super::solo::{OTHER, PEER, SELF, Solo, append};
use crate::{Config, Input, PositionWithDigest, Raft};

const fn heartbeat(term: u64, commit: u64) -> Message {
    let commit = LogIndex(commit);
    let held_by_all = LogIndex::ZERO;
    Message::Heartbeat(Heartbeat { term: Term(term), round: ReadRound(1), commit, held_by_all })
}

/// The disk lost its last write, which had replaced these entries with the leader's. The leader relies on the
/// acknowledgement.
#[test]
pub(super) fn a_heartbeat_commits_only_what_appends_of_its_leader_have_proven() {
    let mut member = Solo::new(2, &[1, 1, 1]);
    member.hear(PEER, heartbeat(2, 3));
    assert_eq!(member.raft.commit_index(), LogIndex::ZERO, "an index alone says nothing of the entry");
    member.append(PEER, 2, &[1], &[2], 1);
    member.hear(PEER, heartbeat(2, 2));
    assert_eq!((member.raft.commit_index(), member.terms()), (LogIndex(2), [1, 2].into()));
}

/// The other members heard the leader and refused. Then the same leader comes back.
#[test]
pub(super) fn what_a_leader_has_proven_outlives_a_campaign_in_its_term() {
    let mut member = Solo::new(2, &[]);
    member.append(PEER, 2, &[], &[2], 0);
    while member.raft.role() == Role::Follower {
        member.step(Input::Tick);
    }
    assert_eq!((member.raft.role(), member.raft.term()), (Role::PreCandidate, Term(2)));
    member.hear(PEER, heartbeat(2, 1));
    assert_eq!((member.raft.role(), member.raft.commit_index()), (Role::Follower, LogIndex(1)));
}

/// The power failed after the snapshot was durable and before the term was.
#[test]
pub(super) fn a_term_that_is_known_by_a_snapshot_alone_is_written_down() {
    let mut member = Solo::new(5, &[]);
    let position = Position { term: Term(6), index: LogIndex(10) };
    member.log.anchor = PositionWithDigest { position, ..member.log.anchor };
    let hard_state = HardState { term: Term(6), voted_for: None };
    let restored = crate::RestoredState { hard_state, ..member.log.restored(SELF, LogIndex(10)) };
    member.raft = Raft::new(member.config, 3, restored).expect("a sound log");
    assert_eq!(member.log.hard_state.term, Term(5), "so says the disk");
    member.step(Input::Tick);
    assert_eq!(member.log.hard_state, hard_state);
}

/// Vote requests are sent only once the candidate's own vote is durable, so earlier responses are forged.
#[test]
pub(super) fn nobody_leads_by_votes_that_it_has_not_asked_for() {
    let mut member = Solo::new(1, &[1]);
    while member.raft.role() != Role::Candidate {
        member.step_unpersisted(Input::Tick);
        for from in [PEER, OTHER] {
            for (ballot, term) in [(ElectionPhase::PreVote, 2), (ElectionPhase::Vote, 2)] {
                for campaign in (0..5).map(CampaignId) {
                    let verdict = VoteVerdict::Granted;
                    let reply = RequestVoteReply { term: Term(term), ballot, campaign, verdict };
                    member.step_unpersisted(Input::Message { from, message: Message::RequestVoteReply(reply) });
                }
            }
        }
    }
    assert_eq!(member.raft.role(), Role::Candidate, "its own vote isn't durable");
    member.persist();
    assert_eq!(member.raft.role(), Role::Candidate, "nobody has answered what it asks now");
}

/// The forced recovery came amid a change to the single remaining voter. The change itself would have ended in the same
/// configuration, but then the leader would send its log to the removed members.
#[test]
pub(super) fn who_goes_on_alone_speaks_to_none_of_those_whom_it_lost() {
    let amid_a_change = Membership { outgoing: voters([1, 2, 3]).voters, ..voters([1]) };
    let mut member = Solo::of(amid_a_change, Config::default(), 1, &[1]);
    let last = member.log.last();
    let position = Position { term: Term(1), index: last.position.index.next() };
    let alone = Membership { removed_through: Some(NodeId(4)), ..voters([1]) };
    let kind = EntryKind::Membership(alone.into());
    member.log.heads.push(EntryMetadata::chained(last.chain, position, kind, 0, BodyDigest::of(&[])));
    let mut member = member.restarted();
    while member.raft.commit_index() <= position.index {
        member.tick(1);
    }
    member.tick(50);
    assert_eq!((member.raft.role(), member.take_said().len()), (Role::Leader, 0));
}

/// The other members live, and their leader takes this member for a follower. Compacted entries count as known here.
#[test]
pub(super) fn who_went_on_alone_acknowledges_nothing_to_those_whom_it_removed() {
    let alone = Membership { removed_through: Some(OTHER), ..voters([1]) };
    let mut member = Solo::of(alone, Config::default(), 5, &[]);
    let genesis = member.log.anchor;
    let position = Position { term: Term(5), index: LogIndex(10) };
    member.log.anchor = PositionWithDigest { position, ..genesis };
    let mut member = member.restarted_at(position.index);
    member.hear(PEER, Message::AppendEntries(append(genesis, 6, &[1, 1], &[6], 0)));
    let said = member.take_said();
    assert!(said.is_empty(), "{said:?}");
}
