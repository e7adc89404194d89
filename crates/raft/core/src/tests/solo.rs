//! A single member, with the test speaking for all other members.

use std::vec::Vec;

use blockraft_types::message::{
    AppendEntries, AppendEntriesReply, AppendVerdict, CampaignId, CampaignReason, ElectionPhase, Heartbeat,
    HeartbeatReply, ReadRound, ReplicationStreamEpoch, RequestVote, RequestVoteReply, VoteVerdict,
};
use blockraft_types::{
    BodyDigest, ClusterId, EntryKind, EntryMetadata, GroupId, HardState, LogIndex, Membership, MembershipChange,
    MembershipChangeRefusal, Message, NodeId, PersistTicket, Position, Role, Term,
};

use super::cluster::voters;
use super::image::Image;
use crate::ready::{CommittedRange, MembershipChangeOutcome};
use crate::{
    Config, ConsensusAlarm, Input, MembershipChangeTicket, MessageAwaitingPersist, PositionWithDigest, Raft, Snapshot,
    SnapshotOffer,
};

pub(super) const SELF: NodeId = NodeId(1);
pub(super) const PEER: NodeId = NodeId(2);
pub(super) const OTHER: NodeId = NodeId(3);

/// A member, the log as seen by the driver, and all messages and requests since the test last looked.
#[derive(Debug)]
pub(super) struct Solo {
    pub(super) raft: Raft,
    pub(super) log: Image,
    pub(super) said: Vec<(NodeId, Message)>,
    pub(super) alarms: Vec<ConsensusAlarm>,
    pub(super) committed: Vec<CommittedRange>,
    pub(super) config: Config,
    wanted: Option<SnapshotOffer>,
    /// The responses to requested membership changes.
    pub(super) responses: Vec<Result<MembershipChangeOutcome, MembershipChangeRefusal>>,
    tickets: Vec<PersistTicket>,
    sealed: Vec<MessageAwaitingPersist>,
}

impl Solo {
    /// Node 1 of three, with entries of the given terms.
    pub(super) fn new(term: u64, entries: &[u64]) -> Self {
        Self::of(voters([1, 2, 3]), Config::default(), term, entries)
    }

    pub(super) fn of(membership: Membership, config: Config, term: u64, entries: &[u64]) -> Self {
        let genesis = PositionWithDigest::genesis(ClusterId::from_bytes([1; 16]), GroupId(0), &membership);
        let mut log = Image::empty(genesis, membership);
        log.hard_state = HardState { term: Term(term), voted_for: None };
        log.heads = entries_after(log.anchor, entries);
        let raft = Raft::new(config, 1, log.restored(SELF, LogIndex::ZERO)).expect("a sound log");
        Self {
            raft,
            log,
            said: Vec::new(),
            alarms: Vec::new(),
            committed: Vec::new(),
            config,
            wanted: None,
            responses: Vec::new(),
            tickets: Vec::new(),
            sealed: Vec::new(),
        }
    }

    /// The same member after a restart, with only the batches that were handed out.
    pub(super) fn restarted(self) -> Self {
        self.restarted_at(LogIndex::ZERO)
    }

    /// The same with a state machine that has applied up to `applied`.
    pub(super) fn restarted_at(self, applied: LogIndex) -> Self {
        let restored = self.log.restored(SELF, applied);
        let raft = Raft::new(self.config, 2, restored).expect("a sound log");
        Self { raft, said: Vec::new(), tickets: Vec::new(), sealed: Vec::new(), ..self }
    }

    /// Hands in an input; the effects wait for the disk.
    pub(super) fn step_unpersisted(&mut self, input: Input) {
        self.raft.step(input);
        loop {
            let ready = self.raft.take_ready();
            if ready.is_empty() {
                return;
            }
            if let Some(persist) = ready.persist {
                let reset = persist.reset.map(|point| {
                    let status = self.raft.status();
                    Snapshot { point, membership: status.membership, membership_index: status.membership_index }
                });
                self.log.write(reset.as_ref(), persist.hard_state, persist.truncate_from, &persist.heads);
                self.tickets.push(persist.ticket);
            }
            self.sealed.extend(ready.sealed);
            self.said.extend(ready.messages.into_iter().map(|out| (out.to, out.message)));
            self.wanted = ready.snapshot_wanted.or(self.wanted);
            self.alarms.extend(ready.alarms);
            self.responses.extend(ready.changes.into_iter().map(|response| response.outcome));
            self.committed.extend(ready.committed);
            for range in ready.appends {
                let heads = (range.prev.index.0 + 1..=range.last.0).filter_map(|index| self.log.head(LogIndex(index)));
                let prev = self.log.point(range.prev.index).expect("in the log");
                let (message, sent) = range.fill(prev.chain, heads.cloned().collect()).expect("its own log");
                self.said.push((range.to, Message::AppendEntries(message)));
                self.raft.step(Input::AppendSent(sent));
            }
        }
    }

    /// Makes all batches under way durable.
    pub(super) fn persist(&mut self) {
        while !self.tickets.is_empty() {
            let receipt = self.tickets.remove(0).redeem();
            for sealed in core::mem::take(&mut self.sealed) {
                match sealed.open(&receipt) {
                    Ok(opened) => self.said.push(opened),
                    Err(sealed) => self.sealed.push(sealed),
                }
            }
            self.step_unpersisted(Input::Persisted(receipt));
        }
    }

    pub(super) fn step(&mut self, input: Input) {
        self.step_unpersisted(input);
        self.persist();
    }

    pub(super) fn hear(&mut self, from: NodeId, message: Message) {
        self.step(Input::Message { from, message });
    }

    pub(super) fn tick(&mut self, times: u32) {
        (0..times).for_each(|_| self.step(Input::Tick));
    }

    /// The last requested snapshot since the last look.
    pub(super) fn take_wanted(&mut self) -> Option<SnapshotOffer> {
        self.wanted.take()
    }

    /// The messages since the last look.
    pub(super) fn take_said(&mut self) -> Vec<(NodeId, Message)> {
        core::mem::take(&mut self.said)
    }

    /// Lets the member win the next election with node 2's vote, and clears the messages.
    pub(super) fn lead(&mut self) {
        self.lead_with(&[PEER]);
    }

    /// Lets the member win the next election with the votes of `peers`, node 2 among them, and clears the messages.
    pub(super) fn lead_with(&mut self, peers: &[NodeId]) {
        while self.raft.role() != Role::PreCandidate {
            self.tick(1);
        }
        self.grant_all(peers);
        assert_eq!(self.raft.role(), Role::Leader);
        self.said.clear();
    }

    /// Grants all vote requests to node 2, with the votes of all `peers`, until no request is left.
    fn grant_all(&mut self, peers: &[NodeId]) {
        while let Some(request) = self.last_vote_request() {
            let term = request.term;
            let verdict = VoteVerdict::Granted;
            let reply = RequestVoteReply { term, ballot: request.ballot, campaign: request.campaign, verdict };
            self.said.clear();
            for peer in peers {
                self.hear(*peer, Message::RequestVoteReply(reply));
            }
        }
    }

    pub(super) fn last_vote_request(&self) -> Option<RequestVote> {
        self.said.iter().rev().find_map(|(to, message)| match message {
            Message::RequestVote(request) if *to == PEER => Some(*request),
            _ => None,
        })
    }

    /// An append from `from` as the leader of `term`: `entries` follow after a log with the terms of `before`.
    pub(super) fn append(&mut self, from: NodeId, term: u64, before: &[u64], entries: &[u64], leader_commit: u64) {
        let message = append(self.log.anchor, term, before, entries, leader_commit);
        self.hear(from, Message::AppendEntries(message));
    }

    pub(super) fn terms(&self) -> Vec<u64> {
        self.log.heads.iter().map(|head| head.position.term.0).collect()
    }

    /// The append responses since the last call.
    pub(super) fn take_append_responses(&mut self) -> Vec<AppendVerdict> {
        let responses = self.take_said().into_iter().filter_map(|(_, message)| match message {
            Message::AppendEntriesReply(AppendEntriesReply { verdict, .. }) => Some(verdict),
            _ => None,
        });
        responses.collect()
    }

    /// The vote responses since the last call.
    pub(super) fn take_vote_responses(&mut self) -> Vec<(Term, VoteVerdict)> {
        let responses = self.take_said().into_iter().filter_map(|(_, message)| match message {
            Message::RequestVoteReply(reply) => Some((reply.term, reply.verdict)),
            _ => None,
        });
        responses.collect()
    }

    /// Asks for another configuration and returns the response.
    pub(super) fn change(
        &mut self,
        change: MembershipChange,
    ) -> Result<MembershipChangeOutcome, MembershipChangeRefusal> {
        self.step(Input::ChangeMembership { ticket: MembershipChangeTicket(1), change });
        self.responses.pop().expect("every change is answered")
    }

    /// `peer` acknowledges the leader's log up to `match_index` in `stream`.
    pub(super) fn acknowledge(&mut self, peer: NodeId, stream: u64, match_index: u64) {
        let verdict = AppendVerdict::Matched { match_index: LogIndex(match_index) };
        let reply = AppendEntriesReply { term: self.raft.term(), stream: ReplicationStreamEpoch(stream), verdict };
        self.hear(peer, Message::AppendEntriesReply(reply));
    }
}

/// Entries of the given terms after `point`. Equal positions after equal entries give equal entries.
pub(super) fn entries_after(point: PositionWithDigest, terms: &[u64]) -> Vec<EntryMetadata> {
    let mut last = point;
    let mut heads = Vec::new();
    for term in terms {
        let position = Position { term: Term(*term), index: last.position.index.next() };
        let digest = BodyDigest::of(&position.index.0.to_le_bytes());
        let head = EntryMetadata::chained(last.chain, position, EntryKind::Command, 10, digest);
        last = PositionWithDigest { position, chain: head.chain };
        heads.push(head);
    }
    heads
}

pub(super) fn append(
    genesis: PositionWithDigest,
    term: u64,
    before: &[u64],
    entries: &[u64],
    leader_commit: u64,
) -> AppendEntries {
    let heads = entries_after(genesis, before);
    let prev = heads.last().map_or(genesis, |head| PositionWithDigest { position: head.position, chain: head.chain });
    AppendEntries {
        term: Term(term),
        stream: ReplicationStreamEpoch(1),
        prev: prev.position,
        prev_chain: prev.chain,
        heads: entries_after(prev, entries),
        leader_commit: LogIndex(leader_commit),
    }
}

pub(super) fn request_vote(ballot: ElectionPhase, term: u64, last: (u64, u64)) -> Message {
    Message::RequestVote(RequestVote {
        term: Term(term),
        ballot,
        campaign: CampaignId(1),
        reason: CampaignReason::Timeout,
        last: Position { term: Term(last.0), index: LogIndex(last.1) },
    })
}

pub(super) fn heartbeat(term: u64, round: u64, commit: u64) -> Message {
    let term = Term(term);
    let round = ReadRound(round);
    let commit = LogIndex(commit);
    Message::Heartbeat(Heartbeat { term, round, commit, held_by_all: LogIndex::ZERO })
}

pub(super) fn heartbeat_reply(term: u64, round: u64, last_durable: u64) -> Message {
    let term = Term(term);
    let round = ReadRound(round);
    let last_durable = LogIndex(last_durable);
    Message::HeartbeatReply(HeartbeatReply { term, round, waiting_for: None, last_durable })
}
