//! The keys of one round of announcements, in the order of their use to readers.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};

use blockraft_catalog::{PinId, Vertex};

#[derive(Debug)]
pub(crate) struct Backlog {
    /// By [`Rank`].
    queues: [VecDeque<Key>; 4],
    /// Hashes of the blocks below roots that this round has taken.
    taken: HashSet<u64>,
    hasher: RandomState,
    /// How many taken blocks have [`Rank::Other`].
    others: usize,
    budget: usize,
    pub(crate) left_out: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) vertex: Vertex,
    pub(crate) rank: Rank,
    /// False for the root of a direct pin.
    pub(crate) has_graph: bool,
    /// The pin that led here, if its root has [`Rank::NewRoot`].
    pub(crate) new_pin: Option<PinId>,
    /// True for a root of which only the graph is left after a restart.
    pub(crate) is_announced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    /// The root of a pin that is younger than the round.
    NewRoot,
    OldRoot,
    /// A file or a folder.
    Entry,
    Other,
}

impl Backlog {
    /// `budget` limits the blocks below roots. Other blocks leave half to the files and folders of later pins.
    pub(crate) fn new(budget: usize) -> Self {
        let (queues, taken, hasher) = Default::default();
        Self { queues, taken, hasher, others: 0, budget, left_out: 0 }
    }

    pub(crate) fn push(&mut self, key: Key) {
        if matches!(key.rank, Rank::Entry | Rank::Other) {
            let hash = self.hasher.hash_one(key.vertex);
            if self.taken.contains(&hash) {
                return;
            }
            if !self.has_room(key.rank) {
                self.left_out += 1;
                return;
            }
            self.taken.insert(hash);
            self.others += usize::from(key.rank == Rank::Other);
        }
        self.queue(key.rank).push_back(key);
    }

    pub(crate) fn has_room(&self, rank: Rank) -> bool {
        self.taken.len() < self.budget && (rank != Rank::Other || self.others < self.budget / 2)
    }

    /// The first key of the ranks that are wanted.
    pub(crate) fn pop(&mut self, is_wanted: impl Fn(Rank) -> bool) -> Option<Key> {
        self.queues.iter_mut().find(|queue| queue.front().is_some_and(|key| is_wanted(key.rank)))?.pop_front()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.queues.iter().flatten()
    }

    /// Takes back a key whose announcement has failed.
    pub(crate) fn put_back(&mut self, key: Key) {
        self.queue(key.rank).push_front(key);
    }

    pub(crate) fn queue(&mut self, rank: Rank) -> &mut VecDeque<Key> {
        let [new_roots, old_roots, entries, others] = &mut self.queues;
        match rank {
            Rank::NewRoot => new_roots,
            Rank::OldRoot => old_roots,
            Rank::Entry => entries,
            Rank::Other => others,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}
