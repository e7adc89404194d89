//! Decoded blocks of directories that the gateway has recently traversed.
//!
//! An entry is derived from verified bytes, so it can never become wrong. It says nothing about the block's presence,
//! nor about who may read it: `GatewayBlockAccess` checks that on every use.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::{fmt, mem};

use blockraft_files::internal::{DirectoryIndex, DirectoryNode, MemoryBudget, MemoryReservation};
use parking_lot::Mutex;

/// A cache of decoded directory blocks. It evicts the oldest entries, but gives recently used ones a second chance.
#[derive(Default)]
pub(crate) struct DirectoryCache(Mutex<CacheEntries>);

#[derive(Default)]
struct CacheEntries {
    by_node: HashMap<DirectoryNode, CacheEntry>,
    /// The keys of `by_node`, the next candidate for eviction first.
    queue: VecDeque<DirectoryNode>,
    bytes: usize,
}

struct CacheEntry {
    index: Arc<DirectoryIndex>,
    was_used: bool,
    reservation: MemoryReservation,
}

impl DirectoryCache {
    pub(crate) fn get(&self, node: &DirectoryNode) -> Option<Arc<DirectoryIndex>> {
        let mut entries = self.0.lock();
        let entry = entries.by_node.get_mut(node)?;
        entry.was_used = true;
        Some(Arc::clone(&entry.index))
    }

    /// Keeps an index, if the budget has space for it.
    pub(crate) fn insert(&self, node: &DirectoryNode, index: &Arc<DirectoryIndex>, budget: &MemoryBudget) {
        let bytes = index.memory_bytes() + ENTRY_BYTES;
        let bytes_max = BYTES_MAX.min(budget.total() / BUDGET_DIVISOR);
        let mut entries = self.0.lock();
        if bytes > bytes_max || entries.by_node.contains_key(node) {
            return;
        }
        let Some(reservation) = budget.try_reserve(bytes) else { return };
        entries.shrink_to(bytes_max - bytes);
        entries.bytes += bytes;
        entries.queue.push_back(node.clone());
        entries.by_node.insert(node.clone(), CacheEntry { index: Arc::clone(index), was_used: false, reservation });
    }
}

impl CacheEntries {
    fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max
            && let Some(oldest) = self.queue.pop_front()
        {
            if self.by_node.get_mut(&oldest).is_some_and(|entry| mem::take(&mut entry.was_used)) {
                self.queue.push_back(oldest);
            } else if let Some(entry) = self.by_node.remove(&oldest) {
                self.bytes -= entry.reservation.bytes();
            }
        }
    }
}

impl fmt::Debug for DirectoryCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectoryCache").finish_non_exhaustive()
    }
}

/// The cache takes at most this fraction of the node's memory budget, and at most [`BYTES_MAX`].
const BUDGET_DIVISOR: usize = 32;
const BYTES_MAX: usize = 64 << 20;

/// The overhead of an entry: its keys, and its share of the tables, which may be half empty.
const ENTRY_BYTES: usize = 2 * (2 * size_of::<DirectoryNode>() + size_of::<CacheEntry>());
