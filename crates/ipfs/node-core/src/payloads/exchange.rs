//! `PayloadExchange`, the state machine that turns payload events into I/O requests.

mod applying;
mod bucket;
mod out_of_space;
mod queries;
mod repairs;
mod snapshots;

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId, Position, RemoteRequestId};

use crate::payloads::announced_payloads::AnnouncedPayloads;
use crate::payloads::capacity_monitor::{CapacityMonitor, NOTICE_COUNTER};
use crate::payloads::config::{ConfigError, PayloadExchangeConfig};
use crate::payloads::dissemination::{self, PayloadDisseminator};
use crate::payloads::effect::{
    ExchangeEffect, ProposalAdmissionDecision, ProposalRefusal, PutFailure, WriteSpaceAllowance,
};
use crate::payloads::eviction::PayloadEvictor;
use crate::payloads::fetch::{self, FetchPurpose, PayloadFetcher};
use crate::payloads::gate::{PayloadGate, PayloadGateProgress};
use crate::payloads::identity::ProcessIdentity;
use crate::payloads::inline::PendingInlineBodies;
use crate::payloads::input::{ExchangeInput, StoreFailure};
use crate::payloads::ledger::record::{LeaseHolder, PayloadWaiter};
use crate::payloads::ledger::{BlockLedger, CompletedPayloadWait, LogProtectionEnd};
use crate::payloads::log_names::LoggedBlocks;
use crate::payloads::message::{
    BulkTransferHeader, ExchangeMessage, PayloadPushReceipt, PayloadPushResult, PayloadRefusalReason,
};
use crate::payloads::payload::{BlockDescriptor, EntryBlocks, Payload};
use crate::payloads::proposal::{FinishedProposal, PendingProposals};
use crate::payloads::reclamation::PayloadReclaimer;
use crate::payloads::repair::PendingBlockRepairs;
use crate::payloads::replication_lag::ReplicationLagInputs;
use crate::payloads::serve::PeerFetchServer;
use crate::payloads::snapshot_exports::SnapshotExports;
use crate::payloads::snapshot_import::SnapshotImport;
use crate::payloads::ticket::{PendingProposalId, PutId};
use crate::payloads::tickets::RequestIdAllocator;
use crate::payloads::view::ClusterView;

/// The state machine that replicates a node's payloads, without doing I/O itself. The documentation of the `payloads`
/// module lists the caller's duties.
#[derive(Debug)]
pub struct PayloadExchange<P> {
    config: PayloadExchangeConfig,
    now: u64,
    view: ClusterView,
    tickets: RequestIdAllocator,
    ledger: BlockLedger<P>,
    log: LoggedBlocks,
    gate: PayloadGate,
    proposals: PendingProposals,
    dissemination: PayloadDisseminator<P>,
    arrivals: AnnouncedPayloads,
    pub(crate) fetches: PayloadFetcher,
    serves: PeerFetchServer,
    repairs: PendingBlockRepairs,
    capacity_monitor: CapacityMonitor<P>,
    inlines: PendingInlineBodies<P>,
    reclamation: PayloadReclaimer,
    eviction: PayloadEvictor,
    /// Decides, from a snapshot record's `block_refs`, whether the block's payload is skipped when the snapshot is
    /// imported.
    is_left_out: fn(&[u8]) -> bool,
    is_dispensable: fn(&[u8]) -> bool,
    exports: SnapshotExports,
    import: SnapshotImport,
    /// The last entry applied on this node.
    applied: LogIndex,
    /// The last entry that was applied before this process started.
    replayed: LogIndex,
    /// The index through which the log is compacted. `released_through` trails it: the index through which the ledger has
    /// released the blocks of compacted entries.
    compacted: LogIndex,
    released_through: LogIndex,
    /// How far each member's log has got, for computing replication lag; `None` unless this node is the leader.
    lag_inputs: Option<ReplicationLagInputs>,
    length_conflicts: u64,
    /// Whether an event may have made it possible to start another payload fetch.
    may_fetch: bool,
    out: Vec<ExchangeEffect<P>>,
}

impl<P: Payload> PayloadExchange<P> {
    /// Creates an empty exchange. The caller must then report the membership, the log (`Replayed`, then
    /// `ReplayFinished`) and the connections.
    ///
    /// # Errors
    ///
    /// [`ConfigError`] if the settings contradict each other.
    pub fn new(identity: ProcessIdentity, config: PayloadExchangeConfig) -> Result<Self, ConfigError> {
        config.check()?;
        Ok(Self {
            now: 0,
            view: ClusterView::new(identity.node),
            tickets: RequestIdAllocator::new(identity.incarnation, identity.boot),
            ledger: BlockLedger::new(&config, identity.boot),
            log: LoggedBlocks::default(),
            gate: PayloadGate::default(),
            proposals: PendingProposals::default(),
            dissemination: PayloadDisseminator::new(identity.boot),
            arrivals: AnnouncedPayloads::new(identity.boot),
            fetches: PayloadFetcher::default(),
            serves: PeerFetchServer::default(),
            repairs: PendingBlockRepairs::default(),
            capacity_monitor: CapacityMonitor::new(config.full_ticks),
            inlines: PendingInlineBodies::new(),
            reclamation: PayloadReclaimer::new(),
            eviction: PayloadEvictor::default(),
            is_left_out: |_| false,
            is_dispensable: |_| false,
            exports: SnapshotExports::default(),
            import: SnapshotImport::new(),
            applied: LogIndex::ZERO,
            replayed: LogIndex::ZERO,
            compacted: LogIndex::ZERO,
            released_through: LogIndex::ZERO,
            lag_inputs: None,
            length_conflicts: 0,
            may_fetch: false,
            out: Vec::new(),
            config,
        })
    }

    /// Processes an event. Never fails or blocks; any results are queued as effects.
    pub fn step(&mut self, input: ExchangeInput<P>) {
        match input {
            ExchangeInput::Tick => self.tick(),
            ExchangeInput::Measured { lag_inputs } => self.lag_inputs = lag_inputs,
            ExchangeInput::Put { op, payload } => self.put(op, payload),
            ExchangeInput::PutClosed { op } => self.disseminate(|puts, round| puts.close(op, round)),
            ExchangeInput::ProposalClosed { ticket } => self.close_proposal(ticket),
            ExchangeInput::Repair { name, length } => self.repair(BlockDescriptor { name, length }),
            ExchangeInput::Message { from, message } => self.receive(from, message),
            ExchangeInput::Arrived { from, header, payload } => self.arrived(from, header, payload),
            ExchangeInput::PushEnded { to, ticket, outcome } => {
                if let Some(counter) = self.tickets.own(ticket) {
                    self.disseminate(|puts, round| puts.push_ended(to, counter, outcome, round));
                }
            }
            ExchangeInput::Served { ticket, outcome } => {
                self.serves.served(ticket, outcome, &mut self.ledger, &mut self.out);
            }
            ExchangeInput::PeerConnected { peer } => {
                self.view.connect(peer);
                self.import.end_rest();
                self.fetches.connected();
                self.may_fetch = true;
                self.disseminate(|puts, round| puts.advance_all(round));
            }
            ExchangeInput::PeerDisconnected { peer } => {
                self.view.disconnect(peer);
                self.arrivals.disconnect(peer);
                self.fetches.disconnected(peer);
                self.exports.disconnected(peer);
                self.may_fetch = true;
                self.disseminate(|puts, round| puts.disconnected(peer, round));
            }
            ExchangeInput::Stored { name, result } => self.ledger.stored(name, result),
            ExchangeInput::Statted { name, length } => self.ledger.statted(name, length, &mut self.out),
            ExchangeInput::Removed { name, result } => self.ledger.removed(name, result, &mut self.out),
            ExchangeInput::StoreListed { entries, next } => self.store_listed(entries, next),
            ExchangeInput::RowsChecked { ticket, absent } => {
                let until = self.now.saturating_add(self.config.sweep_ticks);
                self.reclamation.rows_checked(ticket, &absent, until, (&mut self.ledger, &mut self.out));
            }
            ExchangeInput::SnapshotOffered { .. }
            | ExchangeInput::ExportReady { .. }
            | ExchangeInput::ChunkSent { .. }
            | ExchangeInput::ChunkArrived { .. }
            | ExchangeInput::ChunkImported
            | ExchangeInput::ImportSealed { .. }
            | ExchangeInput::ImportCleared
            | ExchangeInput::SnapshotInstalled { .. }
            | ExchangeInput::SnapshotUnneeded { .. } => self.step_snapshot(input),
            ExchangeInput::Replayed { position, names } => self.log_gained(position, names),
            ExchangeInput::Appended { position, names } => {
                self.log_gained(position, names);
                self.importing(|import, round| import.log_grows(round));
            }
            ExchangeInput::Persisted { position } => {
                for named in self.log.persisted(position) {
                    self.ledger.log_lost(named.name, LogProtectionEnd::Truncated);
                }
                self.gate.persisted(position, &mut self.ledger);
                self.import.log_is_durable(position.index);
            }
            ExchangeInput::Truncated { from } => self.log.truncate(from),
            ExchangeInput::AppendDropped { positions } => {
                let waited_for = self.gate.waiting_for();
                for name in self.gate.dropped(&positions, &mut self.ledger) {
                    self.fetches.remove_purpose(name, FetchPurpose::Gate(LogIndex::ZERO));
                }
                if waited_for != self.gate.waiting_for() {
                    self.out.push(ExchangeEffect::GateMoved);
                }
            }
            ExchangeInput::Applied { index, created, deleted } => self.entry_applied(index, &created, &deleted),
            ExchangeInput::InlineApplied { index, payload } => self.inline_applied(index, payload),
            ExchangeInput::Compacted { through } => {
                self.compacted = self.compacted.max(through);
                self.compact();
            }
            ExchangeInput::ReplayFinished { applied } => {
                self.applied = self.applied.max(applied);
                self.replayed = applied;
                self.reclamation.replay_finished();
                self.inlines.replay_finished();
            }
            ExchangeInput::Leader { term, leader } => {
                self.view.observe_leader(term, leader);
                self.disseminate(|puts, round| puts.advance_all(round));
            }
            ExchangeInput::Membership { membership } => {
                self.view.set_membership(membership);
                self.disseminate(|puts, round| puts.advance_all(round));
            }
        }
        self.process_changes();
    }

    /// Takes the effects requested since the last call, in order.
    #[must_use = "the caller must perform these effects"]
    pub fn take_effects(&mut self) -> Vec<ExchangeEffect<P>> {
        core::mem::take(&mut self.out)
    }

    /// As [`take_effects`](Self::take_effects), without an allocation for each call.
    #[must_use = "the caller must perform these effects"]
    pub(crate) fn drain_effects(&mut self) -> impl Iterator<Item = ExchangeEffect<P>> {
        self.out.drain(..)
    }

    /// Admits entries to this node's log, and returns the number of admitted entries.
    ///
    /// `entries` is a contiguous piece of the leader's log. The exchange admits the longest prefix with all payloads
    /// durable on this node, and leases the payloads until the entries are reported as `Appended` or `AppendDropped`.
    /// Missing payloads of the other entries are fetched, lowest index first; `GateMoved` tells when to call again.
    ///
    /// Entries held by an earlier call are forgotten unless they are in `entries` again: the caller keeps the held
    /// messages in order and always passes the oldest one.
    pub(crate) fn reserve_append(&mut self, entries: &[EntryBlocks]) -> usize {
        let (admitted, held) = self.gate.reserve(entries, self.config.gate_names_max, &mut self.ledger);
        self.length_conflicts += held.conflicts;
        for name in held.unwanted {
            self.fetches.remove_purpose(name, FetchPurpose::Gate(LogIndex::ZERO));
        }
        for (named, index) in held.wanted {
            self.want(named, FetchPurpose::Gate(index));
        }
        self.process_changes();
        admitted
    }

    /// Decides at the leader whether a proposal with these blocks may enter the log.
    ///
    /// `origin` is the node that accepted the put, unless it is this node: the origin is asked first for missing bytes.
    ///
    /// After `Enter`, `Wait` and `ProposalReady` the payloads stay leased until `ProposalClosed`.
    pub fn reserve_proposal(
        &mut self,
        ticket: PendingProposalId,
        names: &[BlockDescriptor],
        origin: Option<NodeId>,
    ) -> ProposalAdmissionDecision {
        if self.ledger.is_poisoned() {
            return ProposalAdmissionDecision::Refuse(ProposalRefusal::Poisoned);
        }
        let conflicts =
            |named: &BlockDescriptor| self.ledger.durable_length(named.name).is_some_and(|have| have != named.length);
        if names.iter().any(conflicts) {
            self.length_conflicts += 1;
            return ProposalAdmissionDecision::Refuse(ProposalRefusal::Length);
        }
        if self.proposals.waiting_count() >= self.config.proposals_max || self.proposals.is_open(ticket) {
            return ProposalAdmissionDecision::Refuse(ProposalRefusal::Full);
        }
        if self.is_full() && names.iter().any(|named| self.ledger.durable_length(named.name).is_none()) {
            return ProposalAdmissionDecision::Refuse(ProposalRefusal::StoreFull);
        }
        let deadline = self.now.saturating_add(self.config.proposal_ticks_max);
        let lacking = self.proposals.open(ticket, names, deadline, &mut self.ledger);
        if lacking.is_empty() {
            return ProposalAdmissionDecision::Enter;
        }
        for named in lacking {
            self.want(named, FetchPurpose::Proposal(origin));
        }
        self.process_changes();
        ProposalAdmissionDecision::Wait
    }

    /// Protects a block from reclamation while it is read, imported or transferred, until [released](Self::release).
    ///
    /// The block may be absent, and a reclamation in progress is not stopped, so check for the block after this call.
    pub fn lease(&mut self, name: Multihash, holder: LeaseHolder) {
        self.ledger.lease(name, holder);
    }

    /// Releases a lease taken with `lease`.
    pub fn release(&mut self, name: Multihash, holder: LeaseHolder) {
        self.ledger.release(name, holder);
    }

    fn log_gained(&mut self, position: Position, names: Vec<BlockDescriptor>) {
        for named in &names {
            self.ledger.log_gained(*named);
        }
        self.log.append(position, names);
        self.import.log_reaches(position);
        self.reclamation.log_reaches(position.term);
        self.gate.appended(position, &mut self.ledger);
    }

    /// Stops protecting the blocks of compacted entries. Handles a limited number per call, because it runs on the
    /// consensus loop's thread.
    fn compact(&mut self) {
        let (names, through) = self.log.compact_some(self.compacted);
        for named in names {
            self.ledger.log_lost(named.name, LogProtectionEnd::Compacted);
        }
        self.released_through = self.ledger.compacted(through);
    }

    fn tick(&mut self) {
        self.now += 1;
        if self.released_through < self.compacted {
            self.compact();
        }
        self.may_fetch = true;
        self.ledger.tick(self.now);
        self.arrivals.tick(self.now);
        self.fetches.tick(self.now, &self.config);
        self.disseminate(|puts, round| puts.tick(round));
        let full_peers = self.full_peers();
        self.disseminate(|puts, round| puts.fail_without_space(&full_peers, round));
        for ticket in self.proposals.overdue(self.now) {
            self.refuse_proposal(ticket, ProposalRefusal::NotHeld);
        }
        for name in self.repairs.overdue(self.now) {
            self.end_repair(name, RepairOutcome::Failed);
        }
        if self.now.is_multiple_of(self.config.retry_ticks.max(1)) {
            self.retry_inline(1);
        }
        self.tick_snapshots();
        let components = (&mut self.ledger, &mut self.tickets, &mut self.out);
        self.reclamation.tick(self.now, &self.config, components);
    }

    /// Retries up to `count` writes of inlined blocks that failed for lack of space. Callers retry one write every
    /// `retry_ticks`, and two more after each success.
    fn retry_inline(&mut self, count: usize) {
        for (inline_id, payload) in self.inlines.take_failed(count) {
            self.ledger.store(payload, PayloadWaiter::Inline(inline_id), WriteSpaceAllowance::Reserve, &mut self.out);
        }
    }

    fn put(&mut self, op: PutId, payload: P) {
        let length = payload.length();
        if self.dissemination.staged(&self.ledger).1 + u64::from(length) > self.config.staged_bytes_max {
            self.ledger.evict(u64::from(length));
        }
        let refusal = if self.ledger.is_poisoned() {
            Some(PutFailure::Poisoned)
        } else if self.dissemination.is_open(op) || !self.has_capacity_for_put(length) {
            Some(PutFailure::Full)
        } else {
            None
        };
        if let Some(reason) = refusal {
            self.out.push(ExchangeEffect::PutFailed { op, reason });
            return;
        }
        self.disseminate(|puts, round| puts.put(op, &payload, round));
    }

    fn receive(&mut self, from: NodeId, message: ExchangeMessage) {
        match message {
            // Ignore the announcement if the block is already stored or being written, perhaps because its bytes
            // arrived first.
            ExchangeMessage::PushBegun(push) if self.ledger.needs_no_write(push.name) => {}
            ExchangeMessage::PushBegun(push) => {
                let deadline = self.now.saturating_add(self.config.fetch_ticks_max);
                self.arrivals.announce(push, from, deadline, self.config.announced_max);
            }
            ExchangeMessage::Receipt(notice) if notice.ticket.counter == NOTICE_COUNTER => {
                self.capacity_monitor.noticed(from, self.now);
            }
            ExchangeMessage::Receipt(receipt) => {
                if let Some(counter) = self.tickets.own(receipt.ticket) {
                    let response = (receipt.name, receipt.verdict);
                    self.disseminate(|puts, round| puts.receipt(from, counter, response, round));
                }
            }
            // Ignore a peer's fetch request for a block that this node is still pushing to it: the peer merely stopped
            // waiting for the push, which will deliver the block.
            ExchangeMessage::Fetch(fetch) if self.dissemination.is_sending(fetch.name, from) => {}
            ExchangeMessage::Fetch(fetch) => {
                let components = (&mut self.ledger, &mut self.tickets, &mut self.out);
                self.serves.asked(from, fetch, &self.config, components);
            }
            ExchangeMessage::Missing(missing) => {
                if let Some(counter) = self.tickets.own(missing.ticket) {
                    self.fetches.missing(from, counter, missing.name, missing.reason, self.now);
                    self.may_fetch = true;
                }
            }
            ExchangeMessage::SnapshotWanted(_)
            | ExchangeMessage::ExportOpened(_)
            | ExchangeMessage::ChunkWanted(_)
            | ExchangeMessage::ExportGone(_)
            | ExchangeMessage::ExportClosed(_)
            | ExchangeMessage::ExportNeeded(_) => self.receive_snapshot(from, message),
        }
    }

    fn arrived(&mut self, from: NodeId, header: BulkTransferHeader, payload: P) {
        let named = payload.named();
        self.arrivals.end(named.name, from);
        self.fetches.unpark(named.name);
        self.may_fetch = true;
        let expected = self.fetches.expected_length(named.name);
        let space = self.fetches.space(named.name);
        if expected.is_some_and(|expected| expected != named.length) {
            self.length_conflicts += 1;
        }
        match header {
            BulkTransferHeader::Push { ticket, .. } => {
                if expected.is_some() || self.admit_push(named) {
                    self.fetches.arrived(from, named.name, self.now, &self.config);
                    self.ledger.store(payload, PayloadWaiter::Receipt { to: from, ticket }, space, &mut self.out);
                } else {
                    self.send_receipt(from, ticket, named, PayloadPushResult::Refused(PayloadRefusalReason::Full));
                }
            }
            // Store a fetched payload only if it is still wanted. A late or unrequested one is dropped below.
            BulkTransferHeader::Fetched { .. } if expected.is_some() => {
                self.fetches.arrived(from, named.name, self.now, &self.config);
                self.ledger.store(payload, PayloadWaiter::Fetch, space, &mut self.out);
            }
            // Drop unwanted fetch responses. Snapshot chunks don't belong here either: the caller reports them as
            // `ChunkArrived`.
            BulkTransferHeader::Fetched { .. } | BulkTransferHeader::Chunk { .. } => {}
        }
    }

    /// Whether there is capacity to accept a pushed block. If the staging limits are reached, starts evicting the
    /// oldest staged (stored but unreferenced) blocks.
    fn admit_push(&mut self, named: BlockDescriptor) -> bool {
        if self.ledger.is_trusted(named.name) {
            return true;
        }
        let length = u64::from(named.length);
        // Don't count this node's own puts, which have a separate budget. Otherwise nodes full of their own puts would
        // refuse each other's pushes and wait forever.
        let (blocks, bytes) = self.dissemination.staged(&self.ledger);
        let blocks = blocks.saturating_sub(self.dissemination.puts());
        let bytes = bytes.saturating_sub(self.dissemination.bytes());
        if blocks >= self.config.staged_blocks_max || bytes + length > self.config.staged_bytes_max {
            self.ledger.evict(length);
            return false;
        }
        let arriving = self.ledger.storing_bytes().saturating_sub(self.dissemination.storing_bytes());
        arriving == 0 || arriving + length <= self.config.arriving_bytes_max
    }

    fn want(&mut self, named: BlockDescriptor, purpose: FetchPurpose) {
        self.may_fetch = true;
        self.fetches.want(named, purpose);
        self.ledger.stat(named.name, &mut self.out);
    }

    fn close_proposal(&mut self, ticket: PendingProposalId) {
        for name in self.proposals.close(ticket, &mut self.ledger) {
            self.fetches.remove_purpose(name, FetchPurpose::Proposal(None));
        }
    }

    fn refuse_proposal(&mut self, ticket: PendingProposalId, reason: ProposalRefusal) {
        if self.proposals.is_open(ticket) {
            self.close_proposal(ticket);
            self.out.push(ExchangeEffect::ProposalRefused { ticket, reason });
        }
    }

    /// Processes all consequences of an event: notifies the waiters of finished writes, rechecks blocks whose state
    /// changed, and starts any fetches that are now possible.
    fn process_changes(&mut self) {
        loop {
            if let Some(completed) = self.ledger.next_completed() {
                self.completed(completed);
            } else if let Some(name) = self.ledger.next_changed() {
                self.changed(name);
            } else {
                break;
            }
        }
        if self.ledger.is_poisoned() {
            self.disseminate(|puts, round| puts.poisoned(round));
            for ticket in self.proposals.all_waiting() {
                self.refuse_proposal(ticket, ProposalRefusal::Poisoned);
            }
            return;
        }
        if !core::mem::take(&mut self.may_fetch) {
            return;
        }
        let mut round = fetch::FetchContext {
            now: self.now,
            config: &self.config,
            view: &self.view,
            ledger: &self.ledger,
            arrivals: &self.arrivals,
            tickets: &mut self.tickets,
            out: &mut self.out,
        };
        self.fetches.pump(&mut round);
        for name in self.fetches.take_nobody_has() {
            self.importing(|import, round| import.nobody_has(name, round));
        }
    }

    fn completed(&mut self, CompletedPayloadWait { named, waiter, result }: CompletedPayloadWait) {
        match waiter {
            PayloadWaiter::Put => self.disseminate(|puts, round| puts.stored(named.name, result, round)),
            PayloadWaiter::Receipt { to, ticket } => {
                let verdict = match result {
                    Ok(()) => PayloadPushResult::Durable,
                    Err(StoreFailure::Full) => PayloadPushResult::Refused(PayloadRefusalReason::Full),
                    Err(StoreFailure::Poisoned) => PayloadPushResult::Refused(PayloadRefusalReason::Poisoned),
                };
                self.send_receipt(to, ticket, named, verdict);
            }
            PayloadWaiter::Inline(inline_id) => match result {
                Ok(()) => {
                    self.inlines.durable(inline_id);
                    self.out.push(ExchangeEffect::InlineStored { index: inline_id.index, name: named.name });
                    self.retry_inline(2);
                }
                Err(_) => self.inlines.failed(inline_id),
            },
            PayloadWaiter::Probe => self.capacity_monitor.end_probe(&result),
            PayloadWaiter::Fetch => {}
        }
    }

    /// Handles the end of a store operation on block `name`, by letting every component that waits for the block check
    /// it again.
    fn changed(&mut self, name: Multihash) {
        self.may_fetch = true;
        let retry_at = self.now.saturating_add(self.config.retry_ticks);
        self.exports.measured(name, &self.ledger);
        self.fetches.unpark(name);
        self.fetches.written(name, self.ledger.presence(name), retry_at);
        if let Some(length) = self.ledger.durable_length(name) {
            self.durable(BlockDescriptor { name, length });
        } else if self.fetches.is_wanted(name) {
            self.ledger.stat(name, &mut self.out);
        }
        self.disseminate(|puts, round| puts.write_waiting(name, round));
    }

    fn durable(&mut self, named: BlockDescriptor) {
        if self.gate.lacks(named.name) {
            match self.gate.durable(named) {
                PayloadGateProgress::FirstComplete => self.out.push(ExchangeEffect::GateMoved),
                PayloadGateProgress::Closer => {}
                PayloadGateProgress::Unmoved => self.length_conflicts += 1,
            }
            self.fetches.remove_purpose(named.name, FetchPurpose::Gate(LogIndex::ZERO));
        }
        // The block is stored, so it needn't be fetched any more. Each proposal that waits for it requested the fetch
        // separately, so withdraw one request per proposal, even if the proposal still waits for other payloads.
        for _ in 0..self.proposals.waiting_for(named.name) {
            self.fetches.remove_purpose(named.name, FetchPurpose::Proposal(None));
        }
        for settled in self.proposals.durable(named) {
            match settled {
                FinishedProposal::Ready(ticket) => self.out.push(ExchangeEffect::ProposalReady { ticket }),
                FinishedProposal::Refused(ticket, reason) => self.refuse_proposal(ticket, reason),
            }
        }
        self.end_repair(named.name, RepairOutcome::Durable);
        self.importing(|import, round| import.durable(named.name, round));
    }

    fn send_receipt(
        &mut self,
        to: NodeId,
        ticket: RemoteRequestId,
        named: BlockDescriptor,
        verdict: PayloadPushResult,
    ) {
        if verdict != PayloadPushResult::Durable {
            self.arrivals.refuse(ticket, to, self.config.announced_max);
        }
        let receipt = PayloadPushReceipt { ticket, name: named.name, length: named.length, verdict };
        self.out.push(ExchangeEffect::Send { to, message: ExchangeMessage::Receipt(receipt) });
    }

    fn disseminate(
        &mut self,
        act: impl FnOnce(&mut PayloadDisseminator<P>, &mut dissemination::DisseminationContext<'_, P>),
    ) {
        let mut round = dissemination::DisseminationContext {
            now: self.now,
            config: &self.config,
            view: &self.view,
            ledger: &mut self.ledger,
            tickets: &mut self.tickets,
            out: &mut self.out,
        };
        act(&mut self.dissemination, &mut round);
    }
}

/// How a repair ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RepairOutcome {
    Durable,
    Failed,
}
