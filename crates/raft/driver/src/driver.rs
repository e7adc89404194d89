//! The driver's loop: one thread that feeds all waiting events to a replica and performs the effects.
//!
//! By default the loop is a thread instead of a task, because a tick must come on time even when all workers of the
//! runtime are busy hashing or waiting for a disk. The loop never waits for a future: every call returns at once or
//! hands the work to another thread.

mod alarms;
pub(crate) mod future;

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::thread::Builder;
use std::time::Instant;

use blockraft_core::ready::{ActiveMembership, MembershipChangeResponse, ReadRefusal};
use blockraft_core::{MembershipChangeTicket, ProposalTicket, ReadTicket};
use blockraft_log::LogReader;
use blockraft_types::{GroupId, LogIndex, Membership, Message, NodeId, Role};
use bytes::Bytes;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Semaphore, oneshot, watch};
use tracing::{Span, debug, error, info, info_span, trace};

use crate::apply_thread::{ApplyThread, ApplyThreadExit};
use crate::change::{ChangeResponder, MembershipChangeError};
use crate::clock::TickClock;
use crate::config::DriverConfig;
use crate::driver::alarms::trace_alarm;
use crate::effect::Effect;
use crate::event::ReplicaEvent;
use crate::gate::AppendGate;
use crate::handle::{ApplyProgress, DriverHandle, ProposalCapacity, SharedDriverState};
use crate::inbox::{Inbox, InboxItem, LogReportReceiver};
use crate::log_sizes::measure;
use crate::log_thread::{LogThread, ReadJob};
use crate::outbox::{Outbox, SendOutcome};
use crate::proposal::{ProposalRejection, ProposeError, Unknown};
use crate::proposals::{PendingProposals, ProposalResponder};
use crate::read::ReadError;
use crate::replica::Replica;
use crate::restore::{PersistedState, RestoreFailure, restore};
use crate::sorted_queue_map::SortedQueueMap;
use crate::state_machine::StateMachine;
use crate::status::RoleStatus;
use crate::stop::StopReason;

/// Runs one member of one group on the threads `raft` (the loop) and `apply`, over the node's shared [`LogThread`].
#[derive(Debug)]
pub struct Driver;

/// The components and initial state needed to start a driver.
#[derive(Debug)]
pub struct DriverParts<SM: StateMachine, G: AppendGate> {
    /// The member's id.
    pub node: NodeId,
    /// The member's group.
    pub group: GroupId,
    /// The newest configuration applied by the state machine, or the initial configuration of the group. Later
    /// configurations are read from the log. [`StateMachine::stored_membership`] takes precedence.
    pub membership: Membership,
    /// The index of the log entry that contains `membership`; zero for the initial configuration.
    pub membership_index: LogIndex,
    /// The log's size in consecutive sections: each item is a section's last index and the total size of its entry
    /// bodies. If this is empty, the driver reads the log to measure it.
    pub log_sizes: Vec<(LogIndex, u64)>,
    /// 8 random bytes from the operating system, fresh at every start, to keep the election timeouts of members apart.
    pub seed: u64,
    /// The node's log.
    pub log: LogThread,
    /// Sends Raft messages to peers.
    pub outbox: Arc<dyn Outbox>,
    /// Applies committed entries.
    pub state_machine: SM,
    /// Decides when an entry may enter the log.
    pub gate: G,
}

/// Why a driver didn't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The node has no log of the group, or another driver of the process has taken the log.
    #[error("group {group} has no log on this node, or another driver is using it")]
    NoLog {
        /// The group.
        group: GroupId,
    },
    /// The log and the state machine don't belong together, or the log can't be read.
    #[error("the member can't be restored")]
    Restore {
        /// The reason.
        #[from]
        source: RestoreFailure,
    },
    /// The operating system refused to start a thread.
    #[error("the driver's threads can't be started")]
    Spawn {
        /// The error of the operating system.
        #[from]
        source: io::Error,
    },
}

impl Driver {
    /// Restores the member and starts its threads.
    ///
    /// Blocks while reading the log.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. No thread of the driver is left running then.
    pub fn start<SM: StateMachine, G: AppendGate>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
    ) -> Result<DriverHandle<SM, G>, StartError> {
        Self::start_with(config, parts, ApplyThread::start)
    }

    /// As [`start`](Self::start), but the loop itself applies committed entries, without the thread `apply`.
    ///
    /// Saves a thread switch for each response. Suits a state machine that applies in microseconds: while entries are
    /// applied, the driver sends no heartbeat. [`LogThread::start_in_loop`] does the same for the log.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. No thread of the driver is left running then.
    pub fn start_in_loop<SM: StateMachine, G: AppendGate>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
    ) -> Result<DriverHandle<SM, G>, StartError> {
        Self::start_with(config, parts, apply_in_loop)
    }

    fn start_with<SM: StateMachine, G: AppendGate>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
        start_apply: StartApply<SM, G::Event>,
    ) -> Result<DriverHandle<SM, G>, StartError> {
        let (raft, apply) = Self::assemble(config, parts, Instant::now, start_apply)?;
        let shared = Arc::clone(&raft.shared);
        Builder::new().name("raft".into()).spawn(move || run(raft, apply))?;
        Ok(DriverHandle::new(shared))
    }

    /// Restores the member, and returns a loop that hasn't run yet.
    fn assemble<SM: StateMachine, G: AppendGate>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
        now: fn() -> Instant,
        start_apply: StartApply<SM, G::Event>,
    ) -> Result<(DriverLoop<SM::Output, G>, ApplyThread), StartError> {
        let DriverParts {
            node,
            group,
            membership,
            membership_index,
            log_sizes,
            seed,
            log,
            outbox,
            state_machine,
            gate,
        } = parts;
        let state = log.take_state(group).ok_or(StartError::NoLog { group })?;
        let applied = state_machine.applied();
        let stored = state_machine.stored_membership();
        let stores_membership = stored.is_some() || membership_index > LogIndex::ZERO;
        let (membership_index, membership) = stored.unwrap_or((membership_index, membership));
        let first_change = state.memberships.first().map(|(at, _)| at.index);
        let reader = log.reader();
        let anchor = state.anchor.position.index;
        let last = state.last.position.index;
        let log_sizes = if log_sizes.is_empty() { measure(&*reader, group, anchor, last) } else { log_sizes };
        let persisted =
            PersistedState { node, group, log: state, applied, membership, membership_index, reader: &*reader };
        let restored = restore(persisted)?;
        let inconsistent = |source| RestoreFailure::Inconsistent { group, source };
        let mut replica = Replica::new(config.replica, seed, restored, gate).map_err(inconsistent)?;
        replica.found(&log_sizes);
        replica.set_first_applied(applied);
        replica.set_tolerance(TOLERANCE.as_nanos().div_ceil(config.tick.as_nanos().max(1)) as u64);
        if !stores_membership {
            replica.watch_memberships(first_change);
        }
        let shared = Arc::new(SharedDriverState {
            node,
            group,
            inbox: Arc::new(Inbox::new(config.messages_max, config.message_bytes_max)),
            refusals: 0.into(),
            capacity: ProposalCapacity {
                proposals: Arc::new(Semaphore::new(config.proposals_max)),
                bytes: Arc::new(Semaphore::new(config.proposal_bytes_max as usize)),
                bytes_max: config.proposal_bytes_max.min(outbox.body_bytes_max()),
            },
            proposals: Mutex::new(PendingProposals::new()),
            status: watch::Sender::new(replica.status()),
            role: watch::Sender::new(replica.role()),
            membership: watch::Sender::new(replica.status().core.active_membership()),
            condition: watch::Sender::new(replica.condition()),
            unfit: Mutex::default(),
            choice: Mutex::default(),
            applied: watch::Sender::new(ApplyProgress::Running(applied.position.index)),
            apply_deadline: OnceLock::new(),
            stop: watch::Sender::new(None),
        });
        let apply = start_apply(state_machine, reader, Arc::clone(&shared))?;
        let client: Arc<dyn LogReportReceiver> = Arc::<Inbox<SM::Output, G::Event>>::clone(&shared.inbox);
        log.register(group, Arc::clone(&client));
        let raft = DriverLoop {
            config,
            replica,
            shared,
            now,
            clock: TickClock::new(now(), config.tick, config.ticks_per_pause_max),
            effects: Vec::new(),
            log,
            client,
            outbox,
            entering: SortedQueueMap::new(),
            reads: BTreeMap::new(),
            changes: BTreeMap::new(),
            newest_ticket: 0,
            tick: 0,
            leaving: None,
            contradicted: None,
            // The span omits the term, because it changes: a span field that is recorded again is printed next to its
            // old value in every later log line.
            span: info_span!("raft", node = node.0, group = group.0),
        };
        Ok((raft, apply))
    }
}

fn apply_in_loop<SM: StateMachine, E: Send + 'static>(
    machine: SM,
    reader: Arc<dyn LogReader>,
    shared: Arc<SharedDriverState<SM::Output, E>>,
) -> io::Result<ApplyThread> {
    Ok(ApplyThread::in_loop(machine, reader, shared))
}

type StartApply<SM, E> =
    fn(SM, Arc<dyn LogReader>, Arc<SharedDriverState<<SM as StateMachine>::Output, E>>) -> io::Result<ApplyThread>;

struct DriverLoop<O, G: AppendGate> {
    config: DriverConfig,
    replica: Replica<G>,
    shared: Arc<SharedDriverState<O, G::Event>>,
    now: fn() -> Instant,
    clock: TickClock,
    /// A reusable buffer for the replica's effects. It is empty between iterations of the loop.
    effects: Vec<Effect>,
    log: LogThread,
    client: Arc<dyn LogReportReceiver>,
    outbox: Arc<dyn Outbox>,
    /// Callers whose proposals the core has neither accepted nor refused yet.
    entering: SortedQueueMap<ProposalTicket, ProposalResponder<O>>,
    /// Callers that wait for a read index; all reads of one loop iteration share a ticket.
    reads: BTreeMap<ReadTicket, Vec<ReadResponder>>,
    /// Callers that asked for a membership change.
    changes: BTreeMap<MembershipChangeTicket, ChangeResponder>,
    newest_ticket: u64,
    tick: u64,
    /// Set once shutdown has begun: the tick at which the loop stops waiting for another member to take over
    /// leadership.
    leaving: Option<u64>,
    /// Set when another member's log contradicts the local log: the loop exits after the current iteration.
    contradicted: Option<StopReason>,
    span: Span,
}

type ReadResponder = oneshot::Sender<Result<LogIndex, ReadError>>;

/// Runs the loop on the current thread until the driver stops.
fn run<O: Send, G: AppendGate>(mut raft: DriverLoop<O, G>, apply: ApplyThread) {
    let turned = catch_unwind(AssertUnwindSafe(|| {
        let _entered = raft.span.clone().entered();
        let mut items = VecDeque::new();
        loop {
            raft.shared.inbox.take(&mut items, raft.clock.next());
            raft.replica.gate_mut().begin_turn();
            raft.tick_if_due();
            let turned = raft.turn(&mut items, &apply);
            raft.replica.gate_mut().end_turn();
            if let ControlFlow::Break(reason) = turned {
                return reason;
            }
        }
    }));
    end(raft, apply, turned.unwrap_or(PANICKED));
}

/// Shuts the driver down: responds to all remaining callers and publishes `reason`. After a panic, this is the only
/// code that may use the loop's state.
fn end<O: Send, G: AppendGate>(mut raft: DriverLoop<O, G>, apply: ApplyThread, reason: StopReason) {
    let shared = Arc::clone(&raft.shared);
    let _entered = raft.span.clone().entered();
    raft.log.unregister(shared.group);
    // Proposals that the core has neither accepted nor refused were never written or sent, so they fail with `Stopped`.
    // After a panic in the middle of an iteration, that isn't certain, so their outcome is `Unknown`.
    let stop_error = match reason {
        StopReason::Panicked { .. } => ProposeError::Unknown { reason: Unknown::Stopped },
        _ => ProposeError::Stopped,
    };
    for responder in raft.entering.drain_from(ProposalTicket(0)) {
        responder.respond(Err(stop_error.clone()));
    }
    drop(raft);
    for item in shared.inbox.end() {
        if let InboxItem::Propose { responder, .. } = item {
            responder.respond(Err(ProposeError::Stopped));
        }
    }
    shared.capacity.proposals.close();
    shared.capacity.bytes.close();
    if matches!(apply, ApplyThread::Own { .. }) {
        shared.apply_deadline.get_or_init(|| Instant::now() + APPLY_TIME_AT_SHUTDOWN);
    }
    apply.end(if matches!(reason, StopReason::Shutdown) { ApplyThreadExit::Graceful } else { ApplyThreadExit::Abrupt });
    let stopped = shared.proposals.lock().stop();
    for (responder, error) in stopped {
        responder.respond(Err(error));
    }
    let applied = shared.applied.borrow().index();
    shared.applied.send_replace(ApplyProgress::Ended(applied));
    // The reason is published before tracing, so that waiting callers get the reason even if tracing panics.
    shared.stop.send_replace(Some(reason.clone()));
    match &reason {
        StopReason::Shutdown | StopReason::Cancelled => info!("stopped"),
        reason => error!(error = reason as &dyn core::error::Error, "stopped"),
    }
}

impl<O: Send, G: AppendGate> DriverLoop<O, G> {
    /// One iteration of the loop: feeds `items` to the replica and performs the effects. Breaks with the reason to
    /// stop.
    fn turn(&mut self, items: &mut VecDeque<InboxItem<O, G::Event>>, apply: &ApplyThread) -> ControlFlow<StopReason> {
        let mut reads = Vec::new();
        let mut failure = None;
        for item in items.drain(..) {
            match item {
                InboxItem::Read(follower_read, responder) => {
                    match follower_read.and_then(|of| self.replica.read_index_with(of)) {
                        Some(index) => {
                            trace!("read_without_round");
                            // The caller may have dropped the future.
                            let _ = responder.send(Ok(index));
                        }
                        None => reads.push(responder),
                    }
                }
                InboxItem::Shutdown => self.leave(),
                InboxItem::Failed(reason) => failure = failure.or(Some(reason)),
                item => self.take(item),
            }
        }
        if let Some(reason) = failure {
            return ControlFlow::Break(reason);
        }
        if !reads.is_empty() {
            let ticket = ReadTicket(self.next_ticket());
            self.reads.insert(ticket, reads);
            self.replica.step(ReplicaEvent::Read { ticket });
        }
        self.perform_all(apply);
        if let Some(reason) = self.contradicted.take() {
            return ControlFlow::Break(reason);
        }
        if self.has_left() { ControlFlow::Break(StopReason::Shutdown) } else { ControlFlow::Continue(()) }
    }

    fn tick_if_due(&mut self) {
        for _ in 0..self.clock.due((self.now)()) {
            self.tick();
        }
    }

    fn tick(&mut self) {
        self.tick += 1;
        self.replica.step(ReplicaEvent::Tick);
        let expired = self.shared.proposals.lock().expire(self.tick);
        for (responder, error) in expired {
            responder.respond(Err(error));
        }
        *self.shared.unfit.lock() = self.replica.unfit_members();
        let preferred = self.replica.follow_priorities(self.shared.node, &mut self.shared.choice.lock());
        if let Some(to) = preferred {
            info!(to = to.0, "handing_over_to_preferred_leader");
        }
        let mut condition = self.replica.condition();
        self.shared.condition.send_if_modified(|shown| {
            shown.applied = condition.applied;
            condition.priority = shown.priority;
            core::mem::replace(shown, condition) != condition
        });
        let mut status = self.replica.status();
        status.messages_dropped = self.shared.inbox.messages_dropped();
        self.shared.status.send_if_modified(|shown| {
            let changed = *shown != status;
            *shown = status;
            changed
        });
    }

    fn take(&mut self, item: InboxItem<O, G::Event>) {
        let event = match item {
            InboxItem::Message { from, message, bodies } => ReplicaEvent::Received { from, message, bodies },
            InboxItem::Propose { term, body, responder } if self.leaving.is_none() => {
                let ticket = ProposalTicket(self.next_ticket());
                self.entering.insert(ticket, responder);
                ReplicaEvent::Propose { ticket, term, body }
            }
            InboxItem::Propose { responder, .. } => {
                let leader = self.replica.role().leader;
                return responder
                    .respond(Err(ProposeError::NotProposed { reason: ProposalRejection::ShuttingDown, leader }));
            }
            InboxItem::Change { change, responder } => {
                let ticket = MembershipChangeTicket(self.next_ticket());
                self.changes.insert(ticket, responder);
                ReplicaEvent::ChangeMembership { ticket, change }
            }
            InboxItem::SetVoters { voters, based_on, responder } => {
                let ticket = MembershipChangeTicket(self.next_ticket());
                self.changes.insert(ticket, responder);
                return self.replica.set_voters(ticket, &voters, based_on);
            }
            InboxItem::InTransit { peer, term, transit } => return self.replica.in_transit(peer, term, transit),
            InboxItem::Condition { from, condition } => return self.replica.take_report(from, condition),
            InboxItem::Gate(event) => ReplicaEvent::Gate(event),
            InboxItem::Transfer { to } => ReplicaEvent::TransferLeadership { to },
            InboxItem::PeerConnected(peer) => ReplicaEvent::PeerConnected(peer),
            InboxItem::PeerDisconnected(peer) => ReplicaEvent::PeerDisconnected(peer),
            InboxItem::Persisted(receipt) => ReplicaEvent::Persisted(receipt),
            InboxItem::Compacted(anchor) => ReplicaEvent::Compacted { anchor },
            InboxItem::CompactionRefused { index, what } => ReplicaEvent::CompactionRefused { index, what },
            InboxItem::EntriesRead { request, result } => ReplicaEvent::EntriesRead { request, result },
            InboxItem::Applied(index) => ReplicaEvent::Applied { index },
            InboxItem::Flushed(index) => ReplicaEvent::Flushed { index },
            InboxItem::Installed(anchor) => ReplicaEvent::Installed { anchor },
            InboxItem::Read(..) | InboxItem::Shutdown | InboxItem::Failed(_) => {
                unreachable!("the driver loop handles these items itself")
            }
        };
        self.replica.step(event);
    }

    /// Performs the replica's effects until none are left. This takes a loop, because a failed send of an append is fed
    /// back as an event, which can cause new effects.
    fn perform_all(&mut self, apply: &ApplyThread) {
        let mut effects = core::mem::take(&mut self.effects);
        loop {
            self.replica.swap_effects(&mut effects);
            if effects.is_empty() {
                break;
            }
            for effect in effects.drain(..) {
                self.perform(effect, apply);
            }
        }
        self.effects = effects;
    }

    fn perform(&mut self, effect: Effect, apply: &ApplyThread) {
        match effect {
            Effect::Send { to, message, bodies } => self.send(to, message, bodies),
            Effect::Persist(batch) => self.log.persist(batch),
            Effect::Install { anchor } => {
                info!(snapshot = %anchor.position, "installing_snapshot");
                apply.install(anchor);
            }
            Effect::Reset { anchor } => {
                info!(snapshot = %anchor.position, "installed_snapshot");
                self.log.reset(self.shared.group, anchor);
            }
            Effect::ReadEntries { request, first, last, bytes_max } => {
                trace!("range_read");
                let group = self.shared.group;
                let client = Arc::clone(&self.client);
                self.log.read(ReadJob { group, request, first, last, bytes_max, client });
            }
            Effect::Apply(range) => {
                self.shared.proposals.lock().respond_to_committed(range.last);
                apply.apply(range);
            }
            Effect::Accepted { ticket, position } => {
                if let Some(responder) = self.entering.remove(ticket) {
                    self.shared.proposals.lock().accept(position, responder);
                }
            }
            Effect::Refused { ticket, reason, leader } => {
                if let Some(responder) = self.entering.remove(ticket) {
                    responder.respond(Err(ProposeError::NotProposed { reason, leader }));
                }
            }
            Effect::ReadSafe { ticket, index } => self.respond_to_reads(ticket, Ok(index)),
            Effect::ReadRefused { ticket, reason } => {
                let error = match reason {
                    ReadRefusal::NotLeader { leader } => ReadError::NotLeader { leader },
                    _ => ReadError::Full,
                };
                self.respond_to_reads(ticket, Err(error));
            }
            Effect::RoleChanged(role) => self.change_role(role),
            Effect::ChangeResponse(MembershipChangeResponse { ticket, outcome }) => {
                if let Some(responder) = self.changes.remove(&ticket) {
                    // The caller may have dropped the future.
                    let _ = responder.send(outcome.map_err(MembershipChangeError::Refused));
                }
            }
            Effect::MembershipChanged(active_membership) => {
                let ActiveMembership { membership, index, membership_status } = &active_membership;
                let voters = membership.voters.len();
                let joint = membership.is_joint();
                let learners = membership.learners.len();
                info!(index = index.0, standing = ?membership_status, voters, learners, joint, "changed_membership");
                self.shared.membership.send_replace(active_membership);
            }
            Effect::Flush => apply.flush(),
            Effect::Compact { through } => self.log.compact(self.shared.group, through),
            Effect::Recovered(lost) => info!(lost = lost.index.0, "recovered_lost_tail"),
            Effect::Contradicted(source) => {
                self.contradicted.get_or_insert(StopReason::LogContradicted { source });
            }
            Effect::Alarm(alarm) => trace_alarm(&alarm, self.replica.condition(), self.replica.strands_follower()),
        }
    }

    fn send(&mut self, to: NodeId, message: Message, bodies: Vec<Bytes>) {
        trace!(peer = to.0, message = message.name(), "sent");
        let carries_entries = !bodies.is_empty();
        let dispatch = self.outbox.send(to, self.shared.group, message, bodies);
        // Tell the core only about dropped messages that contain entries: it resends all other messages anyway.
        if dispatch == SendOutcome::Dropped && carries_entries {
            self.replica.step(ReplicaEvent::Undelivered { to });
        }
    }

    fn respond_to_reads(&mut self, ticket: ReadTicket, result: Result<LogIndex, ReadError>) {
        for responder in self.reads.remove(&ticket).into_iter().flatten() {
            // The caller may have dropped the future.
            let _ = responder.send(result);
        }
    }

    fn change_role(&mut self, role: RoleStatus) {
        let was_leader = self.shared.role.borrow().role == Role::Leader;
        match role.role {
            Role::Leader => info!(term = role.term.0, "became_leader"),
            Role::Candidate | Role::PreCandidate => debug!(term = role.term.0, role = %role.role, "campaigned"),
            Role::Follower | Role::Learner => {
                info!(term = role.term.0, leader = role.leader.map(|leader| leader.0), "followed");
            }
        }
        if was_leader && role.role != Role::Leader {
            let deadline = self.tick + u64::from(self.config.unknown_after_ticks);
            self.shared.proposals.lock().set_deadline(deadline);
        }
        self.shared.role.send_replace(role);
    }

    /// Begins the shutdown: a leader hands over to its best successor.
    fn leave(&mut self) {
        if self.leaving.is_some() {
            return;
        }
        let successor = self.replica.successor();
        self.leaving = Some(self.tick + successor.map_or(0, |_| u64::from(self.config.handover_ticks_max)));
        if let Some(to) = successor {
            info!(to = to.0, "handing_over");
            self.replica.step(ReplicaEvent::TransferLeadership { to });
        }
    }

    /// Whether the member may stop: it doesn't lead, or the handover deadline has passed. Without a successor, the
    /// deadline passes at once.
    fn has_left(&self) -> bool {
        self.leaving.is_some_and(|deadline| self.tick >= deadline || self.replica.role().role != Role::Leader)
    }

    const fn next_ticket(&mut self) -> u64 {
        self.newest_ticket += 1;
        self.newest_ticket
    }
}

/// How long a leader's state machine may lag behind another voter's, or its log may stay full, before it transfers
/// leadership.
const TOLERANCE: Duration = Duration::from_secs(3);

const APPLY_TIME_AT_SHUTDOWN: Duration = Duration::from_secs(2);

const PANICKED: StopReason = StopReason::Panicked { thread: "raft" };
