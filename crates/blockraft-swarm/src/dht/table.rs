//! The routing table: the peers at which lookups begin, and the peers that lookups don't wait for.

use core::time::Duration;
use std::collections::{HashMap, VecDeque};

use libp2p::PeerId;
use tokio::time::Instant;

use crate::address::PeerAddress;
use crate::dht::space::{DhtContact, KeyspacePoint, REPLICAS, point_of};

/// The Kademlia routing table. A peer is evicted only to make space for one that has responded, so an outage of this
/// node's link doesn't empty the table.
#[derive(Debug)]
pub(crate) struct RoutingTable {
    pub(crate) id: PeerId,
    point: KeyspacePoint,
    /// The bootstrap peers: those from the settings, and those saved by the previous run.
    seeds: VecDeque<PeerAddress>,
    /// The peers, grouped by the number of leading bits that they share with this node.
    buckets: [Vec<RoutingEntry>; BUCKETS],
    /// The peers that timed out in a lookup while others responded. Lookups don't wait for them.
    pub(crate) late: ExpiringPeerSet,
    /// Peers that returned many unresponsive peers which no other peer knows.
    pub(crate) misleading: ExpiringPeerSet,
}

#[derive(Debug)]
struct RoutingEntry {
    contact: DhtContact,
    has_failed: bool,
}

/// A set of peers whose entries expire after [`MARK_TIME`].
#[derive(Debug, Default)]
pub(crate) struct ExpiringPeerSet(HashMap<PeerId, Instant>);

impl RoutingTable {
    pub(crate) fn new(id: PeerId) -> Self {
        let (seeds, buckets, late, misleading) = Default::default();
        Self { id, point: point_of(&id.to_bytes()), seeds, buckets, late, misleading }
    }

    pub(crate) fn seed(&mut self, peers: &[PeerAddress]) {
        self.seeds.retain(|seed| !peers.contains(seed));
        self.seeds.extend(peers.iter().cloned());
        self.seeds.drain(..self.seeds.len().saturating_sub(SEEDS_MAX));
    }

    /// Iterates over the peers in the table, and then the bootstrap peers. A peer may appear several times, with
    /// different addresses.
    pub(crate) fn contacts(&self) -> impl Iterator<Item = DhtContact> {
        let seeds = self.seeds.iter().map(|seed| DhtContact::new(seed.peer, seed.address.iter().cloned().collect()));
        self.buckets.iter().flatten().map(|entry| entry.contact.clone()).chain(seeds)
    }

    /// The peers that responded to their last request.
    pub(crate) fn responsive(&self) -> impl Iterator<Item = &DhtContact> {
        self.buckets.iter().flatten().filter(|entry| !entry.has_failed).map(|entry| &entry.contact)
    }

    /// Returns the responsive peers, to be saved as bootstrap peers for the next start.
    pub(crate) fn remembered(&self) -> Vec<PeerAddress> {
        self.responsive()
            .map(|known| PeerAddress { peer: known.id, address: known.addresses.first().cloned() })
            .collect()
    }

    pub(crate) fn note_response(&mut self, contact: DhtContact) {
        let bucket = self.bucket(contact.point);
        bucket.retain(|entry| entry.contact.id != contact.id);
        let new = RoutingEntry { contact, has_failed: false };
        if bucket.len() < REPLICAS {
            bucket.push(new);
        } else if let Some(failed) = bucket.iter_mut().find(|entry| entry.has_failed) {
            *failed = new;
        }
    }

    pub(crate) fn note_failure(&mut self, contact: &DhtContact) {
        if let Some(entry) = self.bucket(contact.point).iter_mut().find(|entry| entry.contact.id == contact.id) {
            entry.has_failed = true;
        }
    }

    fn bucket(&mut self, point: KeyspacePoint) -> &mut Vec<RoutingEntry> {
        &mut self.buckets[((point ^ self.point).leading_zeros() as usize).min(BUCKETS - 1)]
    }
}

impl ExpiringPeerSet {
    pub(crate) fn contains(&self, peer: PeerId) -> bool {
        self.0.get(&peer).is_some_and(|since| since.elapsed() < MARK_TIME)
    }

    /// Adds a peer. An existing entry's expiry isn't extended, so that every peer is eventually retried.
    pub(crate) fn insert(&mut self, peer: PeerId) {
        if self.0.len() >= MARKS_MAX {
            self.0.clear();
        }
        if !self.contains(peer) {
            self.0.insert(peer, Instant::now());
        }
    }

    pub(crate) fn remove(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }
}

const BUCKETS: usize = 16;

const SEEDS_MAX: usize = 256;

const MARK_TIME: Duration = Duration::from_secs(600);

const MARKS_MAX: usize = 8_192;
