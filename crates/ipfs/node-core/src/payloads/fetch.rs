//! Fetches of payloads that are missing on this node.
//!
//! The order and the limits depend on the purpose. Log entries that can't be appended until their payloads arrive come
//! first, lowest index first, and have their own credit (a budget of fetches and bytes in flight). Proposals and
//! repairs share a second credit. Snapshots come last, with a third credit and a limited rate, and spread their fetches
//! over all peers.
//!
//! For each payload, one peer is asked at a time: first the likely holder, then the leader, then the others. After a
//! time-out or a refusal the next peer is asked; after the last peer, the round starts again after a pause. So a fetch
//! succeeds as soon as a connected peer has the block and responds. A peer still delivering other payloads of a
//! snapshot, however slowly, is not overdue: a second request would only transfer the payload twice.
//!
//! Once the store has no space for a fetched payload (for a log entry: not even in the reserved space), that payload's
//! credit allows only single fetches with pauses, until one of them is written.

use core::ops::ControlFlow;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, NodeId};

use crate::payloads::announced_payloads::AnnouncedPayloads;
use crate::payloads::config::PayloadExchangeConfig;
use crate::payloads::effect::{ExchangeEffect, WriteSpaceAllowance};
use crate::payloads::fetch_window::{FetchWindow, FetchWindows, SNAPSHOT_LEAST, snapshot_bytes_max};
use crate::payloads::ledger::{BlockLedger, LocalBlockPresence};
use crate::payloads::message::{ExchangeMessage, PayloadMissingReason, PayloadRequest};
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::tickets::RequestIdAllocator;
use crate::payloads::view::ClusterView;

/// Why a payload is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchPurpose {
    /// The entry at this index can't be appended until the payload is stored.
    Gate(LogIndex),
    /// A proposal is waiting for the payload. The node that accepted the put, if known, probably has the bytes.
    Proposal(Option<NodeId>),
    Repair,
    /// The snapshot being imported references the block.
    Snapshot,
}

#[derive(Debug, Default)]
pub(crate) struct PayloadFetcher {
    wants: BTreeMap<Multihash, WantedPayload>,
    /// The wanted payloads that are ready to be fetched: neither in flight nor in `parked`.
    queues: FetchQueues,
    /// The wanted payloads that aren't being fetched because they wait for a push, for the store or for the end of a
    /// pause.
    parked: BTreeSet<Multihash>,
    /// Whether the next `pump` must recheck every payload in `parked`. Set after a tick or a connection change.
    reviews_parked: bool,
    in_flight: BTreeMap<u64, Multihash>,
    gate: FetchCredit,
    other: FetchCredit,
    snapshot: FetchCredit,
    windows: FetchWindows,
    /// The token bucket that rate-limits snapshot fetches, in bytes. It may go negative by at most one block.
    snapshot_tokens: i64,
    /// The tick of the last payload received from each peer.
    heard: BTreeMap<NodeId, u64>,
    /// Blocks of a snapshot missing at every reachable peer, including the leader.
    nobody: Vec<Multihash>,
    arrivals: u64,
    /// Counts how many times any wanted payload was considered for a fetch.
    #[cfg(test)]
    pub(crate) looks: u64,
}

/// The payloads waiting to be fetched, in fetch order, with one queue per `FetchPool`.
#[derive(Debug, Default)]
struct FetchQueues {
    gate: FetchQueue,
    other: FetchQueue,
    snapshot: FetchQueue,
}

type FetchQueue = BTreeSet<(FetchPriority, Multihash)>;

/// The order of fetches: first for entries waiting to be appended, by log index; then for proposals and repairs, by
/// arrival; then for snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FetchPriority {
    Gate(LogIndex),
    Other(u64),
    Snapshot(u64),
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FetchCredit {
    pub(crate) count: usize,
    pub(crate) bytes: u64,
    /// The earliest tick of the next fetch, set while a full store limits the pool to one fetch at a time.
    paused_until: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchPool {
    Gate,
    Other,
    Snapshot,
}

#[derive(Debug)]
struct WantedPayload {
    length: u32,
    gate: Option<LogIndex>,
    proposals: usize,
    repair: bool,
    snapshot: bool,
    arrival: u64,
    origin: Option<NodeId>,
    /// The peers already asked for the payload in the current pass through all peers.
    asked: BTreeSet<NodeId>,
    /// The peers that reported a missing or damaged copy in the current pass through all peers.
    absent: BTreeSet<NodeId>,
    retry_at: u64,
    /// Whether a write of this payload failed for lack of space, although the store still accepts writes.
    found_no_space: bool,
    stage: FetchStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchStage {
    Idle,
    Asked {
        counter: u64,
        to: NodeId,
        since: u64,
        pool: FetchPool,
    },
    /// The payload has arrived and is being written. It still counts against the limits of `pool`.
    Storing {
        pool: FetchPool,
    },
}

impl PayloadFetcher {
    /// Registers that the payload is needed for `purpose`, and queues its fetch.
    pub(crate) fn want(&mut self, named: BlockDescriptor, purpose: FetchPurpose) {
        self.arrivals += 1;
        let arrival = self.arrivals;
        let want = self.wants.entry(named.name).or_insert_with(|| WantedPayload::new(named.length, arrival));
        let before = want.rank();
        match purpose {
            // The payload is already wanted for this log entry, so there is nothing to update. This is common: after
            // each admitted entry, all missing payloads of the waiting entries are requested again.
            FetchPurpose::Gate(index) if want.gate == Some(index) => return,
            FetchPurpose::Gate(index) => want.gate = Some(want.gate.map_or(index, |gate| gate.min(index))),
            FetchPurpose::Proposal(origin) => {
                want.proposals += 1;
                want.origin = origin.or(want.origin);
            }
            FetchPurpose::Repair => want.repair = true,
            FetchPurpose::Snapshot => want.snapshot = true,
        }
        if want.stage == FetchStage::Idle {
            self.parked.remove(&named.name);
            self.queues.remove(before, named.name);
            self.queues.insert(want.rank(), named.name);
        }
    }

    /// Records that the payload is no longer needed for `purpose`. If no purpose remains, the fetch is cancelled and a
    /// late response is ignored.
    pub(crate) fn remove_purpose(&mut self, name: Multihash, purpose: FetchPurpose) {
        let Some(want) = self.wants.get_mut(&name) else { return };
        let before = want.rank();
        match purpose {
            FetchPurpose::Gate(_) => want.gate = None,
            FetchPurpose::Proposal(_) => want.proposals = want.proposals.saturating_sub(1),
            FetchPurpose::Repair => want.repair = false,
            FetchPurpose::Snapshot => want.snapshot = false,
        }
        let after = want.rank();
        let is_over = want.gate.is_none() && want.proposals == 0 && !want.repair && !want.snapshot;
        if self.queues.remove(before, name) {
            self.queues.insert(after, name);
        }
        if is_over {
            self.forget(name);
        }
    }

    pub(crate) fn is_wanted(&self, name: Multihash) -> bool {
        self.wants.contains_key(&name)
    }

    /// The length that the payload `name` must have; `None` if this node isn't trying to get that payload.
    pub(crate) fn expected_length(&self, name: Multihash) -> Option<u32> {
        self.wants.get(&name).map(|want| want.length)
    }

    /// Returns which disk space the write of a received payload may use. A payload that holds up a log entry may use
    /// the reserved space once a normal write has failed.
    pub(crate) fn space(&self, name: Multihash) -> WriteSpaceAllowance {
        let is_stuck = |want: &WantedPayload| want.gate.is_some() && want.found_no_space;
        if self.wants.get(&name).is_some_and(is_stuck) {
            WriteSpaceAllowance::Reserve
        } else {
            WriteSpaceAllowance::Common
        }
    }

    /// Records a wanted payload, received by fetch or by push and now being written.
    pub(crate) fn arrived(&mut self, from: NodeId, name: Multihash, now: u64, config: &PayloadExchangeConfig) {
        self.heard.insert(from, now);
        let Some(want) = self.wants.get_mut(&name) else { return };
        match want.stage {
            FetchStage::Asked { counter, pool, since, .. } => {
                self.in_flight.remove(&counter);
                want.stage = FetchStage::Storing { pool };
                let in_flight = self.credit(pool).count;
                self.window(pool).record_response(in_flight, (since, now), config);
            }
            FetchStage::Idle | FetchStage::Storing { .. } => {}
        }
    }

    /// Handles the end of a store operation on the block. After a write, the fetch stops counting against its pool's
    /// limits; a failed write is retried after a pause.
    pub(crate) fn written(&mut self, name: Multihash, presence: LocalBlockPresence, retry_at: u64) {
        let Some(want) = self.wants.get_mut(&name) else { return };
        let FetchStage::Storing { pool } = want.stage else { return };
        if presence == LocalBlockPresence::Durable {
            self.credit(pool).paused_until = None;
        } else {
            let may_try_reserve = pool == FetchPool::Gate && !want.found_no_space;
            want.retry_at = retry_at;
            want.found_no_space = true;
            // The payload didn't fit in the store, so move it to the back of its fetch queue: other blocks may still
            // fit. This doesn't affect fetches for log entries, which are ordered by index.
            self.arrivals += 1;
            want.arrival = self.arrivals;
            if !may_try_reserve {
                self.credit(pool).paused_until = Some(retry_at);
            }
        }
        self.give_up(name);
    }

    /// Handles a peer's refusal to deliver the payload.
    pub(crate) fn missing(
        &mut self,
        from: NodeId,
        counter: u64,
        name: Multihash,
        reason: PayloadMissingReason,
        now: u64,
    ) {
        if let Some(want) = self.wants.get_mut(&name)
            && let FetchStage::Asked { counter: current, to, pool, .. } = want.stage
            && current == counter
            && to == from
        {
            match reason {
                PayloadMissingReason::Absent | PayloadMissingReason::Damaged => drop(want.absent.insert(from)),
                PayloadMissingReason::Busy => self.window(pool).overrun(now),
            }
            self.give_up(name);
        }
    }

    /// Returns and clears the list of snapshot blocks that no reachable peer has. A block is listed once per pass
    /// through all peers.
    pub(crate) fn take_nobody_has(&mut self) -> Vec<Multihash> {
        core::mem::take(&mut self.nobody)
    }

    /// Gives up all fetches from `peer`.
    pub(crate) fn disconnected(&mut self, peer: NodeId) {
        self.heard.remove(&peer);
        self.reviews_parked = true;
        self.give_up_if(|to, _, _| to == peer);
    }

    /// Handles a new connection by ending all retry delays, because the new peer may have a missing block.
    pub(crate) fn connected(&mut self) {
        self.reviews_parked = true;
        for want in self.wants.values_mut() {
            want.retry_at = 0;
        }
    }

    /// Gives up fetches from peers that took too long.
    pub(crate) fn tick(&mut self, now: u64, config: &PayloadExchangeConfig) {
        self.reviews_parked = true;
        let rate = i64::try_from(config.snapshot_tick_bytes_max).unwrap_or(i64::MAX);
        self.snapshot_tokens = self.snapshot_tokens.saturating_add(rate).min(rate.saturating_mul(SNAPSHOT_BURST_TICKS));
        let timeout = config.fetch_ticks_max;
        let heard = core::mem::take(&mut self.heard);
        let overdue = self.give_up_if(|to, since, pool| {
            let moved_at = heard.get(&to).filter(|_| pool == FetchPool::Snapshot).copied().unwrap_or(since);
            let latest = since.saturating_add(timeout.saturating_mul(QUEUED_TIMEOUT_FACTOR));
            since.max(moved_at.min(latest)).saturating_add(timeout) <= now
        });
        overdue.into_iter().for_each(|pool| self.window(pool).overrun(now));
        self.heard = heard;
    }

    /// Starts every payload fetch that can start now.
    pub(crate) fn pump<P: Payload>(&mut self, round: &mut FetchContext<'_, P>) {
        if core::mem::take(&mut self.reviews_parked) {
            let may_start = |name: &Multihash| self.wants.get(name).is_some_and(|want| !want.must_wait(*name, round));
            for name in self.parked.iter().copied().filter(may_start).collect::<Vec<_>>() {
                self.unpark(name);
            }
        }
        for pool in [FetchPool::Gate, FetchPool::Other, FetchPool::Snapshot] {
            while let Some(&(rank, name)) = self.queues.of(pool).first()
                && self.start_or_park(pool, name, round).is_continue()
            {
                self.queues.remove(rank, name);
            }
        }
    }

    /// Starts fetching a queued payload, or moves it to `parked` if it has to wait. Returns `Break` if the pool's
    /// concurrency, byte or rate limit is reached.
    fn start_or_park<P: Payload>(
        &mut self,
        pool: FetchPool,
        name: Multihash,
        round: &mut FetchContext<'_, P>,
    ) -> ControlFlow<()> {
        #[cfg(test)]
        {
            self.looks += 1;
        }
        let window = self.window(pool).fetches_max();
        let Some(want) = self.wants.get_mut(&name) else { return ControlFlow::Continue(()) };
        if want.must_wait(name, round) {
            self.parked.insert(name);
            return ControlFlow::Continue(());
        }
        let (credit, (count_max, bytes_max)) = match pool {
            FetchPool::Gate => (&mut self.gate, (round.config.gate_fetches_max, round.config.gate_fetch_bytes_max)),
            FetchPool::Other => (&mut self.other, (round.config.other_fetches_max, round.config.other_fetch_bytes_max)),
            FetchPool::Snapshot => {
                (&mut self.snapshot, (round.config.snapshot_fetches_max, round.config.snapshot_fetch_bytes_max))
            }
        };
        let is_wide = pool == FetchPool::Snapshot && credit.count >= SNAPSHOT_LEAST;
        let bytes_max = if is_wide { bytes_max.min(snapshot_bytes_max(want.length)) } else { bytes_max };
        let is_too_fast = pool == FetchPool::Snapshot && self.snapshot_tokens <= 0;
        if is_too_fast || !credit.has_capacity(want.length, round.now, (count_max.min(window), bytes_max)) {
            return ControlFlow::Break(());
        }
        let Some(to) = want.next_peer(round.view) else {
            if want.snapshot && want.is_absent_everywhere(round.view) {
                self.nobody.push(name);
            }
            want.asked.clear();
            want.absent.clear();
            want.retry_at = round.now.saturating_add(round.config.retry_ticks.max(1));
            self.parked.insert(name);
            return ControlFlow::Continue(());
        };
        credit.take(want.length);
        if pool == FetchPool::Snapshot {
            self.snapshot_tokens -= i64::from(want.length);
        }
        let counter = round.tickets.draw();
        want.asked.insert(to);
        want.stage = FetchStage::Asked { counter, to, since: round.now, pool };
        self.in_flight.insert(counter, name);
        let fetch = PayloadRequest { ticket: round.tickets.remote(counter), name, length: want.length };
        round.out.push(ExchangeEffect::Send { to, message: ExchangeMessage::Fetch(fetch) });
        ControlFlow::Continue(())
    }

    /// Moves a payload from `parked` back to its fetch queue, after an event that may have ended its wait.
    pub(crate) fn unpark(&mut self, name: Multihash) {
        if self.parked.remove(&name)
            && let Some(want) = self.wants.get(&name)
        {
            self.queues.insert(want.rank(), name);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.wants.len()
    }

    pub(crate) const fn gate_credit(&self) -> FetchCredit {
        self.gate
    }

    pub(crate) const fn snapshot_credit(&self) -> FetchCredit {
        self.snapshot
    }

    pub(crate) const fn other_credit(&self) -> FetchCredit {
        self.other
    }

    /// Cancels and requeues the in-flight fetches that `overdue` selects, and returns the pool of each.
    fn give_up_if(&mut self, overdue: impl Fn(NodeId, u64, FetchPool) -> bool) -> Vec<FetchPool> {
        let (names, pools): (Vec<Multihash>, Vec<FetchPool>) = self
            .in_flight
            .values()
            .filter_map(|name| match self.wants.get(name)?.stage {
                FetchStage::Asked { to, since, pool, .. } => overdue(to, since, pool).then_some((*name, pool)),
                FetchStage::Idle | FetchStage::Storing { .. } => None,
            })
            .unzip();
        for name in names {
            self.give_up(name);
        }
        pools
    }

    /// Ends the current attempt to fetch the payload: requeues it, and frees its share of the pool's limits.
    fn give_up(&mut self, name: Multihash) {
        let Some(want) = self.wants.get_mut(&name) else { return };
        let pool = match want.stage {
            FetchStage::Idle => return,
            FetchStage::Asked { counter, pool, .. } => {
                self.in_flight.remove(&counter);
                pool
            }
            FetchStage::Storing { pool } => pool,
        };
        want.stage = FetchStage::Idle;
        self.queues.insert(want.rank(), name);
        let length = want.length;
        self.credit(pool).give_back(length);
    }

    fn forget(&mut self, name: Multihash) {
        self.give_up(name);
        if let Some(want) = self.wants.remove(&name) {
            self.parked.remove(&name);
            self.queues.remove(want.rank(), name);
        }
    }

    const fn window(&mut self, pool: FetchPool) -> &mut FetchWindow {
        match pool {
            FetchPool::Gate => &mut self.windows.gate,
            FetchPool::Other => &mut self.windows.other,
            FetchPool::Snapshot => &mut self.windows.snapshot,
        }
    }

    const fn credit(&mut self, pool: FetchPool) -> &mut FetchCredit {
        match pool {
            FetchPool::Gate => &mut self.gate,
            FetchPool::Other => &mut self.other,
            FetchPool::Snapshot => &mut self.snapshot,
        }
    }
}

/// The context of [`PayloadFetcher::pump`].
#[derive(Debug)]
pub(crate) struct FetchContext<'a, P> {
    pub(crate) now: u64,
    pub(crate) config: &'a PayloadExchangeConfig,
    pub(crate) view: &'a ClusterView,
    pub(crate) ledger: &'a BlockLedger<P>,
    pub(crate) arrivals: &'a AnnouncedPayloads,
    pub(crate) tickets: &'a mut RequestIdAllocator,
    pub(crate) out: &'a mut Vec<ExchangeEffect<P>>,
}

impl FetchQueues {
    const fn of(&mut self, pool: FetchPool) -> &mut FetchQueue {
        match pool {
            FetchPool::Gate => &mut self.gate,
            FetchPool::Other => &mut self.other,
            FetchPool::Snapshot => &mut self.snapshot,
        }
    }

    fn insert(&mut self, rank: FetchPriority, name: Multihash) {
        self.of(rank.pool()).insert((rank, name));
    }

    fn remove(&mut self, rank: FetchPriority, name: Multihash) -> bool {
        self.of(rank.pool()).remove(&(rank, name))
    }
}

impl FetchPriority {
    const fn pool(self) -> FetchPool {
        match self {
            Self::Gate(_) => FetchPool::Gate,
            Self::Other(_) => FetchPool::Other,
            Self::Snapshot(_) => FetchPool::Snapshot,
        }
    }
}

impl WantedPayload {
    /// Whether a fetch would be too early: during a pause, before the store has reported the absence, or while a
    /// push is on its way.
    fn must_wait<P: Payload>(&self, name: Multihash, round: &FetchContext<'_, P>) -> bool {
        round.now < self.retry_at
            || round.ledger.presence(name) != LocalBlockPresence::Absent
            || round.arrivals.is_arriving(name)
    }

    const fn new(length: u32, arrival: u64) -> Self {
        Self {
            length,
            gate: None,
            proposals: 0,
            repair: false,
            snapshot: false,
            arrival,
            origin: None,
            asked: BTreeSet::new(),
            absent: BTreeSet::new(),
            retry_at: 0,
            found_no_space: false,
            stage: FetchStage::Idle,
        }
    }

    const fn rank(&self) -> FetchPriority {
        match self.gate {
            Some(index) => FetchPriority::Gate(index),
            None if self.proposals == 0 && !self.repair => FetchPriority::Snapshot(self.arrival),
            None => FetchPriority::Other(self.arrival),
        }
    }

    fn next_peer(&self, view: &ClusterView) -> Option<NodeId> {
        if let FetchPriority::Snapshot(arrival) = self.rank() {
            // Start at a different peer for each payload, so that no single peer serves the whole snapshot.
            let peers = view.connected();
            let first = usize::try_from(arrival).unwrap_or(0).checked_rem(peers.len())?;
            return peers.iter().cycle().skip(first).take(peers.len()).copied().find(|peer| !self.asked.contains(peer));
        }
        let first = [self.origin, view.leader()].into_iter().flatten().filter(|peer| view.is_connected(*peer));
        first.chain(view.connected().iter().copied()).find(|peer| !self.asked.contains(peer))
    }

    /// Whether all connected peers, including the leader, lack a good copy.
    fn is_absent_everywhere(&self, view: &ClusterView) -> bool {
        let leader = view.leader().is_some_and(|leader| self.absent.contains(&leader));
        leader && view.connected().iter().all(|peer| self.absent.contains(peer))
    }
}

impl FetchCredit {
    const fn has_capacity(&self, length: u32, now: u64, (count_max, bytes_max): (usize, u64)) -> bool {
        match self.paused_until {
            Some(until) => self.count == 0 && until <= now,
            None => self.count == 0 || (self.count < count_max && self.bytes + length as u64 <= bytes_max),
        }
    }

    const fn take(&mut self, length: u32) {
        self.count += 1;
        self.bytes += length as u64;
    }

    const fn give_back(&mut self, length: u32) {
        self.count -= 1;
        self.bytes -= length as u64;
    }
}

/// The burst size of the rate limit for snapshot fetches, in multiples of `snapshot_tick_bytes_max`.
const SNAPSHOT_BURST_TICKS: i64 = 10;

/// The maximum extension of a snapshot fetch's timeout while the peer keeps delivering other payloads, in multiples of
/// `fetch_ticks_max`.
const QUEUED_TIMEOUT_FACTOR: u64 = 8;
