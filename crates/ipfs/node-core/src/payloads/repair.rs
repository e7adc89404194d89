//! The repairs in progress, with their deadlines. A repair replaces a damaged or missing local copy of a block that is
//! in the catalog.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;

#[derive(Debug, Default)]
pub(crate) struct PendingBlockRepairs {
    deadlines: BTreeMap<Multihash, u64>,
}

impl PendingBlockRepairs {
    pub(crate) fn open(&mut self, name: Multihash, deadline: u64) {
        self.deadlines.entry(name).or_insert(deadline);
    }

    /// Ends the repair of a block. Returns whether a repair of that block was in progress.
    pub(crate) fn close(&mut self, name: Multihash) -> bool {
        self.deadlines.remove(&name).is_some()
    }

    pub(crate) fn is_open(&self, name: Multihash) -> bool {
        self.deadlines.contains_key(&name)
    }

    pub(crate) fn overdue(&self, now: u64) -> Vec<Multihash> {
        self.deadlines.iter().filter(|(_, deadline)| now >= **deadline).map(|(name, _)| *name).collect()
    }

    pub(crate) fn names(&self) -> Vec<Multihash> {
        self.deadlines.keys().copied().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.deadlines.len()
    }
}
