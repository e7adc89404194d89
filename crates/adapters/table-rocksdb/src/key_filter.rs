//! A filter of all keys of a table, which serves most lookups of absent keys without RocksDB.
//!
//! Every new block causes such a lookup, and RocksDB would check one filter for each memtable and level.
//!
//! The filter exists only in memory, and only for a table with many writes. Each write adds its own keys, and scans
//! some of the table's earlier keys. Reads use the filter once that scan has reached the end. Removed keys stay in the
//! filter, so a full filter gets a successor with capacity for twice the table's keys, and serves until the next scan
//! has ended. A table with too many keys for the largest filter has none.

use core::ops::RangeInclusive;
use core::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};

use crate::bloom::BloomFilter;

pub(crate) struct KeyFilter {
    /// The minimum and maximum size of the Bloom filter.
    bytes: RangeInclusive<usize>,
    /// The Bloom filter that reads use, which contains every key of the table. `None` while there is no such filter.
    complete: RwLock<Option<Arc<BloomFilter>>>,
    /// The progress of building a filter. Locked for every write to the table.
    stage: Mutex<KeyFilterState>,
}

enum KeyFilterState {
    /// No scan is running. The scan that builds a new filter starts after this many more keys have been written to the
    /// table.
    Waiting(usize),
    /// A new filter is being built. It contains the keys before `next`, and all keys written since the scan began.
    Scanning { bloom: Arc<BloomFilter>, next: Vec<u8> },
    /// The filter contains every key and has spare capacity, so no scan is needed.
    Complete,
}

/// The result of one step of the scan that adds a table's existing keys to a filter.
pub(crate) enum ScanOutcome {
    /// The scan isn't finished; this is the next key to read.
    Until(Vec<u8>),
    All,
    /// The scan hit damage, or a long run of removed keys.
    Failed,
}

// Unwind safe: at worst, a panic leaves extra keys in the filter, which only cause false positives.
impl UnwindSafe for KeyFilter {}
impl RefUnwindSafe for KeyFilter {}

impl KeyFilter {
    /// Creates a key filter whose size grows within the range `bytes`. It holds up to one key per byte.
    pub(crate) fn new(bytes: RangeInclusive<usize>) -> Self {
        let stage = Mutex::new(KeyFilterState::Waiting(bytes.start() / BYTES_PER_FIRST_KEY));
        Self { bytes, complete: RwLock::default(), stage }
    }

    /// Whether the table certainly lacks the key.
    pub(crate) fn excludes(&self, key: &[u8]) -> bool {
        self.complete.read().as_ref().is_some_and(|bloom| !bloom.may_contain(key))
    }

    /// Calls `snapshot`, and returns its result with a Bloom filter that contains all keys of that snapshot, if one is
    /// available.
    pub(crate) fn with_snapshot<S>(&self, snapshot: impl FnOnce() -> S) -> (S, Option<Arc<BloomFilter>>) {
        // Hold the filter's lock while taking the snapshot, so that the two match. An older filter could lack keys
        // written before the snapshot, and a newer one could lack keys removed after it.
        let complete = self.complete.read();
        (snapshot(), complete.clone())
    }

    /// Adds `keys` to the filter and runs `write`, which writes them to the table. May then call `scan` to insert a
    /// given number of existing keys, starting at a given key. `estimate` returns the approximate number of keys in the
    /// table.
    pub(crate) fn write<'a, T>(
        &self,
        keys: impl Iterator<Item = &'a [u8]>,
        write: impl FnOnce() -> T,
        scan: impl FnOnce(&[u8], usize, &BloomFilter) -> ScanOutcome,
        estimate: impl FnOnce() -> usize,
    ) -> T {
        let mut stage = self.stage.lock();
        let complete = self.complete.read().clone();
        let successor = if let KeyFilterState::Scanning { bloom, .. } = &*stage { Some(bloom) } else { None };
        let count = keys.inspect(|key| complete.iter().chain(successor).for_each(|bloom| bloom.insert(key))).count();
        let written = write();
        match &mut *stage {
            KeyFilterState::Waiting(left) if count < *left => *left -= count,
            KeyFilterState::Complete if complete.is_some_and(|bloom| !bloom.is_full()) => {}
            KeyFilterState::Waiting(_) | KeyFilterState::Complete => *stage = self.scan_for(estimate()),
            KeyFilterState::Scanning { .. } => {}
        }
        if let KeyFilterState::Scanning { bloom, next } = &mut *stage
            && count > 0
        {
            let wait = |keys| {
                *self.complete.write() = None;
                KeyFilterState::Waiting(keys)
            };
            match scan(next, count.saturating_mul(SCANNED_PER_KEY), bloom) {
                ScanOutcome::Until(key) if bloom.has_headroom() => *next = key,
                ScanOutcome::All if bloom.has_headroom() => {
                    *self.complete.write() = Some(Arc::clone(bloom));
                    *stage = KeyFilterState::Complete;
                }
                // Scanning the table's keys failed, so drop the filter and build it again later. Until then reads go to
                // RocksDB, and report any damage themselves.
                ScanOutcome::Failed => *stage = wait(bloom.bytes()),
                // The new filter is nearly full and would soon have to be rebuilt, so restart the scan with a larger
                // one.
                _ if bloom.bytes() < *self.bytes.end() => *stage = self.scan_for(bloom.bytes()),
                _ => *stage = wait(bloom.bytes().saturating_mul(RETRY_KEYS_PER_BYTE)),
            }
        }
        written
    }

    /// Begins a scan into a new filter with capacity for twice `keys`.
    fn scan_for(&self, keys: usize) -> KeyFilterState {
        let bytes = keys.saturating_mul(2).max(*self.bytes.start()).min(*self.bytes.end());
        KeyFilterState::Scanning { bloom: Arc::new(BloomFilter::new(bytes)), next: Vec::new() }
    }
}

/// Determines when a table gets its first key filter: once the number of keys written reaches the minimum filter size
/// in bytes, divided by this value. With fewer writes, a filter isn't worth its memory.
const BYTES_PER_FIRST_KEY: usize = 1_024;

/// How many existing keys are added to a new filter for each key that is written.
const SCANNED_PER_KEY: usize = 4;

/// If a scan finds too many keys even for the largest filter, it is retried only after this many keys per byte of that
/// filter have been written to the table.
const RETRY_KEYS_PER_BYTE: usize = 8;

#[cfg(test)]
mod tests;
