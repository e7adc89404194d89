//! Remembers which regions of the DHT keyspace have been explored by lookups, and the peers found there.
//!
//! Once the routing table has over 40 peers, new batches of announcements reuse the results of earlier lookups for up
//! to 10 minutes.

use core::time::Duration;
use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::dht::lookup::ClosestPeers;
use crate::dht::space::{DhtContact, KeyspacePoint, REPLICAS, by_distance, point_of};

/// The explored parts of the DHT keyspace, which is divided into equal ranges called cells. A cell contains far fewer
/// peers than one lookup returns.
pub(crate) struct KeyspaceMap {
    /// The start of each cell that no lookup has covered yet, sorted.
    unexplored: Vec<KeyspacePoint>,
    /// The key space points of all entries in `peers`, sorted.
    points: Vec<KeyspacePoint>,
    peers: HashMap<KeyspacePoint, (DhtContact, PeerStatus)>,
    begun: Instant,
}

/// The status of a peer. It only ever changes to a later variant, which guarantees that a sweep terminates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerStatus {
    /// During a lookup, the peer didn't respond in time, or the request to it failed.
    Unheard,
    /// The peer responded. Only such peers count as replicas.
    Live,
    /// The peer didn't accept this node's provider records in time, or failed to accept them.
    Lagging,
}

/// The start of an unexplored keyspace cell, which needs a lookup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyspaceGap(KeyspacePoint);

impl Default for KeyspaceMap {
    fn default() -> Self {
        let unexplored = (0..=u64::MAX >> CELL_BITS).map(|cell| cell << CELL_BITS).collect();
        Self { unexplored, points: Vec::new(), peers: HashMap::new(), begun: Instant::now() }
    }
}

impl KeyspaceMap {
    /// Whether another sweep of announcements may reuse this map instead of repeating its lookups. It may not if the
    /// map is old, or if the DHT is small: there, every new server matters, and a single lookup finds them all.
    pub(crate) fn is_reusable(&self, table_peers: usize) -> bool {
        self.begun.elapsed() < REUSE_TIME_MAX && table_peers > 2 * REPLICAS
    }

    pub(crate) fn take(&mut self, ClosestPeers { target, live, late, radius, .. }: ClosestPeers) {
        let cell_width = (1 << CELL_BITS) - 1;
        self.unexplored.retain(|cell| radius.max(cell_width) < ((cell ^ target) | cell_width));
        live.into_iter().for_each(|contact| self.note(contact, PeerStatus::Live));
        late.into_iter().for_each(|contact| self.note(contact, PeerStatus::Unheard));
    }

    pub(crate) fn note(&mut self, contact: DhtContact, status: PeerStatus) {
        if let Err(index) = self.points.binary_search(&contact.point) {
            self.points.insert(index, contact.point);
        }
        // Store the peer, unless that would move its status back to an earlier `PeerStatus` variant. Replace its
        // addresses along with the status, because if the peer didn't respond before, they may have been wrong.
        if self.peers.get(&contact.point).is_none_or(|(_, known)| *known <= status) {
            self.peers.insert(contact.point, (contact, status));
        }
    }

    /// Returns the peers that should store `key`: the closest live peers, and any other known peers within the same
    /// distance. Fails with an unexplored cell if that cell may contain a closer peer.
    pub(crate) fn holders(&self, key: KeyspacePoint) -> Result<Vec<&(DhtContact, PeerStatus)>, KeyspaceGap> {
        let mut holders = Vec::new();
        let mut live = 0;
        let mut radius = u64::MAX;
        for holder @ (contact, status) in self.around(key) {
            holders.push(holder);
            live += usize::from(*status == PeerStatus::Live);
            if live == REPLICAS {
                radius = contact.point ^ key;
                break;
            }
        }
        match by_distance(&self.unexplored, key).next() {
            Some(cell) if (cell ^ key) >> CELL_BITS <= radius >> CELL_BITS => Err(KeyspaceGap(cell)),
            _ => Ok(holders),
        }
    }

    /// Returns the known peers closest to an unexplored cell, as starting points for its lookup.
    pub(crate) fn hints(&self, gap: KeyspaceGap) -> Vec<DhtContact> {
        self.around(gap.0).take(REPLICAS).map(|(contact, _)| contact.clone()).collect()
    }

    fn around(&self, target: KeyspacePoint) -> impl Iterator<Item = &(DhtContact, PeerStatus)> {
        by_distance(&self.points, target).filter_map(|point| self.peers.get(&point))
    }
}

impl KeyspaceGap {
    /// Finds a key that hashes into this cell. This takes brute force, since a request contains a key and peers hash it
    /// themselves. The key has the form of a peer id, which some peers require.
    pub(crate) fn key(self) -> Vec<u8> {
        let mut key = [&[0x12, 32][..], &[0; 32]].concat();
        let (last, by_cell) = &mut *KEY_ATTEMPTS.lock();
        let cell_of = |point: KeyspacePoint| (point >> CELL_BITS) as usize;
        while by_cell[cell_of(self.0)] == 0 {
            *last += 1;
            key[2..6].copy_from_slice(&last.to_le_bytes());
            let first = &mut by_cell[cell_of(point_of(&key))];
            if *first == 0 {
                *first = *last;
            }
        }
        key[2..6].copy_from_slice(&by_cell[cell_of(self.0)].to_le_bytes());
        key
    }
}

/// A cache for `KeyspaceGap::key`: the last counter value tried, and for each cell the first value that hashed into it,
/// or zero. Finding a key for a cell takes thousands of hashes, so no value is tried twice.
static KEY_ATTEMPTS: Mutex<(u32, [u32; CELLS])> = Mutex::new((0, [0; CELLS]));

const REUSE_TIME_MAX: Duration = Duration::from_secs(600);

const CELLS: usize = 1 << (KeyspacePoint::BITS - CELL_BITS);

/// The number of low bits that vary within one keyspace cell. The remaining 13 bits give 8,192 cells.
const CELL_BITS: u32 = 51;
