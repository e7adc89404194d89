//! The queue of keys that the current round of DHT announcements has yet to publish, with those most useful to readers
//! first.

use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};

use blockraft_catalog::{DagNodeId, PinId};

#[derive(Debug)]
pub(crate) struct AnnounceBacklog {
    /// One queue per [`AnnouncePriority`].
    queues: [VecDeque<AnnounceBacklogKey>; 4],
    /// Hashes of the non-root blocks that the current announcement round has already queued.
    taken: HashSet<u64>,
    hasher: RandomState,
    /// How many of the blocks in `taken` have [`AnnouncePriority::Other`].
    others: usize,
    budget: usize,
    pub(crate) left_out: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AnnounceBacklogKey {
    pub(crate) dag_node: DagNodeId,
    pub(crate) rank: AnnouncePriority,
    /// Whether to also announce the blocks that this block links to. False for the root of a direct pin.
    pub(crate) has_dag: bool,
    /// The pin through which the key was reached, if its root has [`AnnouncePriority::NewRoot`].
    pub(crate) new_pin: Option<PinId>,
    /// True for a root that was announced before a restart, so that only its DAG is left to announce.
    pub(crate) is_announced: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnnouncePriority {
    /// The root of a pin that was created after the announcement round began.
    NewRoot,
    OldRoot,
    /// The root block of a file or directory inside a pinned DAG.
    Entry,
    Other,
}

impl AnnounceBacklog {
    /// Creates an empty backlog. `budget` limits the number of non-root blocks. Blocks that are neither files nor
    /// directories may use only half of it, which leaves the rest for the files and directories of later pins.
    pub(crate) fn new(budget: usize) -> Self {
        let (queues, taken, hasher) = Default::default();
        Self { queues, taken, hasher, others: 0, budget, left_out: 0 }
    }

    pub(crate) fn push(&mut self, key: AnnounceBacklogKey) {
        if matches!(key.rank, AnnouncePriority::Entry | AnnouncePriority::Other) {
            let hash = self.hasher.hash_one(key.dag_node);
            if self.taken.contains(&hash) {
                return;
            }
            if !self.has_capacity(key.rank) {
                self.left_out += 1;
                return;
            }
            self.taken.insert(hash);
            self.others += usize::from(key.rank == AnnouncePriority::Other);
        }
        self.queue(key.rank).push_back(key);
    }

    pub(crate) fn has_capacity(&self, rank: AnnouncePriority) -> bool {
        self.taken.len() < self.budget && (rank != AnnouncePriority::Other || self.others < self.budget / 2)
    }

    /// Removes and returns the first key whose priority `is_wanted` accepts.
    pub(crate) fn pop(&mut self, is_wanted: impl Fn(AnnouncePriority) -> bool) -> Option<AnnounceBacklogKey> {
        self.queues.iter_mut().find(|queue| queue.front().is_some_and(|key| is_wanted(key.rank)))?.pop_front()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &AnnounceBacklogKey> {
        self.queues.iter().flatten()
    }

    /// Returns a key whose announcement failed to the front of its queue.
    pub(crate) fn put_back(&mut self, key: AnnounceBacklogKey) {
        self.queue(key.rank).push_front(key);
    }

    pub(crate) fn queue(&mut self, rank: AnnouncePriority) -> &mut VecDeque<AnnounceBacklogKey> {
        let [new_roots, old_roots, entries, others] = &mut self.queues;
        match rank {
            AnnouncePriority::NewRoot => new_roots,
            AnnouncePriority::OldRoot => old_roots,
            AnnouncePriority::Entry => entries,
            AnnouncePriority::Other => others,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}
