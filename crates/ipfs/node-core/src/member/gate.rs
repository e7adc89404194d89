//! The driver's gate between the log and the data plane.
//!
//! The gate asks the data plane which entries may enter the log, and reports changes of the log to the data plane. The
//! gate lives in the driver's loop, so that one owner serialises reserve, put and reclaim of each block with the steps
//! of consensus. The gate does no I/O: requests of the data plane leave through a channel.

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

/// The implementation of the driver's gate by the data plane.
///
/// `P` is the data plane's handle for a block.
#[derive(Debug)]
pub struct DataPlaneAppendGate<P = BlockPayload> {
    exchange: PayloadExchange<P>,
    inline: Arc<PendingInlineBlocks>,
    effects: mpsc::UnboundedSender<ExchangeEffect<P>>,
    status: watch::Sender<crate::payloads::ExchangeStatus>,
    /// Entries in the log that aren't known to be durable: the data plane needs positions, but the driver reports
    /// indexes.
    unpersisted: VecDeque<Position>,
    /// Changes that arose outside of `handle` and `tick`; the next call returns them.
    pending: AppendGateUpdates,
    /// The last entry whose results the data plane has received. The apply thread notifies the driver through a
    /// separate and possibly faster channel.
    told: LogIndex,
    ticks: u64,
    /// The tick since which the store has been full.
    full_since: Option<u64>,
    /// If the store was full: the tick at which an event reports that it has free space again.
    full_until: Option<u64>,
    /// Whether entries wait because the store has no space for their inlined blocks.
    holds_inlined: bool,
    /// Whether an event has reported that the current snapshot doesn't fit in the store.
    is_too_small: bool,
    bodies: Arc<DecodedEntryCache>,
}

impl<P: MemberPayload> DataPlaneAppendGate<P> {
    /// The gate of a data plane that has replayed the log and knows the results up to `applied`.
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
        // After the node has stopped, effects are no longer performed; the loop is about to end too.
        Self::drain_to(&mut self.exchange, &mut self.pending, |effect| drop(self.effects.send(effect)));
    }

    /// Forwards the effects of the data plane, and keeps the changes for the driver.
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

    /// Logs once when the store becomes full, and once when it has free space again. Then waiting entries are checked
    /// again.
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

    /// An entry waits for these blocks. An earlier entry may have inlined one, whose write to the store is held back.
    fn want_inlined(&self, names: &[BlockDescriptor]) {
        names.iter().for_each(|named| self.inline.want(&named.name));
    }

    /// Whether the store has only just become full. The same put may have filled the peers, whose full-store notices
    /// may still be in flight.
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
        // A full store accepts no inlined blocks: above the limit for inlined blocks, further entries with such blocks
        // wait in front of the log, in order.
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
        // Every member has to store the blocks of committed entries. Deletes free space.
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
            // The state machine reports applied entries to the data plane itself, with the names; held entries need no
            // lease.
            LogEvent::Applied { .. } | LogEvent::Held { .. } => {}
            // The driver may add events that the data plane doesn't need.
            _ => {}
        }
    }

    fn compaction_floor(&self) -> LogIndex {
        // The data plane doesn't know the inlined blocks of entries after `told` yet.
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
        // Unless a quorum has free space, no other leader could accept puts either.
        let gives_way = self.exchange.is_full() && !self.awaits_notices() && self.exchange.peers_have_space();
        gives_way || self.exchange.is_stalled()
    }
}

impl<P> Drop for DataPlaneAppendGate<P> {
    /// The loop ends, and no more blocks are stored. The driver is about to wait for the apply thread, which must
    /// therefore not wait for the store.
    fn drop(&mut self) {
        self.inline.close();
    }
}

/// The blocks that an entry needs in the block store; `None` if an inlined block doesn't match its name, and the entry
/// must not enter.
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

/// Ticks that a leader whose store has just become full waits before it transfers leadership.
const NOTICE_TICKS: u64 = 20;

/// How many ticks the store must have free space before an event reports that.
const FULL_STORE_TICKS: u64 = 1_000;

#[cfg(test)]
mod tests;
