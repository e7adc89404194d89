//! Decides which supplier is asked for which block of a fetch.
//!
//! A supplier that has sent a block gets *block requests*. A block is requested from the supplier that should deliver
//! it soonest, and again from a faster supplier if it is late. All other requests are *probes*, which ask whether a
//! supplier has the block, and never delay a block request. If no such proven supplier is left to ask for a block, the
//! block is *sought*: all suppliers are probed for it, with growing pauses.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_blocks::Cid;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bitswap::requester::FetchFailure;
use crate::bitswap::wants::{ReceivedBlock, WantType};
use crate::source::supplier_rate::SupplierRate;
use crate::supplier::BlockSupplier;

#[derive(Debug, Default)]
pub(super) struct FetchSchedule {
    /// The blocks that the fetch is waiting for, oldest first.
    needs: BTreeMap<NeededBlockId, NeededBlock>,
    lanes: BTreeMap<SupplierId, SupplierEntry>,
    last_id: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NeededBlockId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SupplierId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SupplierRetention {
    /// A supplier that a client or the operator specified, or that has sent a block. It is retried after each failure.
    Kept,
    /// A supplier that was merely discovered. After a failure, it is asked again only if it is rediscovered. It may be
    /// evicted for a new supplier.
    Passing,
}

/// A request to a supplier: for a block, or with [`WantType::Presence`] a probe that asks whether the supplier has it.
#[derive(Debug)]
pub(super) struct SupplierRequest {
    need: NeededBlockId,
    pub(super) lane: SupplierId,
    pub(super) cid: Cid,
    pub(super) supplier: Arc<dyn BlockSupplier>,
    pub(super) wanted: WantType,
    /// Cancelled when the response is no longer needed.
    pub(super) needless: CancellationToken,
}

/// The outcome of a request to a supplier: the block and how long it took, or a failure. `None` if the request was
/// cancelled as no longer needed.
pub(super) type SupplierResponse = Option<Result<(ReceivedBlock, Duration), FetchFailure>>;

/// A block that the fetch waits for.
#[derive(Debug)]
struct NeededBlock {
    cid: Cid,
    reply: oneshot::Sender<ReceivedBlock>,
    ended: CancellationToken,
    begun: Instant,
    sought_since: Option<Instant>,
    /// The requests in flight for this block, oldest first: each with its supplier, its kind and the time it was sent.
    open: Vec<(SupplierId, WantType, Instant)>,
    misses: BTreeMap<SupplierId, Backoff>,
}

/// The state that one fetch keeps about one of its suppliers.
#[derive(Debug)]
struct SupplierEntry {
    id: String,
    supplier: Arc<dyn BlockSupplier>,
    retention: SupplierRetention,
    state: SupplierState,
    rate: SupplierRate,
    probes: usize,
    /// The maximum number of concurrent probes to this supplier. It starts at one, since all suppliers may send the
    /// same blocks, and returns to one after a failed block request.
    probes_max: usize,
    /// The time until which this supplier gets no probes, to save CPU time during a [rest period](REST).
    rested: Instant,
    last_miss: Option<FetchFailure>,
    after_failure: Backoff,
    /// The backoff for speed probes, which ask for a block that another supplier can already deliver, to test whether
    /// this one is faster.
    scouting: Backoff,
    /// The time of the latest scheduled repeat probe. Repeats are spaced out, so that their rate doesn't grow with the
    /// number of unavailable blocks.
    next_repeat: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SupplierState {
    Unproven,
    Delivering,
    Dormant,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Backoff {
    pub(super) count: u32,
    pub(super) until: Instant,
}

impl FetchSchedule {
    pub(super) fn add(&mut self, cid: Cid, reply: oneshot::Sender<ReceivedBlock>) -> NeededBlockId {
        let (ended, sought_since, open, misses) = Default::default();
        self.last_id += 1;
        let id = NeededBlockId(self.last_id);
        self.needs.insert(id, NeededBlock { cid, reply, ended, begun: Instant::now(), sought_since, open, misses });
        id
    }

    /// Removes a needed block, cancels its block requests, and returns the channel to its waiter.
    pub(super) fn remove(&mut self, id: NeededBlockId) -> Option<oneshot::Sender<ReceivedBlock>> {
        let need = self.needs.remove(&id)?;
        need.ended.cancel();
        Some(need.reply)
    }

    /// Adds a supplier, or reactivates a known one. Returns `None` if there are too many suppliers.
    pub(super) fn offer(
        &mut self,
        supplier: Arc<dyn BlockSupplier>,
        retention: SupplierRetention,
    ) -> Option<SupplierId> {
        let name = supplier.id();
        if let Some((id, lane)) = self.lanes.iter_mut().find(|(_, lane)| lane.id == name) {
            if lane.state == SupplierState::Dormant {
                lane.state = SupplierState::Unproven;
            }
            if retention == SupplierRetention::Kept {
                lane.retention = retention;
            }
            return Some(*id);
        }
        if self.lanes.len() >= LANES_MAX && retention == SupplierRetention::Passing {
            let idle =
                self.lanes.iter().filter(|(_, lane)| lane.retention == SupplierRetention::Passing && lane.probes == 0);
            let useless = *idle.min_by_key(|(_, lane)| lane.state != SupplierState::Dormant)?.0;
            self.lanes.remove(&useless);
            self.forget_misses(useless);
        }
        self.last_id += 1;
        self.lanes.insert(SupplierId(self.last_id), SupplierEntry::new(supplier, retention));
        Some(SupplierId(self.last_id))
    }

    /// Clears a supplier's backoffs and recorded misses, so that it can be asked again immediately.
    pub(super) fn revive(&mut self, id: SupplierId) {
        if let Some(lane) = self.lanes.get_mut(&id) {
            lane.after_failure.until = Instant::now();
            lane.scouting.until = Instant::now();
        }
        self.forget_misses(id);
    }

    fn forget_misses(&mut self, id: SupplierId) {
        for need in self.needs.values_mut() {
            need.misses.remove(&id);
        }
    }

    /// Returns the block requests and probes to send now. The outcome of each must be passed to
    /// [`settle`](Self::settle).
    pub(super) fn questions(&mut self) -> Vec<SupplierRequest> {
        let now = Instant::now();
        let mut questions = self.block_requests(now);
        let is_seeking = self.needs.values().any(|need| need.sought_since.is_some());
        let is_large = self.needs.len() * self.lanes.len() > PAIRS_MAX;
        for (id, lane) in &mut self.lanes {
            let slots = lane.slots_for_probes(now);
            // Occasionally probe an idle supplier for another block: although it didn't have one block, it may be the
            // fastest for the others.
            let scouts = lane.probes == 0 && !lane.rate.is_busy() && lane.scouting.until <= now;
            if slots == 0 || !(is_seeking || scouts) {
                continue;
            }
            let is_due = |need: &NeededBlock| {
                let is_unproven = lane.state == SupplierState::Unproven;
                !need.is_open_at(*id) && need.misses.get(id).map_or(is_unproven, |miss| miss.until <= now)
            };
            let due = self.needs.iter_mut().filter(|(_, need)| is_due(need));
            let (mut chosen, mut others): (Vec<_>, Vec<_>) = due.partition(|(_, need)| need.sought_since.is_some());
            chosen.sort_by_key(|(_, need)| need.misses.get(id).map(|miss| miss.until));
            if is_large && lane.retention == SupplierRetention::Passing && chosen.len() < slots {
                lane.rested = now + REST;
            }
            chosen.truncate(slots);
            if scouts && let Some(newest) = others.pop() {
                lane.scouting.extend(now, PAUSE_MAX);
                chosen.push(newest);
            }
            questions.extend(chosen.into_iter().map(|need| ask(need, (*id, &mut *lane), WantType::Presence, now)));
        }
        questions
    }

    fn block_requests(&mut self, now: Instant) -> Vec<SupplierRequest> {
        let delivering = self.lanes.iter_mut().filter(|(_, lane)| lane.state == SupplierState::Delivering);
        let mut lanes: Vec<_> = delivering.map(|(id, lane)| (*id, lane)).collect();
        let mut block_requests = Vec::new();
        for (id, need) in self.needs.iter_mut().filter(|(_, need)| need.last_block_request().is_none()) {
            let is_sought = !lanes.iter().any(|(lane, _)| need.is_new_to(*lane));
            need.sought_since = is_sought.then(|| need.sought_since.unwrap_or(now));
            if let Some(lane) = fastest(&mut lanes, need, now) {
                block_requests.push(ask((id, need), lane, WantType::Block, now));
            }
        }
        if lanes.len() < 2 {
            return block_requests;
        }
        // Repeat late requests at a faster supplier. Start from the end of the slow supplier's queue, so that the two
        // seldom send the same block.
        for (id, need) in self.needs.iter_mut().rev() {
            let Some((holder, since)) = need.last_block_request() else { continue };
            let slow = lanes.iter().find(|(lane, _)| *lane == holder).map(|(_, lane)| lane.rate.forecast(now));
            let Some(lane) = fastest(&mut lanes, need, now) else { continue };
            let fast = lane.1.rate.forecast(now);
            if 2 * fast + JITTER <= now - since && slow.is_none_or(|slow| fast < slow) {
                block_requests.push(ask((id, need), lane, WantType::Block, now));
            }
        }
        block_requests
    }

    /// Handles a response. If a backoff begins for the supplier, returns the time at which it ends.
    pub(super) fn settle(&mut self, question: &SupplierRequest, response: SupplierResponse) -> Option<Instant> {
        let now = Instant::now();
        let lane = self.lanes.get_mut(&question.lane)?;
        let mut need = self.needs.get_mut(&question.need);
        if let Some(need) = &mut need {
            need.open.retain(|(lane, ..)| *lane != question.lane);
        }
        match question.wanted {
            WantType::Block => lane.rate.end(),
            WantType::Presence => lane.probes -= 1,
        }
        match response {
            None => lane.rate.overtaken(now),
            Some(Ok((received, took))) => {
                lane.delivered(question.wanted, took, now);
                if need.is_some_and(|need| need.misses.contains_key(&question.lane)) {
                    self.forget_misses(question.lane);
                }
                let _waiter_has_left = self.remove(question.need)?.send(received);
            }
            Some(Err(miss)) => {
                if let Some(need) = need {
                    lane.postpone(need.misses.entry(question.lane).or_default(), now);
                }
                return lane.missed(question.wanted, miss, now);
            }
        }
        None
    }

    /// Whether several suppliers are delivering and one of them has a request in flight. Such a request may soon be
    /// late enough to be repeated at another supplier.
    pub(super) fn is_racing(&self) -> bool {
        let delivering = self.lanes.values().filter(|lane| lane.state == SupplierState::Delivering);
        delivering.count() > 1 && self.lanes.values().any(|lane| lane.rate.is_busy())
    }

    /// Returns the blocks for which more suppliers should be searched. Known suppliers get a head start, so that the
    /// CID isn't needlessly revealed to other peers.
    pub(super) fn unsupplied(&self) -> Vec<Cid> {
        let now = Instant::now();
        let head_start = if self.lanes.is_empty() { Duration::ZERO } else { HEAD_START };
        let sought = self.needs.values().filter(|need| need.sought_since.is_some_and(|at| head_start <= now - at));
        let oldest = self.needs.values().find(|need| need.sought_since.is_none());
        sought.chain(oldest.filter(|need| now - need.begun >= SLOW_AFTER)).map(|need| need.cid.clone()).collect()
    }

    /// Returns the number of blocks that have no proven supplier, and for which at least one request has failed.
    pub(super) fn lacking(&self) -> usize {
        self.needs.values().filter(|need| need.sought_since.is_some() && !need.misses.is_empty()).count()
    }

    /// Returns the block that is delaying the fetch, and a line with each supplier's last response.
    pub(super) fn report(&self) -> Option<(Cid, impl Iterator<Item = String>)> {
        let oldest = self.needs.values().next().filter(|need| need.begun.elapsed() >= SLOW_AFTER);
        let need = self.needs.values().find(|need| need.sought_since.is_some()).or(oldest)?;
        let mut lanes: Vec<_> = self.lanes.iter().collect();
        lanes.sort_by_key(|(_, lane)| lane.retention != SupplierRetention::Kept);
        let lines = lanes.into_iter().map(move |(id, lane)| {
            let applies = need.misses.contains_key(id) || lane.state != SupplierState::Delivering;
            let miss = lane.last_miss.as_ref().filter(|_| applies).map(ToString::to_string);
            format!("{}: {}", lane.supplier.name(), miss.as_deref().unwrap_or(NO_RESPONSE))
        });
        Some((need.cid.clone(), lines))
    }
}

fn fastest<'a>(
    lanes: &'a mut [(SupplierId, &mut SupplierEntry)],
    need: &NeededBlock,
    now: Instant,
) -> Option<(SupplierId, &'a mut SupplierEntry)> {
    let free = lanes.iter_mut().filter(|(id, lane)| lane.rate.has_capacity() && need.is_new_to(*id));
    free.min_by_key(|(_, lane)| lane.rate.forecast(now)).map(|(id, lane)| (*id, &mut **lane))
}

fn ask(
    (id, need): (&NeededBlockId, &mut NeededBlock),
    (at, lane): (SupplierId, &mut SupplierEntry),
    wanted: WantType,
    now: Instant,
) -> SupplierRequest {
    need.open.push((at, wanted, now));
    let needless = match wanted {
        WantType::Block => {
            lane.rate.begin(now);
            need.ended.clone()
        }
        // Give a probe a token that is never cancelled: even once the block is no longer needed, a late response shows
        // that the supplier has the content.
        WantType::Presence => {
            lane.probes += 1;
            CancellationToken::new()
        }
    };
    SupplierRequest {
        need: *id,
        lane: at,
        cid: need.cid.clone(),
        supplier: Arc::clone(&lane.supplier),
        wanted,
        needless,
    }
}

impl NeededBlock {
    fn is_open_at(&self, id: SupplierId) -> bool {
        self.open.iter().any(|(lane, ..)| *lane == id)
    }

    fn is_new_to(&self, id: SupplierId) -> bool {
        !self.is_open_at(id) && !self.misses.contains_key(&id)
    }

    fn last_block_request(&self) -> Option<(SupplierId, Instant)> {
        self.open.iter().rfind(|(_, wanted, _)| *wanted == WantType::Block).map(|(lane, _, since)| (*lane, *since))
    }
}

impl SupplierEntry {
    fn new(supplier: Arc<dyn BlockSupplier>, retention: SupplierRetention) -> Self {
        let (probes, last_miss, after_failure, scouting) = Default::default();
        let id = supplier.id();
        let rate = SupplierRate::new(supplier.wants_max());
        let next_repeat = Instant::now();
        let state = SupplierState::Unproven;
        let probes_max = 1;
        let rested = Instant::now();
        Self {
            id,
            supplier,
            retention,
            state,
            rate,
            probes,
            probes_max,
            rested,
            last_miss,
            after_failure,
            scouting,
            next_repeat,
        }
    }

    fn slots_for_probes(&self, now: Instant) -> usize {
        if self.state == SupplierState::Dormant || now < self.after_failure.until.max(self.rested) {
            return 0;
        }
        self.probes_max.saturating_sub(self.probes)
    }

    fn delivered(&mut self, wanted: WantType, took: Duration, now: Instant) {
        self.state = SupplierState::Delivering;
        self.retention = SupplierRetention::Kept;
        self.after_failure = Backoff::default();
        match wanted {
            WantType::Block => self.rate.delivered(took, now),
            WantType::Presence => self.rate.probed(took),
        }
    }

    fn postpone(&mut self, probe: &mut Backoff, now: Instant) {
        probe.extend(now, PAUSE_MAX);
        if probe.count > 1 {
            self.next_repeat = self.next_repeat.max(now) + REPEAT_GAP;
            probe.until = probe.until.max(self.next_repeat);
        }
    }

    fn missed(&mut self, wanted: WantType, miss: FetchFailure, now: Instant) -> Option<Instant> {
        self.probes_max = PROBES_MAX;
        if *self.last_miss.insert(miss) == FetchFailure::Absent {
            return None;
        }
        // After any failure, a `Passing` supplier becomes dormant. Other suppliers stop getting block requests only
        // after a failed block request, not after a failed probe, since some never respond to a probe for a block that
        // they don't have.
        if self.retention == SupplierRetention::Passing {
            self.state = SupplierState::Dormant;
        } else if wanted == WantType::Block {
            self.state = SupplierState::Unproven;
            self.probes_max = 1;
            self.rate.failed();
        }
        (self.after_failure.until <= now).then(|| {
            self.after_failure.extend(now, PAUSE_MAX);
            self.after_failure.until
        })
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self { count: 0, until: Instant::now() }
    }
}

impl Backoff {
    /// Starts the next backoff period, twice as long as the previous one but at most `pause_max`.
    pub(super) fn extend(&mut self, now: Instant, pause_max: Duration) {
        self.until = now + (PAUSE_MIN * 2_u32.saturating_pow(self.count)).min(pause_max);
        self.count = self.count.saturating_add(1);
    }
}

pub(super) const NO_RESPONSE: &str = "no response yet";

const HEAD_START: Duration = Duration::from_secs(1);

/// Once a fetch has waited this long for one block, it searches for faster suppliers.
const SLOW_AFTER: Duration = Duration::from_secs(10);

/// The extra delay before a block request counts as late, to allow for network jitter.
const JITTER: Duration = Duration::from_millis(30);

const PAUSE_MIN: Duration = Duration::from_secs(1);

const PAUSE_MAX: Duration = Duration::from_secs(15);

/// The average time between the repeated probes of one supplier.
const REPEAT_GAP: Duration = Duration::from_millis(200);

/// The maximum number of concurrent probes to one supplier.
const PROBES_MAX: usize = 8;

/// The number of (block, supplier) pairs above which suppliers are checked less often. Checking more pairs after each
/// response would saturate a CPU core.
const PAIRS_MAX: usize = 4_096;

/// With more than [`PAIRS_MAX`] pairs, how long a `Passing` supplier is skipped once no more probes are due for it.
const REST: Duration = Duration::from_secs(1);

/// The number of suppliers per fetch at which a newly discovered one must evict another. It fits the connected peers
/// that are asked, plus the providers from several lookups.
const LANES_MAX: usize = 384;
