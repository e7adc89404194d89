//! The state that all roles share: term and vote, log, configuration, and outgoing messages.
//!
//! No role may break the rules of this file: the term never decreases, a vote is forgotten only when the term grows,
//! the commit index never decreases, and no message that contains a term is sent before that term is durable.

use alloc::vec::Vec;

use blockraft_types::message::{CampaignId, ElectionPhase, RequestVote, RequestVoteReply, VoteVerdict};
use blockraft_types::{
    BodyDigest, ChainDigest, EntryKind, EntryMetadata, HardState, LogIndex, LostLogTail, Membership, Message, NodeId,
    PersistReceipt, Position, Term,
};

use crate::abstention::ElectionAbstention;
use crate::alarm::ConsensusAlarm;
use crate::config::{Config, Options};
use crate::decaying_estimate::DecayingEstimate;
use crate::durability::{NextPersistBatch, PersistTracker};
use crate::election_clock::ElectionClock;
use crate::election_timing::ElectionTiming;
use crate::input::BodySizeAndDigest;
use crate::log_point::PositionWithDigest;
use crate::log_view::LogView;
use crate::membership_history::MembershipHistory;
use crate::outbox::Outbox;
use crate::quorum::VoterSet;
use crate::ready::{CommittedRange, PersistBatch};
use crate::recovery::LostTailRecovery;
use crate::snapshot::Snapshot;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemberState {
    pub(crate) id: NodeId,
    pub(crate) config: Config,
    pub(crate) log: LogView,
    pub(crate) memberships: MembershipHistory,
    pub(crate) durability: PersistTracker,
    pub(crate) clock: ElectionClock,
    election_timing: ElectionTiming,
    pub(crate) outbox: Outbox,
    /// Set while this member must not campaign, because it could not commit as a leader.
    pub(crate) abstention: Option<ElectionAbstention>,
    /// Set while this member is recovering entries lost from the end of its log. Meanwhile it neither votes nor
    /// campaigns.
    pub(crate) recovery: Option<LostTailRecovery>,
    /// The highest index known to be durable on every member.
    pub(crate) held_by_all: LogIndex,
    hard_state: HardState,
    commit_index: LogIndex,
    /// The last entry that the state machine has applied; at most `handed_out`.
    applied_index: LogIndex,
    /// The last index given to the driver to apply; at most `commit_index`.
    handed_out: LogIndex,
    /// The highest index up to which appends from the current leader have confirmed, since this member started, that
    /// the two logs match. The index that the leader remembers as acknowledged doesn't prove a match: after a lost
    /// write, the disk may contain other entries than the acknowledged ones.
    pub(crate) proven: LogIndex,
    /// The id of this member's latest election attempt.
    campaign: CampaignId,
    disk: DiskState,
}

/// Whether persist batches are completing. A member with a stalled disk neither leads nor campaigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum DiskState {
    Moving,
    Stalled,
}

/// The outcome of installing a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotInstallOutcome {
    /// The snapshot replaced the log, which now begins after it.
    Installed,
    /// The snapshot wasn't needed: the log already includes its last entry.
    Unneeded,
}

/// The state that a member restores at startup; see [`RestoredState`](crate::RestoredState).
pub(crate) struct RestoredMemberState {
    pub(crate) hard_state: HardState,
    pub(crate) applied_index: LogIndex,
    pub(crate) commit_index: LogIndex,
    pub(crate) recovery: Option<LostTailRecovery>,
}

impl MemberState {
    pub(crate) fn new(
        id: NodeId,
        config: Config,
        log: LogView,
        memberships: MembershipHistory,
        durability: PersistTracker,
        clock: ElectionClock,
        memory: RestoredMemberState,
    ) -> Self {
        assert!(memory.commit_index <= log.last_index(), "the applied entry must be in the log");
        Self {
            id,
            config,
            log,
            memberships,
            durability,
            clock,
            election_timing: ElectionTiming::new(&config),
            outbox: Outbox::default(),
            abstention: None,
            recovery: memory.recovery,
            held_by_all: LogIndex::ZERO,
            hard_state: memory.hard_state,
            commit_index: memory.commit_index,
            applied_index: memory.applied_index,
            handed_out: memory.commit_index,
            proven: LogIndex::ZERO,
            campaign: CampaignId(0),
            disk: DiskState::Moving,
        }
    }

    pub(crate) const fn options(&self) -> &Options {
        self.config.options()
    }

    pub(crate) const fn hard_state(&self) -> HardState {
        self.hard_state
    }

    pub(crate) const fn term(&self) -> Term {
        self.hard_state.term
    }

    pub(crate) const fn commit_index(&self) -> LogIndex {
        self.commit_index
    }

    pub(crate) const fn applied_index(&self) -> LogIndex {
        self.applied_index
    }

    /// The active configuration: the newest in the log, committed or not.
    pub(crate) fn membership(&self) -> &Membership {
        self.memberships.current()
    }

    /// Returns the index of the log entry that contains the active configuration.
    pub(crate) fn membership_index(&self) -> LogIndex {
        self.memberships.current_index()
    }

    /// Whether the active configuration is committed and can't be rolled back.
    pub(crate) fn membership_is_committed(&self) -> bool {
        self.membership_index() <= self.commit_index
    }

    /// The voters of the active configuration, whatever role this member has.
    pub(crate) fn voter_set(&self) -> VoterSet<'_> {
        VoterSet::new(self.membership())
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.membership().is_voter(self.id)
    }

    /// Returns the number of log entries that aren't known to be committed.
    pub(crate) const fn uncommitted_entries(&self) -> u64 {
        self.log.last_index().since(self.commit_index)
    }

    /// Returns the highest index up to which the log may be compacted.
    pub(crate) fn compactable_through(&self) -> LogIndex {
        self.applied_index
    }
}

/// Timeouts. They grow with the measured delays, and are never shorter than configured.
impl MemberState {
    /// Advances the response and disk time measurements by one tick. Called in every role.
    pub(crate) fn tick(&mut self) {
        if self.election_timing.tick() {
            self.update_election_timing();
        }
    }

    /// Whether the estimates of response and disk times decayed with this tick.
    pub(crate) const fn estimates_decayed(&self) -> bool {
        self.election_timing.has_just_decayed()
    }

    /// Returns the estimated response time of the voter `node`.
    pub(crate) fn response_time_of(&self, node: NodeId) -> DecayingEstimate {
        self.election_timing.response_time_of(node)
    }

    /// The longest election timeout in effect. A member that is silent for this long counts as unreachable.
    pub(crate) const fn election_ticks_max(&self) -> u32 {
        self.clock.longest()
    }

    /// Returns how many ticks a persist batch may take before the disk counts as stalled.
    pub(crate) fn storage_ticks_max(&self) -> u32 {
        self.options().election_ticks_max.max(self.election_timing.late_write_ticks())
    }

    /// Returns how many ticks a leader may go without committing before it counts as stalled; at least two election
    /// timeouts.
    pub(crate) fn commit_stall_ticks(&self) -> u32 {
        self.options().commit_stall_ticks.max(self.election_ticks_max().saturating_mul(2).saturating_add(1))
    }

    /// Records that votes were just requested, and starts the wait for responses.
    pub(crate) fn asked_for_votes(&mut self) {
        self.clock.rewind();
        self.election_timing.asked(self.campaign);
    }

    /// Records the response time of `from`, which responded to a campaign, possibly an earlier one.
    pub(crate) fn on_vote_response(&mut self, from: NodeId, campaign: CampaignId) {
        if self.membership().is_voter(from) {
            self.election_timing.voted(from, campaign);
            self.update_election_timing();
        }
    }

    /// Records that `from` took `ticks` to respond to a heartbeat.
    pub(crate) fn on_heartbeat_response(&mut self, from: NodeId, ticks: u32) {
        if self.membership().is_voter(from) {
            self.election_timing.on_response(from, ticks);
            self.update_election_timing();
        }
    }

    /// Records that a campaign timed out, and forgets the response times of the `silent` members, which may be down.
    pub(crate) fn campaign_failed(&mut self, silent: impl Fn(NodeId) -> bool) {
        self.election_timing.forget(silent);
        self.update_election_timing();
    }

    fn update_election_timing(&mut self) {
        let ticks = self.election_timing.election_ticks(self.id, self.voter_set());
        self.clock.allow(ticks);
    }
}

/// Sending messages. A message that contains a term is never sent before that term is durable.
impl MemberState {
    /// Sends `message` as soon as the current term and vote are durable, which they nearly always are already.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        match self.durability.hard_state_waits_for() {
            Some(number) => self.outbox.seal(self.durability.group(), number, self.durability.issued(), to, message),
            None => self.outbox.send(to, message),
        }
    }

    /// Sends `message`, which acknowledges the log up to `index`, once those entries and the current term are durable.
    pub(crate) fn send_when_durable(&mut self, index: LogIndex, to: NodeId, message: Message) {
        assert!(index <= self.log.last_index(), "only entries in the log can be acknowledged");
        let entry = self.durability.entry_waits_for(index);
        match self.durability.hard_state_waits_for().max(entry) {
            Some(number) => self.outbox.seal(self.durability.group(), number, self.durability.issued(), to, message),
            None => self.outbox.send(to, message),
        }
    }

    pub(crate) fn alarm(&mut self, alarm: ConsensusAlarm) {
        self.outbox.alarms.push(alarm);
    }
}

/// Terms and votes (Raft paper, sections 5.1, 5.2 and 5.4.1).
impl MemberState {
    /// Enters a higher term, in which this member hasn't voted yet (Raft paper, section 5.1).
    pub(crate) fn enter_term(&mut self, term: Term) {
        assert!(self.hard_state.term < term, "terms only grow");
        self.hard_state = HardState { term, voted_for: None };
        self.proven = LogIndex::ZERO;
        self.durability.change_hard_state();
    }

    /// Starts recovering from a lost log tail by moving past the last term in which this member may have acknowledged
    /// the lost entries. Fails if recovery is impossible, because no leader can be elected without this member.
    pub(crate) fn begin_recovery(&mut self) -> Result<(), LostLogTail> {
        let Some(recovery) = self.recovery.filter(|recovery| recovery.is_in_its_term(self.term())) else {
            return Ok(());
        };
        if !LostTailRecovery::is_possible(self.id, self.voter_set()) {
            return Err(recovery.lost());
        }
        self.next_term().into_iter().for_each(|term| self.enter_term(term));
        Ok(())
    }

    /// Returns the next term, or `None` if the term counter would overflow.
    pub(crate) fn next_term(&self) -> Option<Term> {
        let next = self.term().next();
        (self.term() < next).then_some(next)
    }

    /// Whether this member may campaign on its own initiative. A member that isn't a voter of the newest configuration
    /// may still be needed to commit that configuration, since possibly no other member has the entry yet (thesis
    /// 4.2.2); the member's own vote isn't counted.
    pub(crate) fn may_campaign(&self) -> bool {
        let may_be_needed = self.is_voter() || self.memberships.open().any(|earlier| earlier.is_voter(self.id));
        let held_back = self.abstention.is_some() || !self.may_vote();
        may_be_needed && self.disk == DiskState::Moving && !held_back && self.next_term().is_some()
    }

    /// Whether this member may vote. It may not while its log is missing entries that it had acknowledged.
    fn may_vote(&self) -> bool {
        self.recovery.is_none()
    }

    /// Returns the id for a new campaign. From now on, responses to earlier campaigns don't count as votes.
    pub(crate) const fn next_campaign(&mut self) -> CampaignId {
        self.campaign = CampaignId(self.campaign.0.wrapping_add(1));
        self.campaign
    }

    /// Votes for this member itself in the current term.
    pub(crate) fn vote_for_self(&mut self) {
        assert!(self.hard_state.voted_for.is_none(), "a campaign begins with a new term");
        self.hard_state.voted_for = Some(self.id);
        self.durability.change_hard_state();
    }

    /// Responds to a vote request of the current term, or to a pre-vote request of any term (Raft paper, sections 5.2
    /// and 5.4.1).
    pub(crate) fn respond_to_vote(&mut self, from: NodeId, request: RequestVote) -> VoteVerdict {
        let own_last = self.log.last().position;
        let up_to_date = own_last <= request.last;
        let voted_for = self.hard_state.voted_for;
        let free_now = request.term == self.term() && voted_for.is_none_or(|candidate| candidate == from);
        let free = match request.ballot {
            // Thesis 9.6: grant a pre-vote if a real vote in the requested term would be granted, but change no state.
            ElectionPhase::PreVote => self.term() < request.term || free_now,
            ElectionPhase::Vote => free_now,
        };
        let verdict = if up_to_date && free && self.may_vote() { VoteVerdict::Granted } else { VoteVerdict::Refused };
        let is_new = request.ballot == ElectionPhase::Vote && self.hard_state.voted_for != Some(from);
        if verdict == VoteVerdict::Granted && is_new {
            self.hard_state.voted_for = Some(from);
            self.durability.change_hard_state();
        }
        self.reply_to_vote(from, request, verdict);
        verdict
    }

    pub(crate) fn reply_to_vote(&mut self, from: NodeId, request: RequestVote, verdict: VoteVerdict) {
        let term = match verdict {
            VoteVerdict::Granted => request.term,
            VoteVerdict::Refused => self.term(),
        };
        let reply = RequestVoteReply { term, ballot: request.ballot, campaign: request.campaign, verdict };
        self.send(from, Message::RequestVoteReply(reply));
    }

    /// Records contact with the leader of the current term.
    pub(crate) fn heard_leader(&mut self) {
        self.clock.rewind();
        self.abstention.take_if(|pledge| {
            pledge.leader_heard();
            pledge.is_settled(&self.log, self.commit_index)
        });
    }
}

/// The log (Raft paper, section 5.3).
impl MemberState {
    /// Appends an entry that this member creates as the leader of the current term.
    pub(crate) fn append_own(&mut self, kind: EntryKind, body_bytes: u32, body_digest: BodyDigest) -> Position {
        let PositionWithDigest { position: last, chain } = self.log.last();
        let position = Position { term: self.term(), index: last.index.next() };
        self.append_all(Vec::from([EntryMetadata::chained(chain, position, kind, body_bytes, body_digest)]));
        position
    }

    /// Appends commands that this member creates as the leader of the current term.
    pub(crate) fn append_commands(&mut self, bodies: &[BodySizeAndDigest]) {
        let term = self.term();
        let mut last = self.log.last();
        let heads = bodies.iter().map(move |body| {
            let position = Position { term, index: last.position.index.next() };
            let head = EntryMetadata::chained(last.chain, position, EntryKind::Command, body.bytes, body.digest);
            last = PositionWithDigest { position, chain: head.chain };
            head
        });
        self.log.append(self.durability.append(heads));
    }

    /// Appends entries whose chain digests were checked.
    pub(crate) fn append_all(&mut self, heads: Vec<EntryMetadata>) {
        self.log.append(&heads);
        for head in &heads {
            let EntryKind::Membership(membership) = &head.kind else { continue };
            let known = self.memberships.current();
            if membership.members().any(|(node, _)| known.incarnation(node).is_none()) {
                // A member was added, and it has no entries yet, so no index is durable on all members.
                self.held_by_all = LogIndex::ZERO;
            }
            self.election_timing.forget(|node| !membership.is_voter(node));
            self.memberships.append(head.position.index, membership.as_ref().clone());
        }
        self.durability.adopt(heads);
    }

    /// Drops the entry at `index`, which conflicts with the leader's entry, and all later entries.
    pub(crate) fn truncate_from(&mut self, index: LogIndex, before: ChainDigest) {
        assert!(self.commit_index < index, "a committed entry is never dropped");
        self.log.truncate_from(index, before);
        self.memberships.truncate_from(index);
        self.durability.truncate_from(index);
    }
}

/// Committed and applied entries, snapshots and compaction (Raft paper, sections 5.4 and 7).
impl MemberState {
    /// Marks all entries up to `index` as committed. Moves forward only.
    pub(crate) fn commit_to(&mut self, index: LogIndex) {
        assert!(index <= self.log.last_index(), "only entries in the log can be committed");
        if index <= self.commit_index {
            return;
        }
        self.commit_index = index;
        self.memberships.commit(index);
        self.log.forget_through(index);
        self.abstention.take_if(|pledge| pledge.is_settled(&self.log, index));
    }

    /// Records that the state machine has applied all entries up to `index`.
    pub(crate) fn applied(&mut self, index: LogIndex) {
        if self.handed_out < index {
            return self.alarm(ConsensusAlarm::DriverOverreached { claimed: index, allowed: self.handed_out });
        }
        self.applied_index = self.applied_index.max(index);
    }

    /// Records that the driver has compacted the log up to `point`.
    pub(crate) fn compacted(&mut self, point: PositionWithDigest) {
        let index = point.position.index;
        if index <= self.log.anchor().position.index {
            return;
        }
        let allowed = self.compactable_through();
        if allowed < index {
            self.alarm(ConsensusAlarm::DriverOverreached { claimed: index, allowed });
        }
        if index <= self.applied_index && self.log.term_at(index) == Some(point.position.term) {
            self.log.compact(point);
            self.memberships.forget_through(index);
        }
    }

    /// Whether this member already has the committed entry at `point`, in its log or compacted. If the log contains the
    /// entry, this also advances the commit index to it.
    pub(crate) fn covers(
        &mut self,
        from: NodeId,
        PositionWithDigest { position, chain: theirs }: PositionWithDigest,
    ) -> bool {
        if position.index <= self.commit_index {
            return true;
        }
        if self.log.term_at(position.index) != Some(position.term) {
            return false;
        }
        if let Some(ours) = self.log.chain_at(position.index).filter(|ours| *ours != theirs) {
            self.alarm(ConsensusAlarm::ChainMismatch { from, position, ours, theirs });
            return false;
        }
        self.commit_to(position.index);
        true
    }

    /// Installs a complete snapshot. The snapshot replaces a log that lacks the snapshot's last entry; a log with that
    /// entry keeps the later entries (Raft paper, section 7).
    pub(crate) fn install(&mut self, snapshot: Snapshot) -> SnapshotInstallOutcome {
        let Snapshot { point, membership, membership_index } = snapshot;
        let index = point.position.index;
        assert!(point.position.term <= self.term(), "a snapshot's term must not exceed the current term");
        if self.covers(self.id, point) {
            return SnapshotInstallOutcome::Unneeded;
        }
        self.log.reset(point);
        self.durability.reset(point, self.commit_index);
        self.memberships.reset(membership, membership_index);
        self.commit_index = index;
        self.applied_index = index;
        self.handed_out = index;
        self.abstention.take_if(|pledge| pledge.is_settled(&self.log, index));
        SnapshotInstallOutcome::Installed
    }
}

/// The disk, and effects that wait for durability.
impl MemberState {
    /// Records that the receipt's persist batch, and all earlier ones, are durable.
    pub(crate) fn persisted(&mut self, receipt: PersistReceipt) {
        match self.durability.confirm(receipt) {
            Ok(()) => {
                self.disk = DiskState::Moving;
                self.election_timing.persisted(receipt.number());
                self.update_election_timing();
                self.end_recovery();
            }
            Err(_) => self.alarm(ConsensusAlarm::DriverOverreached {
                claimed: LogIndex(receipt.number().0),
                allowed: LogIndex(self.durability.issued().0),
            }),
        }
    }

    /// Ends the recovery from a lost log tail, once the log durably contains the lost entries again.
    fn end_recovery(&mut self) {
        let Some(recovery) = self.recovery else { return };
        let durable = self.log.term_at(self.durability.durable_index());
        if durable.is_some_and(|term| recovery.is_over(term)) {
            self.recovery = None;
            self.outbox.recovered = Some(recovery.lost());
        }
    }

    /// Records that the disk makes no progress. Returns whether any batch was in flight or waiting.
    pub(crate) fn disk_stalled(&mut self) -> bool {
        if self.durability.is_idle() {
            return false;
        }
        self.disk = DiskState::Stalled;
        true
    }

    /// The next persist batch, if any change waits and not too many batches are in flight.
    pub(crate) fn take_persist(&mut self) -> Option<PersistBatch> {
        let NextPersistBatch { ticket, carries_hard_state, reset, truncate_from, heads } =
            self.durability.take_next()?;
        self.election_timing.issued(ticket.number());
        let hard_state = carries_hard_state.then_some(self.hard_state);
        Some(PersistBatch { ticket, reset, hard_state, truncate_from, heads })
    }

    /// Takes the range of newly committed entries to apply. It includes only locally durable entries, so that no
    /// unpersisted entry is ever applied.
    pub(crate) fn take_committed(&mut self) -> Option<CommittedRange> {
        let last = self.commit_index.min(self.durability.durable_index());
        if last <= self.handed_out {
            return None;
        }
        let term = self.log.term_at(last)?;
        let first = self.handed_out.next();
        self.handed_out = last;
        Some(CommittedRange { first, last: Position { term, index: last } })
    }
}
