//! `Raft`, the state machine of one member, which takes inputs and produces effects.
//!
//! This file hands each input to the current role and performs the transition that the role requests. The rules about
//! terms that all messages share are here as well (Raft paper, section 5.1).

mod effects;
mod points;

use alloc::collections::{BTreeMap, BTreeSet};

use blockraft_types::message::{
    AppendEntriesReply, AppendVerdict, CampaignReason, ConflictHint, ElectionPhase, HeartbeatReply,
    InstallSnapshotReply, ReadRound, ReplicationStreamEpoch, RequestVote, RequestVoteReply, VoteVerdict,
};
use blockraft_types::{
    LogIndex, LostLogTail, Membership, MembershipChangeRefusal, Message, NodeId, Position, Role, Term,
};

use crate::alarm::ConsensusAlarm;
use crate::candidate::Candidate;
use crate::config::Config;
use crate::durability::PersistTracker;
use crate::election_clock::ElectionClock;
use crate::follower::Follower;
use crate::input::{BodySizeAndDigest, Input, MembershipChangeTicket, ProposalTicket, ReadTicket};
use crate::leader::Leader;
use crate::log_view::LogView;
use crate::member::{MemberState, RestoredMemberState, SnapshotInstallOutcome};
use crate::ready::{
    ActiveMembership, MembershipChangeResponse, MembershipStatus, ProposalRefusal, ReadRefusal, RefusedProposal,
    RefusedRead, RoleChange,
};
use crate::reconfiguration::MembershipChangeRequest;
use crate::recovery::LostTailRecovery;
use crate::restored::{RestoreError, RestoredState};
use crate::snapshot::Snapshot;
use crate::status::Status;
use crate::transit::MessageTransitProgress;
use crate::transition::RoleTransition;

/// One member of one group.
///
/// A plain value: `Raft` can be cloned, compared, hashed and printed, and the same inputs in the same order lead to the
/// same effects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    member: MemberState,
    role: RoleState,
    /// The role, term and leader as reported in the last [`Ready`](crate::Ready).
    told_state: RoleChange,
    told_membership: ActiveMembership,
}

/// The role-specific state. Learners use the follower state, and pre-candidates the candidate state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RoleState {
    Follower(Follower),
    Candidate(Candidate),
    Leader(Leader),
}

impl Raft {
    /// Creates a member from its durable state.
    ///
    /// `seed` is the only source of randomness: draw the seed from the operating system, or fix it to repeat a run.
    ///
    /// # Errors
    ///
    /// When the parts of `restored` contradict each other: the directory is damaged or belongs to another member. Also
    /// when the log lost its end in a group that can't recover from the loss.
    pub fn new(config: Config, seed: u64, restored: RestoredState) -> Result<Self, RestoreError> {
        let (memberships, commit_index) = restored.check()?;
        let RestoredState { id, group, hard_state, anchor, last, terms, applied, tail, lost_tail, .. } = restored;
        let log = LogView::new(anchor, last, terms, &tail, config.options().uncommitted_entries_max);
        let mut durability = PersistTracker::new(config, group, last.position.index);
        // A snapshot can become durable before the hard state with its term does. After a crash in between, the
        // restored term comes only from the snapshot, so persist the hard state now.
        if hard_state.voted_for.is_none()
            && Term::default() < hard_state.term
            && hard_state.term == anchor.position.term
        {
            durability.change_hard_state();
        }
        let clock = ElectionClock::new(config.options(), seed);
        let recovery = LostTailRecovery::of(lost_tail, last.position.term);
        let memory = RestoredMemberState { hard_state, applied_index: applied, commit_index, recovery };
        let mut member = MemberState::new(id, config, log, memberships, durability, clock, memory);
        member.begin_recovery().map_err(|lost| RestoreError::Irrecoverable { id, lost })?;
        let role = RoleState::Follower(Follower::of(None));
        let told_membership = active_membership(&member);
        let told_state = RoleChange { role: role.name(&member), term: hard_state.term, leader: None };
        Ok(Self { member, role, told_state, told_membership })
    }

    /// Processes one input.
    ///
    /// `step` cannot fail: an unsuitable input is dropped, refused, or reported as a [`ConsensusAlarm`]. No effect is performed
    /// before [`take_ready`](Self::take_ready).
    pub fn step(&mut self, input: Input) {
        match input {
            Input::Tick => self.tick(),
            Input::Message { from, message } if from != self.member.id => self.receive(from, message),
            Input::Message { .. } => {}
            Input::Propose { ticket, bodies } => self.propose(ticket, &bodies),
            Input::ChangeMembership { ticket, change } => {
                self.change_members(ticket, MembershipChangeRequest::Change(&change));
            }
            Input::Read { ticket } => match &mut self.role {
                RoleState::Leader(leader) => leader.read(&mut self.member, ticket),
                RoleState::Follower(_) | RoleState::Candidate(_) => self.refuse_read(ticket),
            },
            Input::TransferLeadership { to } => {
                if let RoleState::Leader(leader) = &mut self.role {
                    leader.transfer(&mut self.member, to);
                }
            }
            Input::Persisted(receipt) => {
                self.member.persisted(receipt);
                self.persisted();
            }
            Input::Applied { index } => self.member.applied(index),
            Input::Compacted(point) => self.member.compacted(point),
            Input::InstallSnapshot(snapshot) => self.install(snapshot),
            Input::AppendSent(sent) => match &mut self.role {
                RoleState::Leader(leader) if sent.term == self.member.term() => leader.append_sent(sent),
                RoleState::Leader(_) | RoleState::Follower(_) | RoleState::Candidate(_) => {}
            },
            Input::Unreachable { peer } => {
                if let RoleState::Leader(leader) = &mut self.role {
                    leader.unreachable(peer);
                }
            }
            Input::StorageStalled => {
                if self.member.disk_stalled() && !matches!(self.role, RoleState::Follower(_)) {
                    self.perform(RoleTransition::Follow { leader: None });
                }
            }
            Input::PayloadWaiting { index } => {
                if let RoleState::Follower(follower) = &mut self.role {
                    follower.payload_waiting(index);
                }
            }
        }
    }

    /// Handles a proposal like [`Input::Propose`], but borrows `bodies`, which saves the caller an allocation.
    pub fn propose(&mut self, ticket: ProposalTicket, bodies: &[BodySizeAndDigest]) {
        match &mut self.role {
            RoleState::Leader(leader) => leader.propose(&mut self.member, ticket, bodies),
            RoleState::Follower(_) | RoleState::Candidate(_) => self.refuse_proposal(ticket),
        }
    }

    /// Asks that exactly `voters` vote: listed learners are promoted and other voters demoted to learners, in one step.
    ///
    /// `based_on` is the [index](ActiveMembership::index) of the committed configuration that the caller has seen. If
    /// another one is active, the request is refused as [`MembershipChangeRefusal::Outdated`], so it never undoes a later change.
    /// Otherwise it is handled and reported like an [`Input::ChangeMembership`].
    pub fn set_voters(&mut self, ticket: MembershipChangeTicket, voters: &BTreeSet<NodeId>, based_on: LogIndex) {
        self.change_members(ticket, MembershipChangeRequest::Voters { voters, based_on });
    }

    fn change_members(&mut self, ticket: MembershipChangeTicket, request: MembershipChangeRequest<'_>) {
        match &mut self.role {
            RoleState::Leader(leader) => leader.change_members(&mut self.member, ticket, request),
            RoleState::Follower(_) | RoleState::Candidate(_) => self.refuse_change(ticket),
        }
    }

    #[doc(hidden)]
    pub const fn prefer_successor(&mut self, node: Option<NodeId>) {
        if let RoleState::Leader(leader) = &mut self.role {
            leader.preferred = node;
        }
    }

    /// Records that a large message of `term`, to or from `peer`, is making progress. Ignored unless `term` is the
    /// current term.
    pub fn in_transit(&mut self, peer: NodeId, term: Term, transit: MessageTransitProgress) {
        if term != self.member.term() || peer == self.member.id {
            return;
        }
        if transit == MessageTransitProgress::AppendArriving {
            self.follow(peer, term);
        } else if let RoleState::Leader(leader) = &mut self.role {
            leader.in_transit(peer, transit);
        }
    }

    /// Returns the active configuration if it, or whether it is committed, has changed since the last call.
    fn take_membership(&mut self) -> Option<ActiveMembership> {
        let member = &self.member;
        let told = &self.told_membership;
        let is_told = (told.index, told.membership_status) == (member.membership_index(), membership_status(member));
        // Compare the member lists only for an uncommitted configuration: a committed one is never replaced by another
        // at the same index.
        if is_told && (told.membership_status == MembershipStatus::Committed || told.membership == *member.membership())
        {
            return None;
        }
        self.told_membership = active_membership(member);
        Some(self.told_membership.clone())
    }

    fn state(&self) -> RoleChange {
        RoleChange { role: self.role(), term: self.term(), leader: self.leader() }
    }

    fn tick(&mut self) {
        self.member.tick();
        let transition = match &mut self.role {
            RoleState::Follower(follower) => follower.tick(&mut self.member),
            RoleState::Candidate(candidate) => candidate.tick(&mut self.member),
            RoleState::Leader(leader) => leader.tick(&mut self.member),
        };
        self.perform(transition);
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        let named = message.term();
        let own = self.member.term();
        match message {
            Message::RequestVote(request) => self.receive_vote_request(from, request),
            Message::RequestVoteReply(reply) => self.receive_vote_reply(from, reply),

            // Reply to a stale leader with the current term; otherwise the members that still follow it might never
            // learn of that term. The replies use stream or round zero, which no leader uses, so they match no request
            // even if the receiver has become the current term's leader when they arrive.
            Message::AppendEntries(append) if named < own => {
                let last = self.member.log.last().position;
                let hint = ConflictHint { term: None, first_index: last.index.next(), last };
                let verdict = AppendVerdict::Conflict { prev_index: append.prev.index, hint };
                let reply = AppendEntriesReply { term: own, stream: ReplicationStreamEpoch(0), verdict };
                self.member.send(from, Message::AppendEntriesReply(reply));
            }
            Message::Heartbeat(_) if named < own => {
                let last_durable = self.member.durability.kept_index();
                let reply = HeartbeatReply { term: own, round: ReadRound(0), waiting_for: None, last_durable };
                self.member.send(from, Message::HeartbeatReply(reply));
            }
            Message::InstallSnapshot(_) if named < own => {
                let reply = InstallSnapshotReply { term: own, stream: ReplicationStreamEpoch(0), last: Position::ZERO };
                self.member.send(from, Message::InstallSnapshotReply(reply));
            }

            Message::AppendEntries(append) => {
                if let Some((follower, member)) = self.follow(from, named) {
                    follower.append(member, from, append);
                }
            }
            Message::Heartbeat(heartbeat) => {
                if let Some((follower, member)) = self.follow(from, named) {
                    follower.heartbeat(member, from, heartbeat);
                }
            }
            Message::InstallSnapshot(offer) => {
                if let Some((follower, member)) = self.follow(from, named) {
                    follower.snapshot_offered(member, from, offer);
                }
            }
            Message::TimeoutNow(timeout_now) => match &self.role {
                RoleState::Follower(follower) if named == own => {
                    let transition = follower.timeout_now(&self.member, from, timeout_now);
                    self.perform(transition);
                }
                RoleState::Follower(_) | RoleState::Candidate(_) | RoleState::Leader(_) => {}
            },

            Message::AppendEntriesReply(_) | Message::HeartbeatReply(_) | Message::InstallSnapshotReply(_)
                if own < named =>
            {
                self.hear_later_term(from, named);
            }
            Message::AppendEntriesReply(_) | Message::HeartbeatReply(_) | Message::InstallSnapshotReply(_)
                if named < own => {}
            Message::AppendEntriesReply(reply) => {
                if let RoleState::Leader(leader) = &mut self.role {
                    let transition = leader.on_append_response(&mut self.member, from, &reply);
                    self.perform(transition);
                }
            }
            Message::HeartbeatReply(reply) => {
                if let RoleState::Leader(leader) = &mut self.role {
                    leader.on_heartbeat_response(&mut self.member, from, reply);
                }
            }
            Message::InstallSnapshotReply(reply) => {
                if let RoleState::Leader(leader) = &mut self.role {
                    let transition = leader.on_snapshot_response(&mut self.member, from, reply);
                    self.perform(transition);
                }
            }
        }
    }

    fn receive_vote_request(&mut self, from: NodeId, request: RequestVote) {
        let hears_leader = match &self.role {
            RoleState::Follower(follower) => follower.hears_leader(&self.member),
            RoleState::Candidate(_) => false,
            RoleState::Leader(_) => true,
        };
        // Raft paper, section 6; thesis 4.2.3: a member in contact with a leader refuses all candidates, unless the
        // leader itself hands over.
        if hears_leader && request.reason == CampaignReason::Timeout {
            return self.member.reply_to_vote(from, request, VoteVerdict::Refused);
        }
        if request.ballot == ElectionPhase::Vote && self.member.term() < request.term {
            self.enter_term(request.term, None);
        }
        let verdict = self.member.respond_to_vote(from, request);
        if request.ballot == ElectionPhase::Vote && verdict == VoteVerdict::Granted {
            self.member.clock.rewind();
            if let RoleState::Candidate(_) = self.role {
                self.perform(RoleTransition::Follow { leader: None });
            }
        }
    }

    fn receive_vote_reply(&mut self, from: NodeId, reply: RequestVoteReply) {
        self.member.on_vote_response(from, reply.campaign);
        // Don't adopt the term of a granted pre-vote, which no member has entered yet. A refusal contains the voter's
        // real term.
        let hypothetical = reply.ballot == ElectionPhase::PreVote && reply.verdict == VoteVerdict::Granted;
        if self.member.term() < reply.term && !hypothetical {
            return self.hear_later_term(from, reply.term);
        }
        if let RoleState::Candidate(candidate) = &mut self.role {
            let transition = candidate.on_response(&mut self.member, from, reply);
            self.perform(transition);
        }
    }

    /// Follows `from` in `term`, which is at least the current term, if `from` can be the leader.
    ///
    /// This member never follows a leader whose removal it knows to be committed. After a forced recovery, the former
    /// members may still be alive and have a leader. This member would acknowledge that leader's entries at indexes
    /// that it has compacted, because it can no longer see that its own entries there were different.
    fn follow(&mut self, from: NodeId, term: Term) -> Option<(&mut Follower, &mut MemberState)> {
        if self.member.memberships.has_removed(from) {
            return None;
        }
        if self.member.term() < term {
            self.enter_term(term, Some(from));
        }
        if let RoleState::Candidate(_) = self.role {
            self.perform(RoleTransition::Follow { leader: Some(from) });
        }
        let member = &mut self.member;
        match &mut self.role {
            RoleState::Follower(follower) => follower.recognises(member, from).then_some((follower, member)),
            RoleState::Candidate(_) => None,
            RoleState::Leader(_) => {
                let known = member.id;
                member.alarm(ConsensusAlarm::TwoLeaders { term, known, other: from });
                None
            }
        }
    }

    fn persisted(&mut self) {
        let transition = match &mut self.role {
            RoleState::Follower(_) => RoleTransition::Stay,
            RoleState::Candidate(candidate) => candidate.count(&mut self.member),
            RoleState::Leader(leader) => leader.advance_commit(&mut self.member),
        };
        self.perform(transition);
    }

    /// Installs a snapshot, unless this member is the leader, which has all committed entries. If the snapshot's term
    /// is later, the member enters that term first: a committed entry proves that its term has begun.
    fn install(&mut self, snapshot: Snapshot) {
        let position = snapshot.point.position;
        if self.member.term() < position.term {
            self.enter_term(position.term, None);
        }
        let leads = matches!(self.role, RoleState::Leader(_));
        if leads || self.member.install(snapshot) == SnapshotInstallOutcome::Unneeded {
            self.member.outbox.snapshot_unneeded = Some(position);
        }
        if let RoleState::Follower(follower) = &self.role {
            follower.respond_to_offer(&mut self.member);
        }
    }

    fn refuse_proposal(&mut self, ticket: ProposalTicket) {
        let reason = ProposalRefusal::NotLeader { leader: self.leader() };
        self.member.outbox.refused.push(RefusedProposal { ticket, reason });
    }

    fn refuse_change(&mut self, ticket: MembershipChangeTicket) {
        let outcome = Err(MembershipChangeRefusal::NotLeader { leader: self.leader() });
        self.member.outbox.changes.push(MembershipChangeResponse { ticket, outcome });
    }

    fn refuse_read(&mut self, ticket: ReadTicket) {
        let reason = ReadRefusal::NotLeader { leader: self.leader() };
        self.member.outbox.refused_reads.push(RefusedRead { ticket, reason });
    }

    /// Handles a response with a later term. Only a current member's response ends the current term: removed members
    /// still get messages (`removed_members`), but the leader doesn't step down for them.
    fn hear_later_term(&mut self, from: NodeId, term: Term) {
        if self.member.membership().incarnation(from).is_some() {
            self.enter_term(term, None);
        }
    }

    /// A higher term was seen: the member becomes a follower in that term.
    fn enter_term(&mut self, term: Term, leader: Option<NodeId>) {
        self.member.enter_term(term);
        self.perform(RoleTransition::Follow { leader });
    }

    /// Performs a requested transition. Winning a pre-vote or a vote may request the next transition at once, up to
    /// three in a row.
    fn perform(&mut self, transition: RoleTransition) {
        let mut next = transition;
        loop {
            next = match next {
                RoleTransition::Stay => return,
                RoleTransition::Follow { leader } => {
                    self.member.clock.redraw();
                    self.become_role(RoleState::Follower(Follower::of(leader)));
                    return;
                }
                RoleTransition::PreCampaign => {
                    let Some(term) = self.member.next_term() else { return };
                    let candidate = Candidate::begin_pre_vote(&mut self.member, term);
                    self.become_candidate(candidate)
                }
                RoleTransition::Campaign { reason } => {
                    let Some(term) = self.member.next_term() else { return };
                    self.member.enter_term(term);
                    let candidate = Candidate::begin_vote(&mut self.member, reason);
                    self.become_candidate(candidate)
                }
                RoleTransition::Lead => {
                    let leader = Leader::begin(&mut self.member);
                    self.become_role(RoleState::Leader(leader));
                    return;
                }
            };
        }
    }

    /// Becomes a candidate and counts the member's own vote, which may already be a majority.
    fn become_candidate(&mut self, mut candidate: Candidate) -> RoleTransition {
        let transition = candidate.count(&mut self.member);
        self.become_role(RoleState::Candidate(candidate));
        transition
    }

    fn become_role(&mut self, role: RoleState) {
        if let RoleState::Leader(leader) = core::mem::replace(&mut self.role, role) {
            leader.end(&mut self.member);
        }
    }
}

/// Read-only views of the member's state.
impl Raft {
    /// Returns a copy of the member's observable state.
    #[must_use]
    pub fn status(&self) -> Status {
        let member = &self.member;
        let (transferring_to, progress) = match &self.role {
            RoleState::Leader(leader) => (leader.transferring_to(), leader.progress()),
            RoleState::Follower(_) | RoleState::Candidate(_) => (None, BTreeMap::new()),
        };
        Status {
            id: member.id,
            role: self.role.name(member),
            hard_state: member.hard_state(),
            leader: self.leader(),
            anchor: member.log.anchor().position,
            last: member.log.last().position,
            durable_index: member.durability.durable_index(),
            commit_index: member.commit_index(),
            applied_index: member.applied_index(),
            compactable_through: member.compactable_through(),
            held_by_all: member.held_by_all,
            uncommitted_bytes: member.log.uncommitted_bytes(),
            membership: member.membership().clone(),
            membership_index: member.membership_index(),
            lost_tail: self.lost_tail(),
            transferring_to,
            progress,
        }
    }

    /// The member's role.
    #[must_use]
    pub fn role(&self) -> Role {
        self.role.name(&self.member)
    }

    /// The leader of the current term, if known to this member.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Follower(follower) => follower.leader(),
            RoleState::Candidate(_) => None,
            RoleState::Leader(_) => Some(self.member.id),
        }
    }

    /// The active configuration: the newest in the log, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.member.membership()
    }

    /// The current term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.member.term()
    }

    /// The last entry known to be committed.
    #[must_use]
    pub const fn commit_index(&self) -> LogIndex {
        self.member.commit_index()
    }

    /// Returns a read index without a round of heartbeats, given that `follower` was still in `term` during the read.
    ///
    /// The follower must have checked its term *after* the read began. That check then proves as much as a heartbeat
    /// response. `None` unless this member leads in `term`, has committed an entry of that term, and forms a quorum
    /// with the follower; the caller then uses [`Input::Read`].
    #[must_use]
    pub fn read_index_with(&self, follower: NodeId, term: Term) -> Option<LogIndex> {
        match &self.role {
            RoleState::Leader(leader) if term == self.term() => leader.read_index_with(&self.member, follower),
            RoleState::Leader(_) | RoleState::Follower(_) | RoleState::Candidate(_) => None,
        }
    }

    /// The last entry of the log.
    #[must_use]
    pub const fn last(&self) -> Position {
        self.member.log.last().position
    }

    /// The last durable entry on this member.
    #[must_use]
    pub const fn durable_index(&self) -> LogIndex {
        self.member.durability.durable_index()
    }

    /// The log may be compacted up to here; see [`Status::compactable_through`].
    #[must_use]
    pub fn compactable_through(&self) -> LogIndex {
        self.member.compactable_through()
    }

    /// Returns the highest index known to be durable on every member.
    #[must_use]
    pub const fn held_by_all(&self) -> LogIndex {
        self.member.held_by_all
    }

    /// Describes the entries lost from the end of this member's log, until they have been recovered. Meanwhile the
    /// member doesn't vote.
    #[must_use]
    pub fn lost_tail(&self) -> Option<LostLogTail> {
        self.member.recovery.map(|recovery| recovery.lost())
    }

    /// The longest election timeout in effect: the configured one, or longer where members or disks are slower.
    #[must_use]
    pub const fn election_ticks_max(&self) -> u32 {
        self.member.election_ticks_max()
    }

    /// How long the oldest persist batch may be in flight until the [disk counts as stalled](Input::StorageStalled):
    /// the longest configured election timeout, or longer where batches are measured to take longer.
    #[must_use]
    pub fn storage_ticks_max(&self) -> u32 {
        self.member.storage_ticks_max()
    }
}

impl RoleState {
    fn name(&self, member: &MemberState) -> Role {
        match self {
            Self::Follower(_) if member.is_voter() => Role::Follower,
            Self::Follower(_) => Role::Learner,
            Self::Candidate(candidate) => candidate.role(),
            Self::Leader(_) => Role::Leader,
        }
    }
}

fn active_membership(member: &MemberState) -> ActiveMembership {
    let membership = member.membership().clone();
    let index = member.membership_index();
    ActiveMembership { membership, index, membership_status: membership_status(member) }
}

fn membership_status(member: &MemberState) -> MembershipStatus {
    if member.membership_is_committed() { MembershipStatus::Committed } else { MembershipStatus::Appended }
}
