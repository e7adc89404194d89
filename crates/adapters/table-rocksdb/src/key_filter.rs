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
    /// The smallest and the largest size.
    bytes: RangeInclusive<usize>,
    /// Has every key of the table.
    complete: RwLock<Option<Arc<BloomFilter>>>,
    /// Locked for every write to the table.
    stage: Mutex<KeyFilterState>,
}

enum KeyFilterState {
    /// A scan begins once this many more keys have been written.
    Waiting(usize),
    /// The filter has the keys before `next`, and all keys written since the scan began.
    Scanning { bloom: Arc<BloomFilter>, next: Vec<u8> },
    /// The complete filter has spare capacity.
    Complete,
}

/// How a part of a scan ended.
pub(crate) enum ScanOutcome {
    /// The scan stopped before this key.
    Until(Vec<u8>),
    All,
    /// The scan hit damage, or a long run of removed keys.
    Failed,
}

// After a panic, the filter has too many keys at worst.
impl UnwindSafe for KeyFilter {}
impl RefUnwindSafe for KeyFilter {}

impl KeyFilter {
    /// A filter that grows within `bytes`, for up to a key per byte.
    pub(crate) fn new(bytes: RangeInclusive<usize>) -> Self {
        let stage = Mutex::new(KeyFilterState::Waiting(bytes.start() / BYTES_PER_FIRST_KEY));
        Self { bytes, complete: RwLock::default(), stage }
    }

    /// Whether the table certainly lacks the key.
    pub(crate) fn excludes(&self, key: &[u8]) -> bool {
        self.complete.read().as_ref().is_some_and(|bloom| !bloom.may_contain(key))
    }

    /// Takes a snapshot of the table, and returns a filter with all of its keys, if there is one.
    pub(crate) fn with_snapshot<S>(&self, snapshot: impl FnOnce() -> S) -> (S, Option<Arc<BloomFilter>>) {
        // An earlier filter could lack keys written since, and a later one keys removed since.
        let complete = self.complete.read();
        (snapshot(), complete.clone())
    }

    /// Runs `write`, which sets `keys`. It may then call `scan` to insert a given number of existing keys, starting at
    /// a given key. `estimate` returns the approximate number of keys in the table.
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
                // Without a filter, the reads report any damage themselves.
                ScanOutcome::Failed => *stage = wait(bloom.bytes()),
                // A filter without headroom would soon have to be built again.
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

/// The first scan begins when the written keys are worth the filter's memory.
const BYTES_PER_FIRST_KEY: usize = 1_024;

/// Keys that are scanned for each written key.
const SCANNED_PER_KEY: usize = 4;

/// After a scan has found too many keys, the next scan waits until this many keys per byte of the filter have been
/// written.
const RETRY_KEYS_PER_BYTE: usize = 8;

#[cfg(test)]
mod tests;
