//! The logic of a DHT lookup: which peer to ask next, and which peers to wait for.
//!
//! - A lookup waits for a peer three times the median response time, and at least 1 s (3 s while most responses are
//!   missing). For the next 10 minutes, an unresponsive peer is queried but not waited for, until it responds within 1
//!   s.
//! - If a peer returns more than five dead peers that no one else knows, lookups don't wait for peers that only it
//!   returns, for 10 minutes.
//! - An address may be stale or false, so the addresses from other responses are dialled in parallel.

use core::time::Duration;
use std::collections::{BTreeMap, HashMap, HashSet};

use libp2p::PeerId;
use tokio::time::Instant;

use crate::dht::space::{DhtContact, KeyspacePoint, REPLICAS};
use crate::dht::table::RoutingTable;

/// The state of one DHT lookup. It also queries peers that the routing table marks as late, so that a timely response
/// can clear a wrong mark.
pub(crate) struct DhtLookup {
    target: KeyspacePoint,
    /// The known peers, keyed by their distance from the target.
    candidates: BTreeMap<u64, LookupCandidate>,
    /// The response times so far, sorted.
    times: Vec<Duration>,
    requests: usize,
    end: Instant,
}

struct LookupCandidate {
    contact: DhtContact,
    /// The only peer whose response listed this candidate; `None` if the candidate has another source too, or came from
    /// the routing table.
    witness: Option<PeerId>,
    /// When the last request to this peer was sent; `None` if the peer has an address that hasn't been tried yet.
    asked: Option<Instant>,
    /// The number of requests to this peer that are in flight.
    open: usize,
    /// How many times the responses of other peers have supplied new addresses for this peer.
    corrections: usize,
    has_responded: bool,
}

pub(crate) enum LookupAction {
    Ask(DhtContact),
    /// Wait until a queried peer responds or fails, or until this deadline.
    Wait(Instant),
    End,
}

/// The result of a lookup: the peers closest to its target.
pub(crate) struct ClosestPeers {
    pub(crate) target: KeyspacePoint,
    /// The closest peers that have responded.
    pub(crate) live: Vec<DhtContact>,
    /// The peers that are as close as those in `live` but haven't responded: first those with a pending request, then
    /// those that failed.
    pub(crate) late: Vec<DhtContact>,
    /// The distance from the target within which the lookup has found every peer.
    pub(crate) radius: u64,
    /// Whether most of the closest peers failed to respond, which suggests that an outage cut the lookup short.
    pub(crate) is_doubtful: bool,
}

impl DhtLookup {
    pub(crate) fn new(target: KeyspacePoint, table: &RoutingTable, hints: Vec<DhtContact>) -> Self {
        let end = Instant::now() + TIME_MAX;
        let mut lookup = Self { target, candidates: BTreeMap::new(), times: Vec::new(), requests: 0, end };
        table.contacts().chain(hints).for_each(|contact| lookup.add(contact, None));
        lookup
    }

    pub(crate) fn next(&mut self, table: &RoutingTable) -> LookupAction {
        self.candidates.retain(|_, peer| peer.contact.id != table.id);
        let now = Instant::now();
        let response_timeout = self.response_timeout(table);
        let (mut counted, mut young, mut unasked, mut wake) = (0, 0, None, None::<Instant>);
        for peer in self.candidates.values_mut() {
            // Stop at the deadline, or after the `REPLICAS` closest peers. Before the first response, consider every
            // known peer.
            if self.end <= now || (counted >= REPLICAS && response_timeout.is_some()) {
                break;
            }
            let is_awaited = response_timeout.is_none() || peer.is_awaited(table);
            match peer.asked {
                _ if peer.has_responded => {}
                None if self.requests >= REQUESTS_MAX => continue,
                None if !is_awaited => return peer.ask(&mut self.requests),
                None => unasked = unasked.or(Some(peer)),
                Some(asked) => {
                    let due = response_timeout.map_or(self.end, |response_timeout| asked + response_timeout);
                    if peer.open == 0 || !is_awaited || due <= now {
                        continue;
                    }
                    let is_young = now < asked + REQUEST_STAGGER;
                    young += usize::from(is_young);
                    wake = Some(wake.unwrap_or(self.end).min(if is_young { asked + REQUEST_STAGGER } else { due }));
                }
            }
            counted += 1;
        }
        match unasked.filter(|_| young < CONCURRENCY_MAX) {
            Some(peer) => peer.ask(&mut self.requests),
            None => wake.map_or(LookupAction::End, LookupAction::Wait),
        }
    }

    /// Handles the result of a request to the peer `from`: adds the `closer` peers that it returned, or records a
    /// failure if `closer` is `None`.
    pub(crate) fn take(&mut self, from: KeyspacePoint, closer: Option<&[DhtContact]>) {
        let Some(peer) = self.candidates.get_mut(&(from ^ self.target)) else { return };
        peer.open -= 1;
        let Some(closer) = closer.filter(|_| !peer.has_responded) else { return };
        peer.has_responded = true;
        self.times.push(peer.asked.map(|asked| asked.elapsed()).unwrap_or_default());
        self.times.sort_unstable();
        let witness = Some(peer.contact.id);
        closer.iter().for_each(|contact| self.add(contact.clone(), witness));
    }

    /// Marks the late and misleading peers in the routing table, and returns the result. If no peer responded, the
    /// problem is probably this node's link, so all marks are cleared.
    pub(crate) fn finish(self, table: &mut RoutingTable) -> Option<ClosestPeers> {
        let Some(response_timeout) = self.response_timeout(table) else {
            (table.late, table.misleading) = Default::default();
            return None;
        };
        let misleading = self.misleading();
        misleading.iter().for_each(|peer| table.misleading.insert(*peer));
        let is_real =
            |peer: &LookupCandidate| peer.has_responded || peer.witness.is_none_or(|id| !misleading.contains(&id));
        let real = || self.candidates.iter().filter(|(_, peer)| is_real(peer));
        // The radius is the distance from the target within which the lookup has seen all peers. Count dead peers too
        // when computing it, since they also take up entries in the responses.
        let radius = real().nth(REPLICAS - 1).map_or(u64::MAX, |(distance, _)| *distance);
        let mut live = Vec::new();
        let mut late = Vec::new();
        let mut failed = Vec::new();
        for (_, peer) in real() {
            if live.len() >= REPLICAS {
                break;
            } else if peer.has_responded {
                live.push(peer.contact.clone());
            } else if peer.open > 0 {
                late.push(peer.contact.clone());
                if peer.asked.is_some_and(|asked| asked.elapsed() >= response_timeout) {
                    table.late.insert(peer.contact.id);
                }
            } else if peer.asked.is_some() {
                failed.push(peer.contact.clone());
            }
        }
        late.append(&mut failed);
        late.truncate(REPLICAS);
        let responded_count = self.candidates.values().take(REPLICAS).filter(|peer| peer.has_responded).count();
        let is_doubtful = 2 * responded_count < self.candidates.len().min(REPLICAS);
        Some(ClosestPeers { target: self.target, live, late, radius, is_doubtful })
    }

    /// Adds a candidate. A known peer is asked again at new addresses, so that a stale or false address can't hide it.
    fn add(&mut self, DhtContact { id, point, mut addresses }: DhtContact, witness: Option<PeerId>) {
        let contact = DhtContact { id, point, addresses: Vec::new() };
        let new = LookupCandidate { contact, witness, asked: None, open: 0, corrections: 0, has_responded: false };
        let peer = self.candidates.entry(point ^ self.target).or_insert(new);
        peer.witness = peer.witness.filter(|only| Some(*only) == witness);
        addresses.retain(|address| !peer.contact.addresses.contains(address));
        if !addresses.is_empty() && !peer.has_responded && peer.corrections < CORRECTIONS_MAX {
            peer.contact.addresses.splice(..0, addresses);
            peer.corrections += usize::from(witness.is_some());
            peer.asked = None;
        }
    }

    /// How long the lookup waits for a peer's response; `None` until any peer has responded. The timeout is longer
    /// while fewer peers have responded than are still awaited.
    fn response_timeout(&self, table: &RoutingTable) -> Option<Duration> {
        let median = *self.times.get(self.times.len() / 2)?;
        let open = self.candidates.values().filter(|peer| peer.open > 0 && !peer.has_responded);
        let is_minority = self.times.len() < open.filter(|peer| peer.is_awaited(table)).count();
        Some((3 * median).max(if is_minority { 3 * RESPONSE_TIMEOUT_MIN } else { RESPONSE_TIMEOUT_MIN }))
    }

    /// Returns the peers that were the only source of more than `UNHEARD_MAX` unresponsive candidates. Returns none if
    /// that applies to most of the peers that responded.
    fn misleading(&self) -> HashSet<PeerId> {
        let mut counts = HashMap::<PeerId, usize>::new();
        let unheard = self.candidates.values().filter(|peer| peer.asked.is_some() && !peer.has_responded);
        unheard.filter_map(|peer| peer.witness).for_each(|witness| *counts.entry(witness).or_default() += 1);
        counts.retain(|_, count| *count > UNHEARD_MAX);
        if 2 * counts.len() <= self.times.len() { counts.into_keys().collect() } else { HashSet::new() }
    }
}

impl LookupCandidate {
    fn is_awaited(&self, table: &RoutingTable) -> bool {
        !table.late.contains(self.contact.id) && self.witness.is_none_or(|id| !table.misleading.contains(id))
    }

    fn ask(&mut self, requests: &mut usize) -> LookupAction {
        *requests += 1;
        (self.asked, self.open) = (Some(Instant::now()), self.open + 1);
        LookupAction::Ask(self.contact.clone())
    }
}

pub(crate) const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The maximum number of concurrent requests to the closest peers. Only requests sent within the last
/// [`REQUEST_STAGGER`] count.
const CONCURRENCY_MAX: usize = 10;

const REQUEST_STAGGER: Duration = Duration::from_millis(300);

/// The maximum number of requests in one lookup. It exceeds the number of peers in the routing table.
const REQUESTS_MAX: usize = 640;

const TIME_MAX: Duration = Duration::from_secs(30);

const CORRECTIONS_MAX: usize = 4;

const UNHEARD_MAX: usize = 5;
