//! The keys of the replicated blocks, and which of these blocks need a repair on this member.
//!
//! The index is in memory, at 40 bytes for a usual CID plus the tree's overhead. A store has no transactions, so its own listing
//! can't serve as the state.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::key::Key;

#[derive(Default)]
pub(crate) struct Index {
    /// The replicated state. A store has no transactions, so its own listing can't serve as the state.
    pub(crate) replicated: BTreeSet<Key>,
    /// Missing or damaged blocks for which no peer was asked yet.
    untried: BTreeSet<Key>,
    /// The other missing or damaged blocks.
    tried: BTreeSet<Key>,
    /// The reads that wait for a repair; `None` while no repairer runs.
    pub(crate) waiters: Option<Vec<(Key, Waiter)>>,
    /// Whether a snapshot may block its thread until a repair ends.
    pub(crate) has_threads: bool,
    /// Whether the store may lack blocks that nobody has looked for since the start.
    pub(crate) is_unchecked: bool,
}

/// The sender of a channel. Dropping it tells a read that the repair has ended.
pub(crate) type Waiter = Box<dyn Send>;

impl Index {
    pub(crate) fn after(&self, key: Option<&Key>) -> impl Iterator<Item = &Key> {
        self.replicated.range((key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    pub(crate) fn is_missing(&self, key: &Key) -> bool {
        self.untried.contains(key) || self.tried.contains(key)
    }

    pub(crate) fn missing_count(&self) -> usize {
        self.untried.len() + self.tried.len()
    }

    /// Returns false for a block that has been deleted meanwhile.
    pub(crate) fn mark_missing(&mut self, key: &Key) -> bool {
        let is_replicated = self.replicated.contains(key);
        if is_replicated && !self.tried.contains(key) {
            self.untried.insert(key.clone());
        }
        is_replicated
    }

    pub(crate) fn clear_missing(&mut self, key: &Key) {
        self.untried.remove(key);
        self.tried.remove(key);
    }

    pub(crate) fn remove(&mut self, key: &Key) {
        self.replicated.remove(key);
        self.clear_missing(key);
    }

    /// Takes up to `limit` keys to repair, first those for which reads wait.
    pub(crate) fn next_repairs(&mut self, limit: usize) -> (Vec<Key>, Vec<Waiter>) {
        let waiting = self.waiters.iter_mut().flat_map(|waiters| waiters.drain(..limit.min(waiters.len())));
        let (mut keys, waiters): (BTreeSet<Key>, Vec<Waiter>) = waiting.unzip();
        keys.extend(self.untried.iter().take(limit - keys.len()).cloned());
        self.tried.extend(keys.iter().filter_map(|key| self.untried.take(key)));
        (keys.into_iter().collect(), waiters)
    }

    /// Queues the blocks again that no peer had, and returns one of them.
    pub(crate) fn retry_repairs(&mut self) -> Option<Key> {
        let example = self.tried.first().cloned();
        self.untried.append(&mut self.tried);
        example
    }
}
