//! One member of one group without I/O: events in, effects out.
//!
//! A replica holds the consensus core, the `AppendGate` (which delays entries until their payloads are durable), the
//! entry bodies that aren't durable yet, and all waiting requests. It reads no clock, starts no threads and never
//! blocks, so that the simulator runs the same code as production.

mod entries;
mod healing;
mod limit;
mod log_start;
mod log_verification;
mod priorities;
mod proposing;
mod sending;
mod step_down;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::vec::Drain;

use blockraft_core::ready::OutgoingMessage;
use blockraft_core::{
    BodySizeAndDigest, Input, MembershipChangeTicket, MessageAwaitingPersist, MessageTransitProgress, ProposalTicket,
    Raft, Ready, RestoreError, RestoredState,
};
use blockraft_log::Anchor;
use blockraft_types::message::AppendEntries;
use blockraft_types::{BodyDigest, Entry, GroupId, LogIndex, Message, NodeId, PersistReceipt, Position, Role, Term};
use bytes::Bytes;

use crate::backlog::ApplyBacklog;
use crate::body_cache::BodyCache;
use crate::compaction::LogCompactionTracker;
use crate::condition::PeerHealthReports;
use crate::config::ReplicaOptions;
use crate::damage::LogDamageTracker;
use crate::effect::{DriverAlarm, Effect};
use crate::event::ReplicaEvent;
use crate::gate::{AppendGate, AppendGateUpdates, HeldAppendRecheck, LogEvent};
use crate::handover::LeadershipHandover;
use crate::held_appends::{AppendAction, HeldAppend, HeldAppends};
use crate::log_verification::LogVerification;
use crate::persists::InFlightPersists;
use crate::preference::LeaderPreference;
use crate::proposal::ProposalRejection;
use crate::ranges::PendingAppendRanges;
use crate::read::FollowerReadState;
use crate::retention::LogRetentionLimiter;
use crate::sorted_queue_map::SortedQueueMap;
use crate::status::{DriverStatus, RoleStatus};
use crate::stuck_followers::StuckFollowers;
use crate::writes::LogWrites;

/// A member of a group as a pure state machine around the core.
///
/// Pass all waiting events to [`step`](Self::step), then perform the effects of [`take_effects`](Self::take_effects) in
/// order.
///
/// The caller must drop messages whose sender's incarnation differs from the one in the configuration, and propose only
/// bodies that it can send. It must also store the newest applied configuration with the state before it reports
/// [`ReplicaEvent::Flushed`].
#[derive(Debug)]
pub struct Replica<G: AppendGate> {
    raft: Raft,
    gate: G,
    options: ReplicaOptions,
    group: GroupId,
    cache: BodyCache,
    held: HeldAppends,
    ranges: PendingAppendRanges,
    damage: LogDamageTracker,
    /// The last entry that was applied when the replica started. Kept because the core may not know its digest.
    first_applied: Option<Anchor>,
    compaction: LogCompactionTracker,
    retention: LogRetentionLimiter,
    stuck: StuckFollowers,
    verification: LogVerification,
    handover: LeadershipHandover,
    preference: LeaderPreference,
    /// The term for which an operator has chosen this member as the leader.
    chosen_term: Option<Term>,
    reports: PeerHealthReports,
    backpressure: LogBackpressure,
    /// Proposals that wait for the gate.
    waiting: BTreeMap<ProposalTicket, Proposal>,
    /// Proposals that the core has neither accepted nor refused yet.
    entering: SortedQueueMap<ProposalTicket, ProposalBody>,
    /// The bodies of proposals that the core has accepted, kept until the core emits their entries in a persist batch.
    accepted: SortedQueueMap<LogIndex, ProposalBody>,
    /// Replies that wait for a batch to become durable, in the order of the batches.
    sealed: VecDeque<MessageAwaitingPersist>,
    persists: InFlightPersists,
    writes: LogWrites,
    /// The last entry of the current log that has been passed on for writing, or was already in the log at the start.
    handed: LogIndex,
    durable: LogIndex,
    backlog: ApplyBacklog,
    tick: u64,
    role: RoleStatus,
    /// The first entry that waits for the gate to admit it, as last reported to the core.
    told_waiting: Option<LogIndex>,
    effects: Vec<Effect>,
    /// Reusable buffers for the core's output; `None` while in use.
    ready: Option<Box<Ready>>,
}

/// A proposal that hasn't been passed to the core yet.
#[derive(Debug)]
struct Proposal {
    /// The only term in which the proposal may enter the log.
    term: Option<Term>,
    head: BodySizeAndDigest,
    body: Bytes,
}

/// Backpressure state for a log that is at or near its size limit.
#[derive(Debug, Default)]
struct LogBackpressure {
    /// The tick since which the log has been near its size limit; `None` while it isn't.
    full_since: Option<u64>,
    /// Whether the first waiting append is blocked by the log's size limit, rather than by the gate.
    holds_appends: bool,
    quorum_is_full: bool,
}

#[derive(Debug)]
struct ProposalBody {
    ticket: ProposalTicket,
    digest: BodyDigest,
    bytes: Bytes,
}

impl<G: AppendGate> Replica<G> {
    /// A member that continues from the durable state `restored`, made by [`restore`](crate::restore()).
    ///
    /// `seed` is the only source of randomness: draw the seed from the operating system.
    ///
    /// # Errors
    ///
    /// When the parts of `restored` contradict each other.
    pub fn new(options: ReplicaOptions, seed: u64, restored: RestoredState, gate: G) -> Result<Self, RestoreError> {
        let anchor = Anchor { position: restored.anchor.position, chain: restored.anchor.chain };
        let group = restored.group;
        let last = restored.last.position.index;
        let role = RoleStatus { role: Role::Follower, term: restored.hard_state.term, leader: None };
        let tail_bytes = restored.tail.iter().map(|head| u64::from(head.body_bytes)).sum();
        let mut compaction = LogCompactionTracker::new(options.compaction, anchor.position.index);
        compaction.set_limit(gate.log_bytes_max());
        compaction.appended(last, tail_bytes);
        let applied = restored.applied;
        Ok(Self {
            raft: Raft::new(options.core, seed, restored)?,
            retention: LogRetentionLimiter::new(gate.snapshot_support()),
            gate,
            options,
            group,
            cache: BodyCache::new(options.recent_bytes_max, options.recent_entries_max),
            held: HeldAppends::new(options.held_bytes_max),
            ranges: PendingAppendRanges::new(anchor),
            damage: LogDamageTracker::default(),
            first_applied: None,
            compaction,
            stuck: StuckFollowers::default(),
            verification: LogVerification::default(),
            handover: LeadershipHandover::default(),
            preference: LeaderPreference::default(),
            chosen_term: None,
            reports: PeerHealthReports::new(TOLERANCE_TICKS),
            backpressure: LogBackpressure::default(),
            waiting: BTreeMap::new(),
            entering: SortedQueueMap::new(),
            accepted: SortedQueueMap::new(),
            sealed: VecDeque::new(),
            persists: InFlightPersists::default(),
            writes: LogWrites::default(),
            handed: last,
            durable: last,
            backlog: ApplyBacklog::new(applied, options.apply_bytes_max),
            tick: 0,
            role,
            told_waiting: None,
            effects: Vec::new(),
            ready: None,
        })
    }

    /// Handles an event.
    pub fn step(&mut self, event: ReplicaEvent<G::Event>) {
        match event {
            ReplicaEvent::Tick => self.tick(),
            ReplicaEvent::Received { from, message: Message::AppendEntries(append), bodies } => {
                self.receive_append(from, append, bodies);
            }
            ReplicaEvent::Received { from, message, bodies: _ } => self.raft.step(Input::Message { from, message }),
            ReplicaEvent::Undelivered { to } => self.raft.step(Input::Unreachable { peer: to }),
            ReplicaEvent::Propose { ticket, term, body } => self.propose(ticket, term, body),
            ReplicaEvent::ChangeMembership { ticket, change } => {
                self.raft.step(Input::ChangeMembership { ticket, change });
            }
            ReplicaEvent::Read { ticket } => self.raft.step(Input::Read { ticket }),
            ReplicaEvent::TransferLeadership { to } => self.raft.step(Input::TransferLeadership { to }),
            ReplicaEvent::Persisted(receipt) => self.persisted(receipt),
            ReplicaEvent::EntriesRead { request, result } => self.entries_read(request, result),
            ReplicaEvent::Applied { index } => self.take_applied(index),
            ReplicaEvent::Flushed { index } => self.flushed(index),
            ReplicaEvent::Installed { anchor } => self.installed(anchor),
            ReplicaEvent::Compacted { anchor } => self.compacted(anchor),
            ReplicaEvent::CompactionRefused { index, what } => self.compaction_refused(index, what),
            ReplicaEvent::PeerConnected(peer) => self.gate.observe(LogEvent::PeerConnected(peer)),
            ReplicaEvent::PeerDisconnected(peer) => {
                self.gate.observe(LogEvent::PeerDisconnected(peer));
                self.preference.restart_probation(peer);
                self.raft.step(Input::Unreachable { peer });
            }
            ReplicaEvent::Gate(event) => {
                let changes = self.gate.handle(event);
                self.take_changes(changes);
            }
        }
    }

    pub(crate) fn set_voters(&mut self, ticket: MembershipChangeTicket, voters: &BTreeSet<NodeId>, based_on: LogIndex) {
        self.raft.set_voters(ticket, voters, based_on);
    }

    pub(crate) fn in_transit(&mut self, peer: NodeId, term: Term, transit: MessageTransitProgress) {
        self.raft.in_transit(peer, term, transit);
    }

    /// Takes all effects that are due, in the order in which to perform them.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        let mut ready = self.ready.take().unwrap_or_default();
        self.tell_waiting();
        while self.raft.refill_ready(&mut ready) {
            self.absorb(&mut ready);
            self.tell_waiting();
        }
        self.ready = Some(ready);
        core::mem::take(&mut self.effects)
    }

    /// As [`take_effects`](Self::take_effects), but puts the effects in `effects`, which must be empty, and reuses its
    /// allocation.
    pub(crate) fn swap_effects(&mut self, effects: &mut Vec<Effect>) {
        self.effects = core::mem::replace(effects, self.take_effects());
    }

    /// The state of the member, for operators and metrics.
    #[must_use]
    pub fn status(&self) -> DriverStatus {
        DriverStatus {
            group: self.group,
            core: self.raft.status(),
            log_entries: self.compaction.entries(),
            log_bytes: self.compaction.bytes(),
            held_appends: self.held.len(),
            held_bytes: self.held.bytes(),
            held_dropped: self.held.dropped(),
            waiting_proposals: self.waiting.len(),
            range_reads: self.ranges.reading(),
            stranded: self.damage.stranded(),
            persists_inflight: self.persists.len(),
            persist_stalls: self.persists.stalls(),
            messages_dropped: 0,
        }
    }

    /// Role, term and leader.
    #[must_use]
    pub const fn role(&self) -> RoleStatus {
        self.role
    }

    /// Returns a read index for a follower's read without a heartbeat round, if possible: see
    /// [`Raft::read_index_with`].
    ///
    /// Also returns `None` if the follower hasn't applied that index yet. The heartbeat round of [`ReplicaEvent::Read`]
    /// then tells the follower the commit index, for which it would otherwise have to wait until the next message.
    #[must_use]
    pub fn read_index_with(&self, follower_read: FollowerReadState) -> Option<LogIndex> {
        self.raft
            .read_index_with(follower_read.node, follower_read.term)
            .filter(|index| *index <= follower_read.applied)
    }

    /// The group.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// The gate, for inspection.
    #[must_use]
    pub const fn gate(&self) -> &G {
        &self.gate
    }

    /// Returns the gate for direct calls. The replica notices their effects only at the next event or tick.
    pub const fn gate_mut(&mut self) -> &mut G {
        &mut self.gate
    }

    fn tick(&mut self) {
        self.tick += 1;
        self.watch_disk();
        self.raft.step(Input::Tick);
        let changes = self.gate.tick();
        self.take_changes(changes);
        self.tick_limit();
        self.hand_over_if_obstructed();
        if self.tick.is_multiple_of(COMPACTION_TICKS) {
            let wanted = if self.tick.is_multiple_of(WANTED_TICKS) { self.compaction_wanted() } else { None };
            self.flush_if_due(wanted);
            self.skip_lasting_damage();
        }
    }

    fn receive_append(&mut self, from: NodeId, append: AppendEntries, bodies: Vec<Bytes>) {
        let bytes = bodies.iter().map(|body| body.len() as u64).sum();
        let arrival = if append.heads.is_empty() && self.held.front().is_none() || append.term < self.role.term {
            AppendAction::Bare
        } else {
            self.held.classify(from, &append, bytes)
        };
        match arrival {
            AppendAction::Enter => {}
            AppendAction::Replace => self.drop_held(),
            AppendAction::Queue => {}
            AppendAction::Bare => return self.enter(from, AppendEntries { heads: Vec::new(), ..append }, Vec::new()),
            AppendAction::Drop => return self.held.count_dropped(),
        }
        let append = match HeldAppend::verified(append, bodies) {
            Ok(append) => append,
            Err(foreign) => {
                return self.effects.push(Effect::Alarm(DriverAlarm::ForeignBody { from, position: foreign.position }));
            }
        };
        if arrival == AppendAction::Queue {
            self.gate.observe(LogEvent::Held { entries: &append.entries });
            return self.held.push(from, append);
        }
        if append.entries.is_empty() {
            return self.enter(from, append.start, append.entries);
        }
        let admitted = self.admit_arrived(&append.entries);
        if admitted == append.entries.len() {
            return self.enter(from, append.start, append.entries);
        }
        self.held.push(from, append);
        self.enter_held(admitted);
    }

    /// Passes the first `admitted` entries of the first append that waits for the `AppendGate` to the core. If none
    /// were admitted, the append is passed without entries, as a probe: the core learns of the leader, and the leader
    /// learns that the logs agree up to here.
    fn enter_held(&mut self, admitted: usize) {
        let Some(from) = self.held.from() else { return };
        if let Some(HeldAppend { start, entries }) = self.held.admit(admitted) {
            self.enter(from, start, entries);
        }
    }

    fn recheck_held(&mut self) {
        while let Some((admitted, wanted)) = self.admit_held() {
            if admitted > 0 {
                self.enter_held(admitted);
            }
            if admitted < wanted {
                return;
            }
        }
    }

    fn drop_held(&mut self) {
        for append in self.held.clear() {
            self.gate.observe(LogEvent::Dropped { entries: &append.entries });
        }
    }

    /// Passes an append to the core, and caches the bodies of the entries that the core appended. `entries` have been
    /// admitted by the `AppendGate`, and `append` is their message without entries.
    fn enter(&mut self, from: NodeId, mut append: AppendEntries, mut entries: Vec<Entry>) {
        if entries.is_empty() {
            return self.raft.step(Input::Message { from, message: Message::AppendEntries(append) });
        }
        append.heads.extend(entries.iter().map(|entry| entry.head.clone()));
        let compacted = self.raft.anchor().position.index;
        let is_known = |entry: &&Entry| entry.head.position.index <= compacted || self.in_log(entry);
        let known = entries.iter().take_while(is_known).count();
        self.raft.step(Input::Message { from, message: Message::AppendEntries(append) });
        self.durable = self.raft.durable_index();
        // Determine whether the core appended the new entries. Check every one: an earlier entry may differ although
        // the last entry's position is in the log.
        let appended = entries.iter().skip(known).all(|entry| self.in_log(entry));
        self.keep(entries.drain(if appended { known } else { entries.len() }..));
        let refused = entries;
        // Report the entries that weren't appended to the `AppendGate` as dropped, so that it releases their payloads.
        // Skip duplicates of entries that are in the log but not yet passed on for writing: their payloads must stay.
        let pending: Vec<bool> =
            refused.iter().map(|entry| self.handed < entry.head.position.index && self.in_log(entry)).collect();
        let mut rest = refused.as_slice();
        for run in pending.chunk_by(PartialEq::eq) {
            let (entries, others) = rest.split_at(run.len());
            rest = others;
            if run.first() == Some(&false) {
                self.gate.observe(LogEvent::Dropped { entries });
            }
        }
    }

    fn in_log(&self, entry: &Entry) -> bool {
        let Position { term, index } = entry.head.position;
        self.raft.term_at(index) == Some(term)
    }

    /// Keeps the bodies of entries appended by the core.
    fn keep(&mut self, entries: Drain<'_, Entry>) {
        let Some(first) = entries.as_slice().first().map(|entry| entry.head.position.index) else { return };
        for ProposalBody { ticket, .. } in self.accepted.drain_from(first) {
            self.gate.observe(LogEvent::ProposalRefused { ticket });
        }
        for entry in entries {
            let dropped = self.cache.push(entry);
            let handed = dropped.partition_point(|entry| entry.head.position.index <= self.handed);
            if let Some(unhanded) = dropped.get(handed..).filter(|entries| !entries.is_empty()) {
                self.gate.observe(LogEvent::Dropped { entries: unhanded });
            }
        }
        self.handed = self.handed.min(first.previous());
    }

    fn take_changes(&mut self, changes: AppendGateUpdates) {
        for ticket in changes.released {
            if let Some(proposal) = self.waiting.remove(&ticket) {
                self.enter_proposal(ticket, proposal);
            }
        }
        for (ticket, refusal) in changes.refused {
            if self.waiting.remove(&ticket).is_some() {
                self.refuse(ticket, ProposalRejection::Gate(refusal));
            }
        }
        match changes.held {
            HeldAppendRecheck::Recheck => self.recheck_held(),
            HeldAppendRecheck::Unchanged => {}
        }
        if let Some(snapshot) = changes.snapshot {
            self.install(snapshot);
        }
    }

    /// Tells the core which entry is the first that waits for the gate, if that has changed. The core reports it to the
    /// leader.
    fn tell_waiting(&mut self) {
        // Discard waiting appends from an earlier term, since their sender is no longer the leader.
        if self.held.term().is_some_and(|term| term < self.role.term) {
            self.drop_held();
        }
        let index = self.held.waiting_index();
        if index != self.told_waiting {
            self.told_waiting = index;
            self.raft.step(Input::PayloadWaiting { index });
        }
    }

    fn persisted(&mut self, receipt: PersistReceipt) {
        self.raft.step(Input::Persisted(receipt));
        self.persists.confirm(receipt.number(), self.tick);
        while let Some(sealed) = self.sealed.pop_front_if(|sealed| sealed.number() <= receipt.number()) {
            match sealed.open(&receipt) {
                Ok((to, message)) => self.effects.push(Effect::Send { to, message, bodies: Vec::new() }),
                Err(sealed) => return self.sealed.push_front(sealed),
            }
        }
        let through = self.raft.durable_index();
        if self.durable != through {
            self.durable = through;
            self.cache.evict(through);
            self.gate.observe(LogEvent::Persisted { through });
        }
    }

    fn take_applied(&mut self, index: LogIndex) {
        self.backlog.take(index);
        self.raft.step(Input::Applied { index });
        self.gate.observe(LogEvent::Applied { through: index });
    }

    fn absorb(&mut self, ready: &mut Ready) {
        let Ready {
            messages,
            sealed,
            appends,
            persist,
            accepted,
            refused,
            committed,
            reads,
            refused_reads,
            state,
            changes,
            membership,
            transfer_aborted: _,
            snapshot_wanted,
            snapshot_unneeded,
            recovered,
            alarms,
        } = ready;
        // Publish a new term before emitting the persist batch after which a vote may be sent. A follower's read
        // request (`FollowerReadState`) reports the published term, which must be no older than any vote that the
        // follower has sent.
        if let Some(state) = state.take() {
            self.change_role(RoleStatus { role: state.role, term: state.term, leader: state.leader });
        }
        if let Some(active_membership) = membership.take() {
            self.gate.observe(LogEvent::Membership(&active_membership.membership));
            self.effects.push(Effect::MembershipChanged(active_membership));
        }
        self.effects.extend(changes.drain(..).map(Effect::ChangeResponse));
        self.effects.reserve(accepted.len());
        for proposal in accepted.drain(..) {
            let Some(body) = self.entering.remove(proposal.ticket) else { continue };
            if self.raft.term_at(proposal.first.index) == Some(proposal.first.term) {
                self.accepted.insert(proposal.first.index, body);
            } else {
                // The core accepted the proposal, but another leader's entry replaced it within the same iteration of
                // the loop. It will never be written, so tell the `AppendGate` to release its payloads.
                self.gate.observe(LogEvent::ProposalRefused { ticket: proposal.ticket });
            }
            self.effects.push(Effect::Accepted { ticket: proposal.ticket, position: proposal.first });
        }
        for proposal in refused.drain(..) {
            self.entering.remove(proposal.ticket);
            self.gate.observe(LogEvent::ProposalRefused { ticket: proposal.ticket });
            self.refuse(proposal.ticket, ProposalRejection::by_core(proposal.reason));
        }
        self.sealed.extend(sealed.drain(..));
        // Limit the replies that wait for their persist batch by dropping the oldest, since they pile up while the disk
        // hangs. Peers repeat requests whose replies are lost.
        let late = self.sealed.len().saturating_sub(SEALED_MAX);
        self.sealed.drain(..late);
        if let Some(persist) = persist.take() {
            self.persist(persist);
        }
        for OutgoingMessage { to, message } in messages.drain(..) {
            self.effects.push(Effect::Send { to, message, bodies: Vec::new() });
        }
        for range in appends.drain(..) {
            self.append(range);
        }
        if let Some(committed) = committed.take() {
            self.apply(committed);
        }
        for read in reads.drain(..) {
            self.effects.push(Effect::ReadSafe { ticket: read.ticket, index: read.index });
        }
        for read in refused_reads.drain(..) {
            self.effects.push(Effect::ReadRefused { ticket: read.ticket, reason: read.reason });
        }
        if let Some(offer) = snapshot_wanted.take() {
            // If space is short, drop the waiting appends that the snapshot covers: their payloads would take the space
            // that the snapshot needs.
            if self.gate.lacks_space()
                && self.held.waiting_index().is_some_and(|index| index <= offer.least.position.index)
            {
                self.drop_held();
            }
            self.gate.observe(LogEvent::SnapshotWanted(offer));
            self.effects.extend(self.retention.snapshot_wanted(self.tick).map(Effect::Alarm));
        }
        if let Some(position) = snapshot_unneeded.take() {
            self.gate.observe(LogEvent::SnapshotUnneeded(position));
        }
        self.effects.extend(recovered.take().map(Effect::Recovered));
        for alarm in alarms.drain(..) {
            self.begin_verification(alarm);
            self.effects.push(Effect::Alarm(DriverAlarm::Core(alarm)));
        }
    }

    fn change_role(&mut self, role: RoleStatus) {
        if role.role != Role::Leader || role.term != self.role.term {
            self.ranges.clear();
            self.damage.forget_followers();
        }
        self.role = role;
        self.effects.push(Effect::RoleChanged(role));
        self.gate.observe(LogEvent::Leader { term: role.term, leader: role.leader });
        if role.role == Role::Leader {
            return;
        }
        for (ticket, _) in core::mem::take(&mut self.waiting) {
            self.gate.observe(LogEvent::ProposalRefused { ticket });
            self.refuse(ticket, ProposalRejection::NotLeader);
        }
    }
}

/// The maximum number of replies that may wait for a log write to become durable. A follower normally has only a few
/// per sync.
const SEALED_MAX: usize = 4_096;

/// The default time for which a leader may lag behind another voter, or have a full log, before it transfers
/// leadership: three seconds at 10 ms per tick.
const TOLERANCE_TICKS: u64 = 300;

/// The interval, in ticks, between checks for a due compaction.
const COMPACTION_TICKS: u64 = 10;

/// The interval, in ticks, at which the gate may request a compaction. It is long because each request costs a flush of
/// the state machine.
const WANTED_TICKS: u64 = 10 * COMPACTION_TICKS;
