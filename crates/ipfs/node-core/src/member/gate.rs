//! The append gate, which keeps an entry out of the Raft log until its payloads are stored on this node.
//!
//! The gate asks the data plane (`PayloadExchange`) which entries may be appended, and reports log changes to it. The
//! gate runs in the driver's loop, so that reserving, putting and reclaiming a block are serialised with the Raft
//! steps. It does no I/O: the data plane's I/O requests are sent to a channel.

use std::collections::VecDeque;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, VouchedBlock};
use blockraft_core::{PositionWithDigest, ProposalTicket, Snapshot};
use blockraft_driver::gate::{
    AppendGate, AppendGateUpdates, GateRefusal, HeldAppendRecheck, LogEvent, ProposalAdmissionDecision,
};
use blockraft_types::{Entry, LogIndex, Position};
use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use tracing::{error, info, warn};

use crate::member::decoded::{DecodedEntryBody, DecodedEntryCache};
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::payload::{BlockPayload, MemberPayload};
use crate::payloads::effect::ProposalRefusal;
use crate::payloads::payload::{BlockDescriptor, EntryBlocks};
use crate::payloads::{ExchangeEffect, ExchangeInput, PayloadExchange, SnapshotManifest};

/// Implements the driver's `AppendGate` on top of `PayloadExchange`, the data plane that replicates payloads.
///
/// `P` is the data plane's handle for a block.
#[derive(Debug)]
pub struct DataPlaneAppendGate<P = BlockPayload> {
    exchange: PayloadExchange<P>,
    inline: Arc<PendingInlineBlocks>,
    effects: mpsc::UnboundedSender<ExchangeEffect<P>>,
    status: watch::Sender<crate::payloads::ExchangeStatus>,
    /// The positions of appended entries that aren't known to be durable yet. Used to translate the indexes that the
    /// driver reports as durable into the positions that the data plane needs.
    unpersisted: VecDeque<Position>,
    /// Updates for the driver that arose outside `handle` and `tick`. The next call of either returns them.
    pending: AppendGateUpdates,
    /// The last entry that was reported to the data plane as applied. The driver may be ahead, because the apply thread
    /// notifies it through a separate channel.
    told: LogIndex,
    ticks: u64,
    /// The tick at which the local block store became full; `None` while it has space.
    full_since: Option<u64>,
    /// The tick at which `block_store_has_room` is logged, unless the store fills up again. `None` if the store wasn't
    /// full recently.
    full_until: Option<u64>,
    /// Whether entries wait because the store has no space for their inlined blocks.
    holds_inlined: bool,
    /// Whether `snapshot_lacks_room` has already been logged for the snapshot that doesn't fit in the store.
    is_too_small: bool,
    bodies: Arc<DecodedEntryCache>,
}

impl<P: MemberPayload> DataPlaneAppendGate<P> {
    /// Creates the gate. `exchange` must have replayed the log, and know the results of all entries up to `applied`.
    pub(crate) fn new(
        exchange: PayloadExchange<P>,
        applied: LogIndex,
        inline: Arc<PendingInlineBlocks>,
        effects: mpsc::UnboundedSender<ExchangeEffect<P>>,
        status: watch::Sender<crate::payloads::ExchangeStatus>,
        bodies: Arc<DecodedEntryCache>,
    ) -> Self {
        let unpersisted = VecDeque::new();
        let pending = AppendGateUpdates::default();
        Self {
            exchange,
            inline,
            effects,
            status,
            unpersisted,
            pending,
            told: applied,
            ticks: 0,
            full_since: None,
            full_until: None,
            holds_inlined: false,
            is_too_small: false,
            bodies,
        }
    }

    /// The peers that report a full store.
    #[must_use]
    pub fn full_peers(&self) -> Vec<blockraft_types::NodeId> {
        self.exchange.full_peers()
    }

    /// As [`handle`](AppendGate::handle) for each event, but the effects go to `perform` instead of the channel.
    pub fn handle_all(
        &mut self,
        events: impl IntoIterator<Item = ExchangeInput<P>>,
        mut perform: impl FnMut(ExchangeEffect<P>),
    ) -> AppendGateUpdates {
        for event in events {
            self.note(&event);
            self.exchange.step(event);
            Self::drain_to(&mut self.exchange, &mut self.pending, &mut perform);
        }
        core::mem::take(&mut self.pending)
    }

    /// Calls the data plane, for [evictions](PayloadExchange::begin_eviction) and other calls without an [`ExchangeInput`]. The
    /// effects go to the channel.
    pub fn call<T>(&mut self, call: impl FnOnce(&mut PayloadExchange<P>) -> T) -> T {
        let result = call(&mut self.exchange);
        self.drain();
        result
    }

    /// Updates the gate's own state, before the data plane gets the event.
    fn note(&mut self, event: &ExchangeInput<P>) {
        match event {
            ExchangeInput::Applied { index, .. } => self.told = self.told.max(*index),
            ExchangeInput::Put { payload, .. } | ExchangeInput::Arrived { payload, .. } => {
                self.inline.want(&payload.name());
            }
            ExchangeInput::InlineApplied { payload, .. } if self.exchange.is_awaited(payload.name()) => {
                self.inline.want(&payload.name());
            }
            _ => {}
        }
    }

    fn drain(&mut self) {
        // Ignore send errors: the channel closes only when the node stops, and then the driver's loop is about to end
        // too.
        Self::drain_to(&mut self.exchange, &mut self.pending, |effect| drop(self.effects.send(effect)));
    }

    /// Drains the data plane's effects: those meant for the driver are collected in `pending`, and the others are
    /// passed to `perform`.
    fn drain_to(
        exchange: &mut PayloadExchange<P>,
        pending: &mut AppendGateUpdates,
        mut perform: impl FnMut(ExchangeEffect<P>),
    ) {
        for effect in exchange.drain_effects() {
            match effect {
                ExchangeEffect::GateMoved => pending.held = HeldAppendRecheck::Recheck,
                ExchangeEffect::ProposalReady { ticket } => pending.released.push(ProposalTicket(ticket.0)),
                ExchangeEffect::ProposalRefused { ticket, reason } => {
                    pending.refused.push((ProposalTicket(ticket.0), refusal(reason)));
                }
                ExchangeEffect::SnapshotComplete { manifest } => pending.snapshot = Some(snapshot_of(manifest)),
                other => perform(other),
            }
        }
    }

    fn step(&mut self, input: ExchangeInput<P>) {
        self.exchange.step(input);
        self.drain();
    }

    /// Tracks whether the block store is full. Logs once when it fills up and once when it has free space again, and
    /// has the driver recheck entries that were waiting for space.
    fn monitor_capacity(&mut self) {
        self.exchange
            .monitor_capacity(|bytes| P::try_from(VouchedBlock::from(Block::hash(HashCode::Blake3, bytes))).ok());
        self.drain();
        self.inline.set_store_full(self.exchange.is_full());
        self.full_since = self.exchange.lacks_space().then_some(self.full_since.unwrap_or(self.ticks));
        if self.full_since.is_some() {
            if self.full_until.is_none() {
                warn!("block_store_full");
            }
            self.full_until = Some(self.ticks + FULL_STORE_TICKS);
        }
        if self.full_until.take_if(|until| *until <= self.ticks).is_some() {
            info!("block_store_has_room");
        }
        let unfit = self.exchange.unfit_snapshot_bytes();
        if let Some(bytes) = unfit.filter(|_| !self.is_too_small) {
            warn!(bytes, "snapshot_lacks_room");
        }
        self.is_too_small = unfit.is_some();
        if self.holds_inlined && !self.lacks_space_for_inline() {
            self.pending.held = HeldAppendRecheck::Recheck;
        }
    }

    /// Marks blocks that an entry is waiting for as urgent. An earlier entry may have inlined one of them, and that
    /// block's write to the store must not be delayed any longer.
    fn want_inlined(&self, names: &[BlockDescriptor]) {
        names.iter().for_each(|named| self.inline.want(&named.name));
    }

    /// Whether it is too early to tell if the peers are full too. The put that just filled this store may have filled
    /// theirs, and their full-store notices may still be in flight.
    fn awaits_notices(&self) -> bool {
        self.full_since.is_none_or(|since| self.ticks < since + NOTICE_TICKS)
    }

    fn lacks_space_for_inline(&self) -> bool {
        self.exchange.is_full() && !self.exchange.has_capacity_for_inline()
    }

    fn persisted(&mut self, through: LogIndex) {
        let durable = self.unpersisted.partition_point(|position| position.index <= through);
        let last = self.unpersisted.drain(..durable).next_back();
        if let Some(position) = last {
            self.step(ExchangeInput::Persisted { position });
        }
    }
}

impl<P: MemberPayload> AppendGate for DataPlaneAppendGate<P> {
    type Event = ExchangeInput<P>;

    fn admit(&mut self, entries: &[Entry]) -> usize {
        // If the store is full and the buffer of unwritten inlined blocks has reached its limit, stop admitting at the
        // first entry that inlines a block. It and all later entries wait.
        let may_inline = !self.lacks_space_for_inline();
        let decoded = entries.iter().map(|entry| (entry, self.bodies.of(entry)));
        let storable = decoded.take_while(|(_, body)| may_inline || !body.has_inlined());
        let readable: Vec<EntryBlocks> = storable.map_while(|(entry, body)| needed(entry, &body)).collect();
        self.holds_inlined = !may_inline && readable.len() < entries.len();
        let admitted = self.exchange.reserve_append(&readable);
        readable.iter().skip(admitted).take(1).for_each(|held| self.want_inlined(&held.names));
        self.drain();
        admitted
    }

    fn admit_proposal(&mut self, ticket: ProposalTicket, body: &Bytes) -> ProposalAdmissionDecision {
        let body = self.bodies.decode(body);
        if body.requests().is_none() {
            return ProposalAdmissionDecision::Refuse(GateRefusal::Never(
                "the log entry's body is not a valid command batch",
            ));
        }
        if !body.is_true() {
            return ProposalAdmissionDecision::Refuse(GateRefusal::Never(
                "an inlined block doesn't match its multihash",
            ));
        }
        // Refuse inlined blocks while the store is full: every member must store the blocks of a committed entry. Other
        // commands still pass, because deletes free space.
        if self.exchange.is_full() && body.has_inlined() {
            if self.awaits_notices() && self.exchange.peers_have_space() {
                return ProposalAdmissionDecision::Refuse(GateRefusal::Later(
                    "the block store is full, and another member may take over",
                ));
            }
            return ProposalAdmissionDecision::Refuse(GateRefusal::NoSpace);
        }
        let names: Vec<BlockDescriptor> = body.beside().collect();
        let admission = self.exchange.reserve_proposal(crate::payloads::PendingProposalId(ticket.0), &names, None);
        self.drain();
        match admission {
            crate::payloads::ProposalAdmissionDecision::Enter => ProposalAdmissionDecision::Enter,
            crate::payloads::ProposalAdmissionDecision::Wait => {
                self.want_inlined(&names);
                ProposalAdmissionDecision::Wait
            }
            crate::payloads::ProposalAdmissionDecision::Refuse(reason) => {
                ProposalAdmissionDecision::Refuse(refusal(reason))
            }
        }
    }

    fn handle(&mut self, event: Self::Event) -> AppendGateUpdates {
        self.note(&event);
        self.step(event);
        core::mem::take(&mut self.pending)
    }

    fn tick(&mut self) -> AppendGateUpdates {
        self.step(ExchangeInput::Tick);
        self.ticks += 1;
        self.monitor_capacity();
        if self.ticks.is_multiple_of(STATUS_TICKS) {
            self.status.send_replace(self.exchange.status());
        }
        core::mem::take(&mut self.pending)
    }

    fn observe(&mut self, event: LogEvent<'_>) {
        match event {
            LogEvent::Appended { entries } => {
                for entry in entries {
                    self.unpersisted.push_back(entry.head.position);
                    let names = self.bodies.of(entry).named().collect();
                    self.step(ExchangeInput::Appended { position: entry.head.position, names });
                }
            }
            LogEvent::Persisted { through } => self.persisted(through),
            LogEvent::Truncated { from } => {
                let kept = self.unpersisted.partition_point(|position| position.index < from);
                self.unpersisted.truncate(kept);
                self.step(ExchangeInput::Truncated { from });
            }
            LogEvent::Dropped { entries } => {
                let positions = entries.iter().map(|entry| entry.head.position).collect();
                self.step(ExchangeInput::AppendDropped { positions });
            }
            LogEvent::Compacted { through } => self.step(ExchangeInput::Compacted { through }),
            LogEvent::ProposalAccepted { ticket, .. } | LogEvent::ProposalRefused { ticket } => {
                self.step(ExchangeInput::ProposalClosed { ticket: crate::payloads::PendingProposalId(ticket.0) });
            }
            LogEvent::Leader { term, leader } => self.step(ExchangeInput::Leader { term, leader }),
            LogEvent::Membership(membership) => self.step(ExchangeInput::Membership { membership: membership.clone() }),
            LogEvent::SnapshotWanted(offer) => {
                self.step(ExchangeInput::SnapshotOffered { from: offer.from, least: offer.least.position.index });
            }
            LogEvent::SnapshotInstalled(position) => {
                self.told = self.told.max(position.index);
                let replaced = self.unpersisted.partition_point(|entry| entry.index <= position.index);
                self.unpersisted.drain(..replaced);
                self.step(ExchangeInput::SnapshotInstalled { position });
            }
            LogEvent::SnapshotUnneeded(position) => self.step(ExchangeInput::SnapshotUnneeded { position }),
            LogEvent::PeerConnected(peer) => self.step(ExchangeInput::PeerConnected { peer }),
            LogEvent::PeerDisconnected(peer) => self.step(ExchangeInput::PeerDisconnected { peer }),
            // Nothing to do: the state machine reports applied entries and their blocks to the data plane directly, and
            // entries that are only queued for admission (`Held`) reserve no payloads yet.
            LogEvent::Applied { .. } | LogEvent::Held { .. } => {}
            // Ignore event kinds that later versions of the driver may add.
            _ => {}
        }
    }

    fn compaction_floor(&self) -> LogIndex {
        // Don't compact past `told`: the data plane hasn't yet been given the inlined blocks of later entries to store.
        self.exchange.compaction_floor().min(self.told)
    }

    fn compaction_wanted(&self) -> Option<LogIndex> {
        self.exchange.compaction_wanted()
    }

    fn compaction_suggested(&self) -> Option<LogIndex> {
        self.exchange.compaction_suggested()
    }

    fn prefers_short_log(&self) -> bool {
        true
    }

    fn held_ticks_max(&self) -> Option<u64> {
        Some(self.exchange.held_ticks_max())
    }

    fn lacks_space(&self) -> bool {
        self.exchange.lacks_space()
    }

    fn is_obstructed(&self) -> bool {
        // A leader whose block store is full gives up leadership only if a quorum of its peers has free space.
        // Otherwise no other leader could accept puts either.
        let gives_way = self.exchange.is_full() && !self.awaits_notices() && self.exchange.peers_have_space();
        gives_way || self.exchange.is_stalled()
    }
}

impl<P> Drop for DataPlaneAppendGate<P> {
    /// Wakes the apply thread if it is waiting for the block store. No more blocks will be stored, and the driver is
    /// about to wait for that thread.
    fn drop(&mut self) {
        self.inline.close();
    }
}

/// Returns the blocks that must be in the block store before `entry` is appended; `None` if an inlined block doesn't
/// match its multihash, so that the entry must not be appended.
fn needed(entry: &Entry, body: &DecodedEntryBody) -> Option<EntryBlocks> {
    if !body.is_true() {
        error!(position = %entry.head.position, "refused_false_inline");
        return None;
    }
    Some(EntryBlocks { position: entry.head.position, names: body.beside().collect() })
}

fn snapshot_of(manifest: SnapshotManifest) -> Snapshot {
    let SnapshotManifest { position, chain, membership, membership_index, .. } = manifest;
    Snapshot { point: PositionWithDigest { position, chain }, membership, membership_index }
}

fn refusal(reason: ProposalRefusal) -> GateRefusal {
    match reason {
        ProposalRefusal::Full => GateRefusal::Later("too many proposals are waiting for their payloads"),
        ProposalRefusal::NotHeld => GateRefusal::Later("timed out fetching a payload"),
        ProposalRefusal::StoreFull => GateRefusal::NoSpace,
        ProposalRefusal::Poisoned => GateRefusal::Later("the block store no longer accepts writes"),
        ProposalRefusal::Length => GateRefusal::Never("the declared length doesn't match the block"),
    }
}

/// Ticks between two status reports of the data plane.
const STATUS_TICKS: u64 = 10;

/// The number of ticks that a leader whose block store has just become full waits before it transfers leadership, so
/// that it learns whether its peers are full too.
const NOTICE_TICKS: u64 = 20;

/// How many ticks the store must have had free space before `block_store_has_room` is logged.
const FULL_STORE_TICKS: u64 = 1_000;

#[cfg(test)]
mod tests;
