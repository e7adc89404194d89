//! The recent reads of a member's clients, which decide the order of evictions.
//!
//! Blocks that were read at most once are evicted first, so that one scan of an archive doesn't displace a popular
//! site. Blocks that were read more often follow, and blocks in which a pin found links come last. Within a class, the
//! least recently used block is first. Backups don't count as reads. The reads of about a million blocks are kept, in
//! memory only.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

/// The last read of each block, in two generations of bounded size. Blocks are keyed by the first eight bytes of their
/// digest, so blocks that collide share a record.
#[derive(Debug, Default)]
pub(crate) struct AccessTimes {
    young: BTreeMap<u64, AccessRecord>,
    old: BTreeMap<u64, AccessRecord>,
    reads: u32,
    evictions: u16,
}

#[derive(Clone, Copy, Debug)]
struct AccessRecord {
    applied: LogIndex,
    number: u32,
    evictions: u16,
    is_repeated: bool,
}

/// The eviction priority of a local copy. Copies with a lower rank are evicted first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EvictionRank {
    pub(crate) has_links: bool,
    is_popular: bool,
    /// When the block was last used: the log index at its last put or read, and that read's sequence number as a
    /// tie-breaker.
    used: (LogIndex, u32),
}

impl AccessTimes {
    pub(crate) fn note_read(&mut self, name: &Multihash, applied: LogIndex) {
        self.reads = self.reads.wrapping_add(1);
        let read =
            AccessRecord { applied, number: self.reads, evictions: self.evictions, is_repeated: self.is_recent(name) };
        if self.young.len() >= GENERATION_MAX {
            self.old = core::mem::take(&mut self.young);
        }
        self.young.insert(fingerprint(name), read);
    }

    pub(crate) const fn note_eviction(&mut self) {
        self.evictions = self.evictions.wrapping_add(1);
    }

    pub(crate) fn is_recent(&self, name: &Multihash) -> bool {
        self.recent(name).is_some()
    }

    /// Returns the eviction rank of a block, assuming that it has no links. `needed` is the index of the latest log
    /// entry that put the block.
    pub(crate) fn rank(&self, name: &Multihash, needed: LogIndex) -> EvictionRank {
        let read = self.recent(name);
        let put = (needed, 0);
        let used = read.map_or(put, |read| put.max((read.applied, read.number)));
        EvictionRank { has_links: false, is_popular: read.is_some_and(|read| read.is_repeated), used }
    }

    fn recent(&self, name: &Multihash) -> Option<&AccessRecord> {
        let key = fingerprint(name);
        let read = self.young.get(&key).or_else(|| self.old.get(&key));
        read.filter(|read| self.evictions.wrapping_sub(read.evictions) < EVICTIONS_MAX)
    }
}

fn fingerprint(name: &Multihash) -> u64 {
    name.digest().first_chunk().copied().map_or(0, u64::from_le_bytes)
}

const GENERATION_MAX: usize = 1 << 19;

/// The number of eviction passes for which a read is remembered. Each pass frees about an eighth of the local capacity.
const EVICTIONS_MAX: u16 = 64;

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::{AccessTimes, EVICTIONS_MAX, EvictionRank, LogIndex, Multihash};

    #[test]
    fn ranks_rise_with_the_last_use_repeated_reads_and_links_until_the_reads_fade() {
        let [old, once, later, new, twice] = [0, 1, 2, 3, 4].map(|byte| Multihash::of(HashCode::Blake3, &[byte]));
        let mut access_times = AccessTimes::default();
        [twice, twice, once, later].iter().for_each(|name| access_times.note_read(name, LogIndex(5)));
        let ranks = [(old, 4), (once, 3), (later, 2), (new, 6), (twice, 1)];
        let ranks = ranks.map(|(name, put)| access_times.rank(&name, LogIndex(put)));
        assert!(ranks.is_sorted_by(|a, b| a < b) && ranks[4] < EvictionRank { has_links: true, ..ranks[0] });
        (0..EVICTIONS_MAX).for_each(|_| access_times.note_eviction());
        assert!(access_times.rank(&twice, LogIndex(1)) < ranks[0]);
    }
}
