//! The order in which unused blocks are reclaimed.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;

/// A block's position in the [`ReclaimSchedule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReclaimDeadline {
    /// The tick from which the block may be reclaimed.
    pub(super) tick: u64,
    pub(super) is_surplus: bool,
}

/// The unused blocks, ordered by the tick at which they may be reclaimed.
///
/// Surplus blocks, which don't count against the staging limits, have a queue of their own. There can be very many, and
/// deleting them frees no staging space, so they must not delay the deletion of other blocks.
#[derive(Debug, Default)]
pub(super) struct ReclaimSchedule {
    regular: BTreeSet<(u64, Multihash)>,
    surplus: BTreeSet<(u64, Multihash)>,
}

impl ReclaimSchedule {
    pub(super) fn insert(&mut self, due: ReclaimDeadline, name: Multihash) {
        self.queue(due).insert((due.tick, name));
    }

    pub(super) fn remove(&mut self, due: ReclaimDeadline, name: Multihash) {
        self.queue(due).remove(&(due.tick, name));
    }

    /// Takes the next block that may be reclaimed at `now`.
    pub(super) fn pop(&mut self, now: u64) -> Option<Multihash> {
        let mut queues = [&mut self.regular, &mut self.surplus].into_iter();
        let queue = queues.find(|queue| queue.first().is_some_and(|(tick, _)| *tick <= now))?;
        queue.pop_first().map(|(_, name)| name)
    }

    /// Returns the blocks whose eviction would free staging space, earliest deadline first.
    pub(super) fn evictable(&self) -> impl Iterator<Item = &Multihash> {
        self.regular.iter().map(|(_, name)| name)
    }

    const fn queue(&mut self, due: ReclaimDeadline) -> &mut BTreeSet<(u64, Multihash)> {
        if due.is_surplus { &mut self.surplus } else { &mut self.regular }
    }
}
