//! The regions of the key space that look-ups have explored, and their peers.
//!
//! Once the routing table has over 40 peers, new batches reuse the results of earlier lookups for up to 10 minutes.

use core::time::Duration;
use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::dht::lookup::ClosestPeers;
use crate::dht::space::{DhtContact, KeyspacePoint, REPLICAS, by_distance, point_of};

/// The explored parts of the key space, which is divided into cells. A cell has far fewer peers than a look-up finds.
pub(crate) struct KeyspaceMap {
    /// The first points of cells, sorted.
    unexplored: Vec<KeyspacePoint>,
    /// The keys of `peers`, sorted.
    points: Vec<KeyspacePoint>,
    peers: HashMap<KeyspacePoint, (DhtContact, PeerStatus)>,
    begun: Instant,
}

/// The status of a peer. It only ever changes to a later variant, which guarantees that a sweep terminates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PeerStatus {
    /// The peer was late or failed in a lookup.
    Unheard,
    /// The peer responded. Only such peers count as replicas.
    Live,
    /// The peer was late in accepting records, or failed to.
    Lagging,
}

/// A cell that needs a look-up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyspaceGap(KeyspacePoint);

impl Default for KeyspaceMap {
    fn default() -> Self {
        let unexplored = (0..=u64::MAX >> CELL_BITS).map(|cell| cell << CELL_BITS).collect();
        Self { unexplored, points: Vec::new(), peers: HashMap::new(), begun: Instant::now() }
    }
}

impl KeyspaceMap {
    /// Whether another sweep may start from this map. In a small DHT, every new server matters, and one lookup finds
    /// it.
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
        // Replaces the contact too, because the addresses of a peer that didn't respond may have been wrong.
        if self.peers.get(&contact.point).is_none_or(|(_, known)| *known <= status) {
            self.peers.insert(contact.point, (contact, status));
        }
    }

    /// The closest live peers of a key, and any other peers that are as close. Fails with an unexplored cell that may
    /// hide a closer peer.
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

    /// The known peers closest to a gap, at which its lookup can begin.
    pub(crate) fn hints(&self, gap: KeyspaceGap) -> Vec<DhtContact> {
        self.around(gap.0).take(REPLICAS).map(|(contact, _)| contact.clone()).collect()
    }

    fn around(&self, target: KeyspacePoint) -> impl Iterator<Item = &(DhtContact, PeerStatus)> {
        by_distance(&self.points, target).filter_map(|point| self.peers.get(&point))
    }
}

impl KeyspaceGap {
    /// Finds a key whose hash lies in the cell, by brute force, since peers hash the key of a request. The key has the
    /// form of a peer id, which some peers require.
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

/// The last counter value tried, and for each cell the first value that hashed into it, or zero. Finding a cell's key
/// takes thousands of attempts, so none is repeated.
static KEY_ATTEMPTS: Mutex<(u32, [u32; CELLS])> = Mutex::new((0, [0; CELLS]));

const REUSE_TIME_MAX: Duration = Duration::from_secs(600);

const CELLS: usize = 1 << (KeyspacePoint::BITS - CELL_BITS);

/// The bits in which the points of a cell differ. That makes 8,192 cells.
const CELL_BITS: u32 = 51;
