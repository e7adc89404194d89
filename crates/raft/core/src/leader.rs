//! The leader role, which appends the entries of a term and tracks the progress of the other members.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use blockraft_types::message::{
    AppendEntriesReply, Heartbeat, HeartbeatReply, InstallSnapshot, InstallSnapshotReply, ReadRound, TimeoutNow,
};
use blockraft_types::{
    BodyDigest, EntryKind, LogIndex, Membership, MembershipChange, MembershipChangeRefusal, Message, NodeId, Position,
};

use crate::abstention::ElectionAbstention;
use crate::alarm::ConsensusAlarm;
use crate::append_range::SentAppendReport;
use crate::input::{BodySizeAndDigest, MembershipChangeTicket, ProposalTicket, ReadTicket};
use crate::log_point::PositionWithDigest;
use crate::member::MemberState;
use crate::progress::{FollowerProgress, LeaderView, ProgressDiagnosis, SnapshotNeededError};
use crate::promotion;
use crate::quorum::VoterSet;
use crate::reads::PendingReads;
use crate::ready::{
    AcceptedProposal, ConfirmedRead, MembershipChangeOutcome, MembershipChangeResponse, ProposalRefusal, ReadRefusal,
    RefusedProposal, RefusedRead,
};
use crate::reconfiguration::{self, MembershipChangePlan, MembershipChangeRequest};
use crate::removed_members::RemovedMembers;
use crate::status::ProgressStatus;
use crate::successor;
use crate::transit::MessageTransitProgress;
use crate::transition::RoleTransition;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Leader {
    /// The index of the no-op entry that begins this leader's term. Once it is committed, so are all earlier entries.
    first_index: LogIndex,
    /// The replication progress of all other members, and of removed members that haven't heard of the removal yet.
    progress: BTreeMap<NodeId, FollowerProgress>,
    removed_members: RemovedMembers,
    reads: PendingReads,
    /// The number of the latest heartbeat round. Each round sends one heartbeat to every member.
    round: ReadRound,
    heartbeat: HeartbeatRound,
    /// The transfer of leadership in progress.
    transfer: Option<LeaderTransfer>,
    /// The preferred successor if this leader is removed or demoted. It only breaks ties between equally up-to-date
    /// voters.
    pub(crate) preferred: Option<NodeId>,
    /// How long the commit index has been stalled with entries uncommitted, in ticks. Reset when it advances, or when a
    /// lagging voter makes progress towards advancing it.
    commit_still_ticks: u32,
    /// The commit index as of the previous tick, used to detect whether it has advanced.
    commit_index_seen: LogIndex,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum HeartbeatRound {
    /// The next round of heartbeats is due in this many ticks.
    In(u32),
    /// The next round of heartbeats is sent with the next `Ready`.
    Due,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LeaderTransfer {
    to: NodeId,
    ticks: u32,
}

impl Leader {
    /// Begins to lead: appends a no-op, through which all earlier entries can be committed (Raft paper, section 8), and
    /// sends heartbeats at once.
    pub(crate) fn begin(member: &mut MemberState) -> Self {
        assert!(member.durability.hard_state_waits_for().is_none(), "a leader's term and vote must be durable");
        let last = member.log.last_index();
        let others = member.membership().members().map(|(node, _)| node).filter(|node| *node != member.id);
        let mut progress: BTreeMap<NodeId, FollowerProgress> =
            others.map(|node| (node, FollowerProgress::new(last, member.response_time_of(node)))).collect();
        let mut removed_members = RemovedMembers::default();
        for (node, removal) in departed(member) {
            removed_members.begin(node, removal, member.commit_stall_ticks());
            progress.insert(node, FollowerProgress::new(last, member.response_time_of(node)));
        }
        let first = member.append_own(EntryKind::Blank, 0, BodyDigest::of(&[]));
        Self {
            first_index: first.index,
            progress,
            removed_members,
            reads: PendingReads::default(),
            round: ReadRound(0),
            heartbeat: HeartbeatRound::Due,
            transfer: None,
            preferred: None,
            commit_still_ticks: 0,
            commit_index_seen: member.commit_index(),
        }
    }

    /// Ends the leadership, and refuses the waiting reads, which can't be confirmed any more.
    pub(crate) fn end(self, member: &mut MemberState) {
        let refused = |ticket| RefusedRead { ticket, reason: ReadRefusal::NotLeader { leader: None } };
        member.outbox.refused_reads.extend(self.reads.abandon().map(refused));
    }

    pub(crate) fn tick(&mut self, member: &mut MemberState) -> RoleTransition {
        self.tick_others(member);
        // Thesis 6.2: a leader steps down when a majority no longer responds. The leader counts itself.
        if !self.is_heard_by_quorum(member, member.membership()) {
            match self.revertible(member).filter(|before| self.is_heard_by_quorum(member, before)) {
                Some(before) => self.append_membership(member, before),
                None => return RoleTransition::Follow { leader: None },
            }
        }
        let timeout = member.commit_stall_ticks();
        self.count_still_ticks(member, timeout);
        if self.commit_still_ticks >= timeout {
            if let Some(before) = self.revertible(member) {
                self.commit_still_ticks = 0;
                self.append_membership(member, before);
                return RoleTransition::Stay;
            }
            // Restart the commit stall timer, so that if this leader stays in office, a voter that comes back gets the
            // full timeout to catch up.
            self.commit_still_ticks = 0;
            let last = member.log.last().position;
            if self.members().any(|(peer, _)| member.membership().is_voter(*peer)) {
                member.alarm(ConsensusAlarm::CommitStalled {
                    commit_index: member.commit_index(),
                    last_index: last.index,
                });
            }
            if self.is_replaceable(member) {
                member.abstention = Some(ElectionAbstention::new(last, timeout));
                return RoleTransition::Follow { leader: None };
            }
        }
        self.heartbeat = match self.heartbeat {
            HeartbeatRound::In(ticks) if ticks > 1 => HeartbeatRound::In(ticks - 1),
            HeartbeatRound::In(_) | HeartbeatRound::Due => HeartbeatRound::Due,
        };
        self.tick_transfer(member)
    }

    fn tick_others(&mut self, member: &mut MemberState) {
        // Run the timeout for notifying removed members only after this term's first commit. Before that they are sent
        // no entries, so they can't learn of their removal.
        if self.first_index <= member.commit_index() {
            for node in self.removed_members.tick() {
                self.progress.remove(&node);
            }
        }
        let timeout = member.commit_stall_ticks();
        let measured_max = member.config.measured_ticks_max();
        for (&peer, progress) in &mut self.progress {
            if member.estimates_decayed() {
                progress.decay();
            }
            // `due` is the index that the member is expected to reach. It is zero for a member that isn't being sent
            // entries, so that its lack of progress doesn't trigger the `FollowerFrozen` alarm.
            let due =
                if gets_entries(member, peer, self.first_index) { member.log.last_index() } else { LogIndex::ZERO };
            let diagnosis = progress.tick(due, timeout, measured_max);
            report(member, peer, diagnosis, progress);
        }
    }

    /// Counts the ticks, up to `timeout`, for which the commit index hasn't advanced although followers respond to
    /// heartbeats.
    fn count_still_ticks(&mut self, member: &MemberState, timeout: u32) {
        let commit_index = member.commit_index();
        let moved = self.commit_index_seen < commit_index || commit_index == member.log.last_index();
        self.commit_index_seen = commit_index;
        // Pause the stall timer while a large message to or from a voter is still in transit: electing another leader
        // wouldn't make a slow link faster.
        let waits_for_link = self.progress.iter().any(|(peer, progress)| {
            progress.waits_for_link(member.election_ticks_max()) && member.membership().is_voter(*peer)
        });
        let still_ticks = self.commit_still_ticks.saturating_add(u32::from(!waits_for_link));
        self.commit_still_ticks = if moved { 0 } else { still_ticks.min(timeout) };
    }

    /// Whether the other members could elect a leader without this member's vote, which no candidate with a shorter log
    /// gets. If not, a leader that stepped down would leave lagging members without a source to catch up from.
    fn is_replaceable(&self, member: &MemberState) -> bool {
        let timeout = member.election_ticks_max();
        member.voter_set().agrees(|node| node != member.id && self.is_heard(node, timeout))
    }

    /// Whether this leader has heard from a majority of the voters of `membership` within an election timeout. A joint
    /// configuration needs both majorities.
    fn is_heard_by_quorum(&self, member: &MemberState, membership: &Membership) -> bool {
        let timeout = member.election_ticks_max();
        let heard = |node| node == member.id || self.is_heard(node, timeout);
        VoterSet::new(membership).agrees(heard)
    }

    fn is_heard(&self, node: NodeId, timeout: u32) -> bool {
        self.progress.get(&node).is_some_and(|peer| peer.is_heard_within(timeout))
    }
}

/// Proposals and replication (Raft paper, section 5.3).
impl Leader {
    /// Appends all entries of a proposal, or refuses all of them.
    pub(crate) fn propose(&mut self, member: &mut MemberState, ticket: ProposalTicket, bodies: &[BodySizeAndDigest]) {
        if let Err(reason) = self.admits(member, bodies) {
            return member.outbox.refused.push(RefusedProposal { ticket, reason });
        }
        let first = Position { term: member.term(), index: member.log.last_index().next() };
        member.append_commands(bodies);
        member.outbox.accepted.push(AcceptedProposal { ticket, first, last: member.log.last_index() });
    }

    fn admits(&self, member: &MemberState, bodies: &[BodySizeAndDigest]) -> Result<(), ProposalRefusal> {
        if bodies.is_empty() {
            return Err(ProposalRefusal::Empty);
        }
        if let Some(LeaderTransfer { to, .. }) = self.transfer {
            return Err(ProposalRefusal::Transferring { to });
        }
        // A removed or demoted leader refuses proposals, because its successor might not receive the new entries.
        if !member.is_voter() {
            return Err(self
                .successor(member)
                .map_or(ProposalRefusal::NotLeader { leader: None }, |to| ProposalRefusal::Transferring { to }));
        }
        let options = member.options();
        let bytes = bodies.iter().fold(0_u64, |sum, body| sum.saturating_add(u64::from(body.bytes)));
        let bytes_before = member.log.uncommitted_bytes();
        let entries_before = member.uncommitted_entries();
        // The limits on uncommitted bytes and entries apply only if some entry is already uncommitted. Otherwise a
        // proposal that exceeds them by itself could never be accepted.
        let too_many_bytes = bytes_before > 0 && bytes_before.saturating_add(bytes) > options.uncommitted_bytes_max;
        let entries = entries_before.saturating_add(bodies.len() as u64);
        let too_many_entries = entries_before > 0 && entries > options.uncommitted_entries_max;
        if too_many_bytes || too_many_entries { Err(ProposalRefusal::Full) } else { Ok(()) }
    }

    /// Queues the messages that are due: heartbeats, which also confirm pending reads, then the next append for each
    /// follower.
    pub(crate) fn send_due(&mut self, member: &mut MemberState) {
        if self.heartbeat == HeartbeatRound::Due || (self.reads.want_round() && self.may_read(member)) {
            self.begin_round(member);
        }
        let term = member.term();
        let commit_index = member.commit_index();
        let held_by_all = member.held_by_all;
        let readable = member.durability.issued_last();
        for (&peer, progress) in &mut self.progress {
            if !gets_entries(member, peer, self.first_index) {
                continue;
            }
            let source = LeaderView { term, log: &member.log, readable, commit_index, config: &member.config };
            match progress.next_range(peer, source, &mut member.outbox.term_buffers) {
                Some(Ok(range)) => member.outbox.appends.push(range),
                Some(Err(SnapshotNeededError)) => offer_snapshot(member, peer, progress),
                None => {}
            }
            if progress.misses_commit(commit_index) {
                let commit = progress.repeated_commit(commit_index);
                let heartbeat = Heartbeat { term, round: self.round, commit, held_by_all };
                member.send(peer, Message::Heartbeat(heartbeat));
            }
        }
    }

    /// Starts a new heartbeat round: sends every member a heartbeat with the next round number.
    fn begin_round(&mut self, member: &mut MemberState) {
        self.heartbeat = HeartbeatRound::In(member.options().heartbeat_ticks);
        self.round = ReadRound(self.round.0.saturating_add(1));
        if self.may_read(member) {
            self.reads.begin(self.round, member.commit_index());
        }
        let term = member.term();
        let commit_index = member.commit_index();
        let held_by_all = member.held_by_all;
        for (&peer, progress) in &mut self.progress {
            let commit = progress.heartbeat_commit(self.round, commit_index);
            self.removed_members.told(peer, self.round, |index| progress.knows_commit(index));
            member.send(peer, Message::Heartbeat(Heartbeat { term, round: self.round, commit, held_by_all }));
            offer_snapshot(member, peer, progress);
        }
        self.finish_transfer(member);
        self.confirm_reads(member);
    }

    pub(crate) fn append_sent(&mut self, sent: SentAppendReport) {
        if let Some(progress) = self.progress.get_mut(&sent.to) {
            progress.sent(sent);
        }
    }

    pub(crate) fn on_append_response(
        &mut self,
        member: &mut MemberState,
        from: NodeId,
        reply: &AppendEntriesReply,
    ) -> RoleTransition {
        let Some(progress) = self.progress.get_mut(&from) else { return RoleTransition::Stay };
        let before = progress.match_index();
        let diagnosis = progress.on_response(reply.stream, reply.verdict, &member.log);
        report(member, from, diagnosis, progress);
        if progress.match_index() <= before {
            return RoleTransition::Stay;
        }
        // Reset the stall timer only if this voter was missing the next entry to commit. Progress by a voter that
        // already had it doesn't bring the commit closer.
        if member.membership().is_voter(from) && before < self.first_index.max(member.commit_index().next()) {
            self.commit_still_ticks = 0;
        }
        let transition = self.advance_commit(member);
        self.finish_transfer(member);
        transition
    }

    pub(crate) fn on_heartbeat_response(&mut self, member: &mut MemberState, from: NodeId, reply: HeartbeatReply) {
        // Ignore a response to a heartbeat round that this leader hasn't started: it can't be valid.
        if self.round < reply.round {
            return;
        }
        let Some(progress) = self.progress.get_mut(&from) else { return };
        let trip = progress.round_trip(reply.round);
        let diagnosis = progress.on_heartbeat_response(reply, &member.log);
        report(member, from, diagnosis, progress);
        if let Some(ticks) = trip {
            member.on_heartbeat_response(from, ticks);
        }
        if self.removed_members.on_response(from, reply.round) {
            self.progress.remove(&from);
        }
        self.confirm_reads(member);
    }

    pub(crate) fn on_snapshot_response(
        &mut self,
        member: &mut MemberState,
        from: NodeId,
        reply: InstallSnapshotReply,
    ) -> RoleTransition {
        let Some(progress) = self.progress.get_mut(&from) else { return RoleTransition::Stay };
        progress.installed(reply.stream, reply.last, &member.log);
        let transition = self.advance_commit(member);
        self.finish_transfer(member);
        transition
    }

    pub(crate) fn unreachable(&mut self, peer: NodeId) {
        if let Some(progress) = self.progress.get_mut(&peer) {
            progress.unreachable();
        }
    }

    pub(crate) fn in_transit(&mut self, peer: NodeId, transit: MessageTransitProgress) {
        if let Some(progress) = self.progress.get_mut(&peer) {
            progress.in_transit(transit);
        }
    }

    fn match_of(&self, node: NodeId) -> LogIndex {
        self.progress.get(&node).map_or(LogIndex::ZERO, FollowerProgress::match_index)
    }
}

/// Commitment (Raft paper, section 5.4).
impl Leader {
    /// Advances the commit index to the last entry that is durable on a quorum, but only if that entry is from the
    /// leader's own term (Raft paper, section 5.4.2; thesis 3.6.2). The leader's own copy counts once it is durable,
    /// and only while the leader is a voter.
    pub(crate) fn advance_commit(&mut self, member: &mut MemberState) -> RoleTransition {
        let own = member.durability.durable_index();
        let held = |node| if node == member.id { own } else { self.match_of(node) };
        let Some(index) = member.voter_set().reached(held) else { return RoleTransition::Stay };
        let own_term = member.log.term_at(index) == Some(member.term());
        if member.commit_index() < index && own_term {
            member.commit_to(index);
        }
        let everyone = self.members().map(|(_, progress)| progress.match_index());
        let held_by_all = everyone.fold(member.durability.durable_index(), LogIndex::min).min(member.commit_index());
        member.held_by_all = member.held_by_all.max(held_by_all);
        self.continue_change(member)
    }
}

/// Reads (thesis 6.4).
impl Leader {
    /// Queues a linearizable read. Its read index is the commit index at the start of the next heartbeat round.
    pub(crate) fn read(&mut self, member: &mut MemberState, ticket: ReadTicket) {
        if self.reads.len() >= member.options().reads_pending_max {
            return member.outbox.refused_reads.push(RefusedRead { ticket, reason: ReadRefusal::Full });
        }
        self.reads.push(ticket);
    }

    /// The read index, if `follower` and this leader are a quorum. See [`crate::Raft::read_index_with`].
    pub(crate) fn read_index_with(&self, member: &MemberState, follower: NodeId) -> Option<LogIndex> {
        let is_counted = self.progress.get(&follower).is_some_and(|progress| !progress.is_fenced());
        let are_quorum = member.voter_set().agrees(|node| node == member.id || node == follower && is_counted);
        (are_quorum && self.may_read(member)).then(|| member.commit_index())
    }

    /// Whether reads can be served: until an entry of its own term is committed, a leader doesn't know the commit index
    /// (Raft paper, section 8).
    fn may_read(&self, member: &MemberState) -> bool {
        self.first_index <= member.commit_index()
    }

    fn confirmed_round(&self, member: &MemberState) -> ReadRound {
        let responded = |node| match self.progress.get(&node) {
            _ if node == member.id => self.round,
            Some(progress) if !progress.is_fenced() => progress.acknowledged_round(),
            _ => ReadRound(0),
        };
        member.voter_set().reached(responded).unwrap_or_default()
    }

    fn confirm_reads(&mut self, member: &mut MemberState) {
        if !self.reads.has_round() {
            return;
        }
        let confirmed = self.confirmed_round(member);
        let term = member.term();
        for round in self.reads.confirm(confirmed) {
            let index = round.index;
            member.outbox.reads.extend(round.tickets.into_iter().map(|ticket| ConfirmedRead { ticket, index, term }));
        }
    }
}

/// Membership changes (Raft paper, section 6; thesis, chapter 4).
impl Leader {
    /// Begins a membership change, if one is allowed now (Raft paper, section 6; thesis, chapter 4).
    pub(crate) fn change_members(
        &mut self,
        member: &mut MemberState,
        ticket: MembershipChangeTicket,
        request: MembershipChangeRequest<'_>,
    ) {
        let outcome = self.plan_change(member, request).map(|planned| match planned {
            MembershipChangePlan::AlreadySo => MembershipChangeOutcome::AlreadySo,
            MembershipChangePlan::Next(next) => {
                self.append_membership(member, next);
                MembershipChangeOutcome::Begun { position: member.log.last().position }
            }
        });
        member.outbox.changes.push(MembershipChangeResponse { ticket, outcome });
    }

    fn plan_change(
        &self,
        member: &MemberState,
        request: MembershipChangeRequest<'_>,
    ) -> Result<MembershipChangePlan, MembershipChangeRefusal> {
        if let Some(LeaderTransfer { to, .. }) = self.transfer {
            return Err(MembershipChangeRefusal::Transferring { to });
        }
        if request == MembershipChangeRequest::Change(&MembershipChange::Revert) {
            return self
                .revertible(member)
                .map(MembershipChangePlan::Next)
                .ok_or(MembershipChangeRefusal::NothingToRevert);
        }
        // Refuse changes until an entry of this term is committed: before that, the leader can't rule out that another
        // configuration is active on some member (raft-dev, 2015, "bug in single-server membership changes").
        if member.commit_index() < self.first_index {
            return Err(MembershipChangeRefusal::TermNotSettled);
        }
        let settled = member.membership_is_committed() && !member.membership().is_joint();
        if !settled {
            return Err(MembershipChangeRefusal::InProgress { index: member.membership_index() });
        }
        let planned = request.plan(member.membership(), member.membership_index())?;
        if let MembershipChangePlan::Next(next) = &planned {
            promotion::check(member, next, self.first_index, |node| self.progress.get(&node))?;
            if !self.is_heard_by_quorum(member, next) {
                return Err(MembershipChangeRefusal::QuorumSilent);
            }
        }
        Ok(planned)
    }

    /// Appends a configuration, which takes effect immediately.
    fn append_membership(&mut self, member: &mut MemberState, membership: Membership) {
        member.append_own(EntryKind::Membership(Box::new(membership)), 0, BodyDigest::of(&[]));
        let last = member.log.last_index();
        let timeout = member.commit_stall_ticks();
        for (node, _) in member.membership().members().filter(|(node, _)| *node != member.id) {
            self.removed_members.cancel(node);
            self.progress.entry(node).or_insert_with(|| FollowerProgress::new(last, member.response_time_of(node)));
        }
        for node in self.progress.keys().filter(|node| member.membership().incarnation(**node).is_none()) {
            self.removed_members.begin(*node, last, timeout);
        }
    }

    /// Continues a membership change once its configuration is committed. Whichever leader commits a joint
    /// configuration appends the final one. An entry of the leader's own term must be committed first, so that both
    /// majorities have acknowledged this leader. A removed or demoted leader hands over and steps down.
    fn continue_change(&mut self, member: &mut MemberState) -> RoleTransition {
        if !member.membership_is_committed() || member.commit_index() < self.first_index {
            return RoleTransition::Stay;
        }
        if member.membership().is_joint() {
            // Append nothing during a leadership transfer, or the target could end up with a shorter log than other
            // members. The target ends the joint configuration once it is elected; if the transfer fails, this leader
            // does.
            if self.transfer.is_some() {
                return RoleTransition::Stay;
            }
            let next = reconfiguration::left(member.membership());
            self.append_membership(member, next);
            return RoleTransition::Stay;
        }
        if member.is_voter() {
            return RoleTransition::Stay;
        }
        let last = member.log.last().position;
        let holds_all = |node| self.progress.get(&node).is_some_and(|progress| progress.match_index() == last.index);
        let asked = self.transferring_to().filter(|to| member.membership().is_voter(*to) && holds_all(*to));
        if let Some(to) = asked.or_else(|| self.successor(member)) {
            member.send(to, Message::TimeoutNow(TimeoutNow { term: member.term(), last }));
        }
        RoleTransition::Follow { leader: None }
    }

    /// Returns the configuration to revert to, if the active one is an uncommitted joint configuration that this leader
    /// appended. Reverting is safe then, because no member can have moved on to the new voters alone.
    fn revertible(&self, member: &MemberState) -> Option<Membership> {
        let joint = member.membership();
        let own = member.log.term_at(member.membership_index()) == Some(member.term());
        let open = own && !member.membership_is_committed();
        (joint.is_joint() && open).then(|| reconfiguration::reverted(joint))
    }
}

/// Leadership transfer (thesis 3.10).
impl Leader {
    /// Begins to hand over to `to`; from now on proposals are refused (thesis 3.10).
    pub(crate) fn transfer(&mut self, member: &mut MemberState, to: NodeId) {
        let able = self.progress.get(&to).is_some_and(|progress| !progress.is_fenced());
        if !able || !member.membership().is_voter(to) || self.transferring_to() == Some(to) {
            return;
        }
        self.transfer = Some(LeaderTransfer { to, ticks: 0 });
        self.finish_transfer(member);
    }

    /// Aborts the transfer if the target hasn't campaigned within an election timeout (thesis 3.10).
    fn tick_transfer(&mut self, member: &mut MemberState) -> RoleTransition {
        let Some(transfer) = &mut self.transfer else { return RoleTransition::Stay };
        transfer.ticks += 1;
        if transfer.ticks < member.election_ticks_max() {
            return RoleTransition::Stay;
        }
        member.outbox.transfer_aborted = Some(transfer.to);
        self.transfer = None;
        self.continue_change(member)
    }

    /// Tells the target to campaign, once the target holds the whole log.
    fn finish_transfer(&self, member: &mut MemberState) {
        let Some(LeaderTransfer { to, .. }) = self.transfer else { return };
        // Postpone the transfer while this leader's joint configuration is uncommitted: only this leader can revert it,
        // and under it the target may be unable to win an election.
        if self.revertible(member).is_some() {
            return;
        }
        let last = member.log.last().position;
        if self.progress.get(&to).is_some_and(|progress| progress.match_index() == last.index) {
            member.send(to, Message::TimeoutNow(TimeoutNow { term: member.term(), last }));
        }
    }

    /// Returns the voter that could take over as leader soonest.
    fn successor(&self, member: &MemberState) -> Option<NodeId> {
        let followers = self.members().map(|(node, progress)| (*node, progress.status()));
        successor::ranked(member.membership(), followers, self.preferred, member.election_ticks_max()).first().copied()
    }
}

/// Read-only views of the leader's state.
impl Leader {
    pub(crate) fn transferring_to(&self) -> Option<NodeId> {
        self.transfer.map(|transfer| transfer.to)
    }

    pub(crate) fn progress(&self) -> BTreeMap<NodeId, ProgressStatus> {
        self.members().map(|(node, progress)| (*node, progress.status())).collect()
    }

    /// Iterates over the other members and their replication progress, excluding removed members.
    fn members(&self) -> impl Iterator<Item = (&NodeId, &FollowerProgress)> {
        self.progress.iter().filter(|(node, _)| !self.removed_members.contains(**node))
    }
}

/// Returns the removed members that a new leader has to notify of their removal, since the leader that removed them may
/// have failed before doing so.
fn departed(member: &MemberState) -> BTreeMap<NodeId, LogIndex> {
    let mut departed = member.memberships.departed();
    departed.remove(&member.id);
    departed
}

/// Whether `peer` is sent entries or a snapshot. Learners and removed members wait until the term's first entry, at
/// `first_index`, is committed.
///
/// Otherwise a learner could end up with the latest log, and no running voter with an entry of that term. A former
/// leader with an uncommitted promotion of that learner would need the learner's vote and never get it, and would itself
/// refuse the other voters, whose logs are shorter. The learner doesn't campaign, so no leader would be elected.
fn gets_entries(member: &MemberState, peer: NodeId, first_index: LogIndex) -> bool {
    first_index <= member.commit_index() || member.membership().is_voter(peer)
}

/// Offers a snapshot to a follower that needs one.
fn offer_snapshot(member: &mut MemberState, peer: NodeId, progress: &FollowerProgress) {
    let Some(stream) = progress.snapshot_stream() else { return };
    let PositionWithDigest { position: least, chain: least_chain } = member.log.anchor();
    let offer = InstallSnapshot { term: member.term(), stream, least, least_chain };
    member.send(peer, Message::InstallSnapshot(offer));
}

fn report(member: &mut MemberState, peer: NodeId, diagnosis: ProgressDiagnosis, progress: &FollowerProgress) {
    let alarm = match diagnosis {
        ProgressDiagnosis::Nothing => return,
        ProgressDiagnosis::Regressed { matched, reported } => {
            ConsensusAlarm::FollowerRegressed { peer, matched, reported }
        }
        ProgressDiagnosis::Frozen => ConsensusAlarm::FollowerFrozen { peer, match_index: progress.match_index() },
    };
    member.alarm(alarm);
}
