//! Dissemination of this node's puts to all members.
//!
//! Each payload is pushed to all members at once. A put is ready when a commit quorum has a durable copy: a majority of
//! every active configuration, including the leader.
//!
//! Pushes are advisory: a full lane is skipped, and the peer fetches the payload when the entry arrives. A put queues
//! for capacity only in the leader's lane, or in all full lanes while the members expected to store the block form no
//! quorum.
//!
//! The local write waits while the store has a large backlog. A put at a follower can end without that write; the block
//! is then fetched when its entry arrives. On a full disk, the pushes wait for the local write to succeed.

mod placement;

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{BootNonce, NodeId};
use smallvec::SmallVec;

use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::dissemination::placement::{BlockPlacement, StoreRequestState};
use crate::payloads::effect::{ExchangeEffect, PutFailure, WriteSpaceAllowance};
use crate::payloads::input::{PushOutcome, StoreFailure};
use crate::payloads::lane::PeerPushQueue;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{LeaseHolder, PayloadWaiter};
use crate::payloads::message::{ExchangeMessage, PayloadPushAnnouncement, PayloadPushResult};
use crate::payloads::payload::Payload;
use crate::payloads::seeded_map::{NameMap, SeededMap, seeded_map, shrink};
use crate::payloads::status::BulkLaneStatus;
use crate::payloads::ticket::PutId;
use crate::payloads::tickets::RequestIdAllocator;
use crate::payloads::view::ClusterView;
use crate::payloads::write_queue::{QueuePosition, WriteQueue};

#[derive(Debug)]
pub(crate) struct PayloadDisseminator<P> {
    /// A transfer per block: puts of the same block share a transfer.
    transfers: NameMap<PayloadTransfer<P>>,
    puts: SeededMap<PutId, OpenPut>,
    unwritten: WriteQueue,
    pushes: SeededMap<u64, InFlightPush>,
    /// The numbers of the pushes that are still being sent, by block and peer. A push can outlive its put, which ends
    /// once a quorum has the block.
    sending: SeededMap<(Multihash, NodeId), u64>,
    lanes: BTreeMap<NodeId, PeerPushQueue>,
    bytes: u64,
    /// How many of the payload bytes counted in `bytes` are still being written to the local store.
    storing_bytes: u64,
}

#[derive(Debug)]
struct PayloadTransfer<P> {
    payload: P,
    /// The puts that share this transfer, in ascending order of id.
    puts: SmallVec<PutId, 1>,
    placement: BlockPlacement,
    /// Whether `PutReady` has been reported for every put in `puts`.
    is_ready: bool,
    /// The block's position in `PayloadDisseminator::unwritten`, while its local write hasn't started.
    queue_position: Option<QueuePosition>,
    is_local_pending: bool,
}

#[derive(Clone, Copy, Debug)]
struct OpenPut {
    name: Multihash,
    deadline: u64,
    stage: PutStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PutStage {
    Waiting,
    /// `PutReady` was reported.
    Ready,
}

#[derive(Clone, Copy, Debug)]
struct InFlightPush {
    to: NodeId,
    name: Multihash,
    length: u32,
    /// The tick at which the push entered its current stage; `u64::MAX` once it has been marked as overdue.
    since: u64,
    stage: PushStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PushStage {
    /// The lane is still sending the bytes.
    Sending,
    /// All bytes were sent, and the peer's acknowledgement is outstanding.
    Sent,
}

/// The parts of the exchange that the disseminator uses while it handles one event.
#[derive(Debug)]
pub(crate) struct DisseminationContext<'a, P> {
    pub(crate) now: u64,
    pub(crate) config: &'a PayloadExchangeConfig,
    pub(crate) view: &'a ClusterView,
    pub(crate) ledger: &'a mut BlockLedger<P>,
    pub(crate) tickets: &'a mut RequestIdAllocator,
    pub(crate) out: &'a mut Vec<ExchangeEffect<P>>,
}

impl<P: Payload> PayloadDisseminator<P> {
    pub(crate) fn new(boot: BootNonce) -> Self {
        Self {
            transfers: seeded_map(boot),
            puts: seeded_map(boot),
            unwritten: WriteQueue::new(),
            pushes: seeded_map(boot),
            sending: seeded_map(boot),
            lanes: BTreeMap::new(),
            bytes: 0,
            storing_bytes: 0,
        }
    }

    /// Whether block `name` is still being pushed to `peer`, even if its put has ended.
    pub(crate) fn is_sending(&self, name: Multihash, peer: NodeId) -> bool {
        self.sending.contains_key(&(name, peer))
    }

    /// Whether a put of `length` bytes would be taken.
    pub(crate) fn has_capacity(&self, length: u32, config: &PayloadExchangeConfig) -> bool {
        self.puts.len() < config.puts_max && (self.bytes == 0 || self.bytes + u64::from(length) <= config.put_bytes_max)
    }

    /// Accepts a put, and begins its local write and its pushes as far as capacity allows.
    pub(crate) fn put(&mut self, op: PutId, payload: &P, round: &mut DisseminationContext<'_, P>) {
        let name = payload.name();
        let deadline = round.now.saturating_add(round.config.put_ticks_max);
        self.puts.insert(op, OpenPut { name, deadline, stage: PutStage::Waiting });
        let length = u64::from(payload.length());
        let transfer = self.transfers.entry(name).or_insert_with(|| {
            self.bytes += length;
            round.ledger.lease(name, LeaseHolder::Proposer);
            PayloadTransfer {
                payload: payload.clone(),
                puts: SmallVec::new(),
                placement: BlockPlacement::default(),
                is_ready: false,
                queue_position: None,
                is_local_pending: false,
            }
        });
        transfer.puts.insert(transfer.puts.partition_point(|open| *open < op), op);
        transfer.is_ready = false;
        transfer.queue_position.get_or_insert_with(|| self.unwritten.push(name, payload.length()));
        self.write_waiting(name, round);
        self.advance(name, round);
    }

    /// Starts as many queued local writes as the limit on the store's backlog of unwritten bytes allows. Called after a
    /// put of block `name`, or a store operation on it.
    ///
    /// The backlog is limited separately from the open puts, because a write keeps its payload in memory even after its
    /// put has closed.
    pub(crate) fn write_waiting(&mut self, name: Multihash, round: &mut DisseminationContext<'_, P>) {
        if !self.unwritten.is_empty() && round.ledger.needs_no_write(name) {
            self.write(name, round);
        }
        let backlog_max = round.config.put_bytes_max.saturating_add(round.config.arriving_bytes_max);
        while let Some(first) = self.unwritten.pop(round.ledger.storing_bytes(), backlog_max) {
            self.write(first, round);
        }
    }

    /// Starts the local write of block `name` through the ledger, if that write is still queued.
    fn write(&mut self, name: Multihash, round: &mut DisseminationContext<'_, P>) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        let Some(queue_position) = transfer.queue_position.take() else { return };
        let length = u64::from(transfer.payload.length());
        self.unwritten.remove(queue_position);
        if !core::mem::replace(&mut transfer.is_local_pending, true) {
            self.storing_bytes += length;
        }
        round.ledger.store(transfer.payload.clone(), PayloadWaiter::Put, WriteSpaceAllowance::Common, round.out);
    }

    /// Returns the number and total size of this node's staged (stored but unreferenced) blocks, including puts whose
    /// local write hasn't started.
    pub(crate) fn staged(&self, ledger: &BlockLedger<P>) -> (usize, u64) {
        let (blocks, bytes) = ledger.staged();
        (blocks + self.unwritten.len(), bytes + self.unwritten.bytes())
    }

    pub(crate) fn is_open(&self, op: PutId) -> bool {
        self.puts.contains_key(&op)
    }

    /// Forgets the put `op`. If no other put shares its transfer, also drops the transfer and releases the block's
    /// lease.
    pub(crate) fn close(&mut self, op: PutId, round: &mut DisseminationContext<'_, P>) {
        let Some(put) = self.puts.swap_remove(&op) else { return };
        let Some(transfer) = self.transfers.get_mut(&put.name) else { return };
        transfer.puts.retain(|open| *open != op);
        if transfer.puts.is_empty() {
            self.bytes -= u64::from(transfer.payload.length());
            if transfer.is_local_pending {
                self.storing_bytes -= u64::from(transfer.payload.length());
            }
            if let Some(queue_position) = transfer.queue_position {
                self.unwritten.remove(queue_position);
            }
            self.transfers.swap_remove(&put.name);
            round.ledger.release(put.name, LeaseHolder::Proposer);
        }
    }

    /// Records the result of the local write.
    pub(crate) fn stored(
        &mut self,
        name: Multihash,
        result: Result<(), StoreFailure>,
        round: &mut DisseminationContext<'_, P>,
    ) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        if core::mem::take(&mut transfer.is_local_pending) {
            self.storing_bytes -= u64::from(transfer.payload.length());
        }
        match result {
            Ok(()) => {
                transfer.placement.add_holder(round.view.me());
                self.advance(name, round);
            }
            Err(failure) => {
                let reason = match failure {
                    StoreFailure::Full => PutFailure::Full,
                    StoreFailure::Poisoned => PutFailure::Poisoned,
                };
                for op in transfer.puts.clone() {
                    self.fail(op, reason, round);
                }
            }
        }
    }

    /// Handles a peer's acknowledgement or refusal of push number `counter`.
    pub(crate) fn receipt(
        &mut self,
        from: NodeId,
        counter: u64,
        (name, verdict): (Multihash, PayloadPushResult),
        round: &mut DisseminationContext<'_, P>,
    ) {
        let matches = |push: &InFlightPush| push.to == from && push.name == name;
        let Some(InFlightPush { length, .. }) = self.pushes.get(&counter).copied().filter(matches) else { return };
        self.end_push(counter);
        let lane = self.lanes.entry(from).or_default();
        match verdict {
            PayloadPushResult::Durable => lane.kept(length),
            PayloadPushResult::Refused(_) => lane.wasted(length, round.now, round.config),
        }
        if let Some(transfer) = self.transfers.get_mut(&name) {
            match verdict {
                PayloadPushResult::Durable => {
                    transfer.placement.set_ask(from, StoreRequestState::Pushed { counter });
                    transfer.placement.add_holder(from);
                }
                PayloadPushResult::Refused(_) => {
                    transfer.placement.set_ask(from, StoreRequestState::Failed { at: round.now });
                }
            }
            self.advance(name, round);
        }
        self.fill(from, round);
    }

    /// Records the end of a push on the bulk lane.
    pub(crate) fn push_ended(
        &mut self,
        to: NodeId,
        counter: u64,
        outcome: PushOutcome,
        round: &mut DisseminationContext<'_, P>,
    ) {
        let Some(push) = self.pushes.get_mut(&counter).filter(|push| push.to == to) else { return };
        match outcome {
            PushOutcome::Sent => {
                push.stage = PushStage::Sent;
                push.since = round.now;
                let sent = (push.name, to);
                self.sending.swap_remove(&sent);
            }
            PushOutcome::Failed => {
                self.fail_push(counter, round);
                self.fill(to, round);
            }
        }
    }

    /// Handles a closed connection: all pushes over the connection are lost.
    pub(crate) fn disconnected(&mut self, peer: NodeId, round: &mut DisseminationContext<'_, P>) {
        let lost = sorted_keys(&self.pushes, |push| push.to == peer);
        if let Some(lane) = self.lanes.get_mut(&peer) {
            lane.widen();
            for name in core::mem::take(&mut lane.waiting) {
                if let Some(transfer) = self.transfers.get_mut(&name) {
                    transfer.placement.forget_ask(peer);
                }
            }
        }
        for counter in lost {
            self.fail_push(counter, round);
        }
        self.advance_all(round);
    }

    /// Re-evaluates all transfers after the leader, the membership or a connection has changed.
    pub(crate) fn advance_all(&mut self, round: &mut DisseminationContext<'_, P>) {
        // Skip a transfer that has already been pushed to all members, unless it now has a quorum: there is nothing
        // else to do for it.
        let may_move = |PayloadTransfer { placement, is_ready, .. }: &PayloadTransfer<P>| {
            !is_ready
                && (!placement.reaches(round.view.targets()) || round.view.may_propose(|node| placement.holds(node)))
        };
        for name in sorted_keys(&self.transfers, may_move) {
            self.advance(name, round);
        }
    }

    pub(crate) fn tick(&mut self, round: &mut DisseminationContext<'_, P>) {
        let is_overdue = |push: &InFlightPush| push.since.saturating_add(round.config.push_ticks_max) <= round.now;
        for counter in sorted_keys(&self.pushes, is_overdue) {
            let Some(push) = self.pushes.get(&counter).copied() else { continue };
            // Fail an overdue push only if it was fully sent. One that is still being sent keeps counting against the
            // lane's limit; otherwise a stalled peer would use more and more memory.
            if push.stage == PushStage::Sent {
                self.lanes.entry(push.to).or_default().wasted(push.length, round.now, round.config);
                self.fail_push(counter, round);
                continue;
            }
            if let Some(push) = self.pushes.get_mut(&counter) {
                push.since = u64::MAX;
            }
            if let Some(transfer) = self.transfers.get_mut(&push.name)
                && transfer.placement.ask(push.to) == Some(StoreRequestState::Pushed { counter })
                && !transfer.placement.holds(push.to)
            {
                transfer.placement.set_ask(push.to, StoreRequestState::Late { counter });
            }
        }
        self.lanes.values_mut().for_each(|lane| lane.tick(round.now));
        // Start queued pushes: failing overdue pushes has freed lane capacity, and backoff pauses may have ended.
        let queues = self.lanes.iter().filter(|(_, lane)| !lane.waiting.is_empty());
        for peer in queues.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.fill(peer, round);
        }
        let late = |put: &OpenPut| put.stage == PutStage::Waiting && round.now >= put.deadline;
        // Extend a put's deadline while its block is still being sent, but only so far that peers can't yet have
        // deleted the copies that they acknowledged.
        let last = round.config.grace_ticks - round.config.push_ticks_max - round.config.put_ticks_max;
        let should_continue =
            |put: &OpenPut| round.now < put.deadline.saturating_add(last) && self.may_arrive(put.name, round.view);
        for op in sorted_keys(&self.puts, |put| late(put) && !should_continue(put)) {
            self.fail(op, PutFailure::NoQuorum, round);
        }
        self.advance_all(round);
        shrink(&mut self.pushes);
        shrink(&mut self.sending);
    }

    /// Fails the puts that have had no quorum for a quarter of their timeout because peers are full. The caller then
    /// learns of the refusal before its own timeout makes the outcome unknown.
    pub(crate) fn fail_without_space(&mut self, full_peers: &[NodeId], round: &mut DisseminationContext<'_, P>) {
        if full_peers.is_empty() {
            return;
        }
        let rest = round.config.put_ticks_max - round.config.put_ticks_max / 4;
        let is_blocked = |put: &OpenPut| {
            let holds = |node| self.transfers.get(&put.name).is_some_and(|transfer| transfer.placement.holds(node));
            let may_hold = |node| holds(node) || !full_peers.contains(&node);
            let is_leader_full = round.view.leader().is_some_and(|leader| !may_hold(leader));
            put.deadline.saturating_sub(rest) <= round.now && (is_leader_full || !round.view.is_quorum(may_hold))
        };
        for op in sorted_keys(&self.puts, is_blocked) {
            self.fail(op, PutFailure::NoQuorum, round);
        }
    }

    /// Fails all open puts, because the store accepts no more writes.
    pub(crate) fn poisoned(&mut self, round: &mut DisseminationContext<'_, P>) {
        for op in sorted_keys(&self.puts, |_| true) {
            self.fail(op, PutFailure::Poisoned, round);
        }
    }

    /// Whether a quorum will have the block if its overdue pushes, which are still being sent, succeed.
    fn may_arrive(&self, name: Multihash, view: &ClusterView) -> bool {
        let Some(transfer) = self.transfers.get(&name) else { return false };
        let is_moving = |ask| matches!(ask, StoreRequestState::Late { counter } if self.pushes.contains_key(&counter));
        view.may_propose(|node| transfer.placement.holds(node) || transfer.placement.ask(node).is_some_and(is_moving))
    }

    pub(crate) fn puts(&self) -> usize {
        self.puts.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bytes of open puts that the local store is writing.
    pub(crate) const fn storing_bytes(&self) -> u64 {
        self.storing_bytes
    }

    pub(crate) fn lanes(&self) -> Vec<BulkLaneStatus> {
        self.lanes.iter().map(|(peer, lane)| lane.status(*peer)).collect()
    }

    /// Starts or queues the pushes that block `name` still needs, and reports its puts as ready once a quorum has
    /// stored it.
    fn advance(&mut self, name: Multihash, round: &mut DisseminationContext<'_, P>) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        if transfer.placement.reaches(round.view.targets()) {
            // Every connected member already has the block or a push in flight, so only check for a quorum.
            return transfer.tell_ready(&mut self.puts, round);
        }
        if let Some(last) = round.now.checked_sub(round.config.retry_ticks.max(1)) {
            transfer.placement.forget_failures(last);
        }
        self.push_to_free_lanes(name, round);
        self.queue_where_needed(name, round);
        if let Some(transfer) = self.transfers.get_mut(&name) {
            transfer.tell_ready(&mut self.puts, round);
        }
    }

    fn push_to_free_lanes(&mut self, name: Multihash, round: &mut DisseminationContext<'_, P>) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        if round.ledger.is_full() && !transfer.placement.holds(round.view.me()) {
            // Don't push yet: the store is full, so the local write will probably fail, and the put with it.
            return;
        }
        let length = transfer.payload.length();
        let mut to_push = SmallVec::<NodeId, 6>::new();
        for &peer in round.view.targets() {
            if transfer.placement.holds(peer) || transfer.placement.ask(peer).is_some() {
                continue;
            }
            if let Some(&counter) = self.sending.get(&(name, peer)) {
                // Don't send a second copy: a push from an earlier put of the same block is still in flight.
                transfer.placement.set_ask(peer, StoreRequestState::Late { counter });
                continue;
            }
            let lane = self.lanes.entry(peer).or_default();
            if lane.waiting.is_empty() && lane.has_capacity(length, round.now, round.config) {
                to_push.push(peer);
            } else {
                lane.skip(length);
                transfer.placement.set_ask(peer, StoreRequestState::Skipped);
            }
        }
        for peer in to_push {
            self.push(name, peer, round);
        }
    }

    /// Queues pushes of the block for peers that were skipped because their lanes were full: always for the leader, and
    /// for all such peers if a quorum is otherwise out of reach.
    ///
    /// That quorum counts the members that have the block, this node while its store makes progress, and peers with a
    /// push in flight whose last push didn't fail. A queued push doesn't count, because that peer may have stalled.
    fn queue_where_needed(&mut self, name: Multihash, round: &mut DisseminationContext<'_, P>) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        let is_expected = |node| match transfer.placement.ask(node) {
            Some(StoreRequestState::Pushed { .. }) => !self.lanes.get(&node).is_some_and(PeerPushQueue::is_doubtful),
            _ => node == round.view.me() && transfer.is_local_pending && !round.ledger.is_stalled(),
        };
        let expects_quorum = round.view.is_quorum(|node| transfer.placement.holds(node) || is_expected(node));
        let mut queued = Vec::new();
        for &peer in round.view.targets() {
            let is_leader = round.view.leader() == Some(peer);
            if transfer.placement.ask(peer) == Some(StoreRequestState::Skipped) && (is_leader || !expects_quorum) {
                transfer.placement.set_ask(peer, StoreRequestState::Queued);
                self.lanes.entry(peer).or_default().waiting.push_back(name);
                queued.push(peer);
            }
        }
        for peer in queued {
            self.fill(peer, round);
        }
    }

    /// Pushes the blocks queued for `peer` while the lane to that peer has capacity.
    fn fill(&mut self, peer: NodeId, round: &mut DisseminationContext<'_, P>) {
        loop {
            let Some(lane) = self.lanes.get_mut(&peer) else { return };
            let Some(name) = lane.waiting.front().copied() else { return };
            let queued = self
                .transfers
                .get(&name)
                .filter(|transfer| transfer.placement.ask(peer) == Some(StoreRequestState::Queued))
                .map(|transfer| transfer.payload.length());
            if let Some(length) = queued
                && !lane.has_capacity(length, round.now, round.config)
            {
                return;
            }
            lane.waiting.pop_front();
            if queued.is_some() {
                self.push(name, peer, round);
            }
        }
    }

    fn push(&mut self, name: Multihash, to: NodeId, round: &mut DisseminationContext<'_, P>) {
        let Some(transfer) = self.transfers.get_mut(&name) else { return };
        let length = transfer.payload.length();
        let counter = round.tickets.draw();
        let ticket = round.tickets.remote(counter);
        transfer.placement.set_ask(to, StoreRequestState::Pushed { counter });
        self.lanes.entry(to).or_default().take(length);
        self.pushes.insert(counter, InFlightPush { to, name, length, since: round.now, stage: PushStage::Sending });
        self.sending.insert((name, to), counter);
        round.out.push(ExchangeEffect::Send {
            to,
            message: ExchangeMessage::PushBegun(PayloadPushAnnouncement { ticket, name, length }),
        });
        round.out.push(ExchangeEffect::Push { to, ticket, payload: transfer.payload.clone() });
    }

    fn end_push(&mut self, counter: u64) {
        let Some(push) = self.pushes.swap_remove(&counter) else { return };
        if self.sending.get(&(push.name, push.to)) == Some(&counter) {
            self.sending.swap_remove(&(push.name, push.to));
        }
        if let Some(lane) = self.lanes.get_mut(&push.to) {
            lane.give_back(push.length);
        }
    }

    fn fail_push(&mut self, counter: u64, round: &mut DisseminationContext<'_, P>) {
        let Some(push) = self.pushes.get(&counter).copied() else { return };
        self.end_push(counter);
        if let Some(transfer) = self.transfers.get_mut(&push.name)
            && !transfer.placement.holds(push.to)
        {
            transfer.placement.set_ask(push.to, StoreRequestState::Failed { at: round.now });
            self.advance(push.name, round);
        }
    }

    fn fail(&mut self, op: PutId, reason: PutFailure, round: &mut DisseminationContext<'_, P>) {
        if self.puts.get(&op).is_some_and(|put| put.stage == PutStage::Waiting) {
            self.close(op, round);
            round.out.push(ExchangeEffect::PutFailed { op, reason });
        }
    }
}

impl<P> PayloadTransfer<P> {
    /// Reports the waiting puts as ready, if a quorum holds the block.
    fn tell_ready(&mut self, puts: &mut SeededMap<PutId, OpenPut>, round: &mut DisseminationContext<'_, P>) {
        if !round.view.may_propose(|node| self.placement.holds(node)) {
            return;
        }
        // A quorum has the block, so cancel the pushes that are still queued. Their peers fetch the block when its log
        // entry arrives, so a later push would be a duplicate.
        self.placement.leave_queues();
        if core::mem::replace(&mut self.is_ready, true) {
            return;
        }
        for op in &self.puts {
            if let Some(put) = puts.get_mut(op)
                && put.stage == PutStage::Waiting
            {
                put.stage = PutStage::Ready;
                // Use `extend` rather than `collect`, which would first allocate and sort a temporary vector.
                let mut holders = BTreeSet::new();
                holders.extend(self.placement.holders());
                round.out.push(ExchangeEffect::PutReady { op: *op, holders });
            }
        }
    }
}

/// Returns the keys whose values `picks` accepts. They are sorted, so that the order doesn't depend on earlier removals
/// from the map.
fn sorted_keys<K: Ord + Copy, V>(map: &SeededMap<K, V>, picks: impl Fn(&V) -> bool) -> Vec<K> {
    let mut keys: Vec<K> = map.iter().filter(|(_, value)| picks(value)).map(|(key, _)| *key).collect();
    keys.sort_unstable();
    keys
}
