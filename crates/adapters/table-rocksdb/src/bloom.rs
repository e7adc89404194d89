//! A Bloom filter with all bits of a key in one word, so that a look-up misses the processor's caches once at most.

use core::hash::BuildHasher;
use core::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use foldhash::quality::RandomState;

/// A Bloom filter of keys. A reader sees an insertion once it has synchronised with the inserting thread.
pub(crate) struct BloomFilter {
    /// The filter's bits; at least one word.
    words: Box<[AtomicU64]>,
    /// The approximate number of keys: counts the insertions that set at least one new bit.
    keys: AtomicUsize,
    hasher: RandomState,
}

impl BloomFilter {
    pub(crate) fn new(bytes: usize) -> Self {
        let words = (0..=bytes.saturating_sub(1) / size_of::<u64>()).map(|_| AtomicU64::new(0)).collect();
        Self { words, keys: AtomicUsize::new(0), hasher: RandomState::default() }
    }

    /// Inserts a key. Must be called by one thread at a time. It avoids atomic read-modify-write operations, so that
    /// the cache misses of successive insertions overlap.
    pub(crate) fn insert(&self, key: &[u8]) {
        let (word, bits) = self.locate(key);
        let before = word.load(Ordering::Relaxed);
        if before & bits != bits {
            word.store(before | bits, Ordering::Relaxed);
            self.keys.store(self.keys.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        }
    }

    /// False only for a key that was never inserted.
    pub(crate) fn may_contain(&self, key: &[u8]) -> bool {
        let (word, bits) = self.locate(key);
        word.load(Ordering::Relaxed) & bits == bits
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&*self.words)
    }

    /// Whether the filter has reached its capacity of one key per byte. Below that, it rules out more than 95 % of
    /// absent keys.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes() <= self.keys.load(Ordering::Relaxed)
    }

    /// Whether at least a quarter of the filter's capacity (one key per byte) is unused.
    pub(crate) fn has_headroom(&self) -> bool {
        self.keys.load(Ordering::Relaxed) <= self.bytes() / 4 * 3
    }

    /// Returns the word and the bit mask for `key`. The upper half of the key's hash chooses the word, and the lower
    /// half the bits.
    fn locate(&self, key: &[u8]) -> (&AtomicU64, u64) {
        let hash = self.hasher.hash_one(key);
        let bits = (0..PROBES).fold(0, |bits, number| bits | 1 << (hash >> (6 * number) & 63));
        (&self.words[(hash >> 32) as usize % self.words.len()], bits)
    }
}

/// The number of bits set for each key.
const PROBES: u32 = 4;
