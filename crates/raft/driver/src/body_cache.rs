//! A cache of the newest entries with their bodies.
//!
//! The cache holds all entries that aren't durable yet: until a batch is durable, the bodies exist only here. A bounded
//! window of durable entries spares ordinary replication and applying from reading the disk.

use std::collections::VecDeque;
use std::collections::vec_deque::Iter;

use blockraft_types::{Entry, LogIndex};

/// A contiguous tail of the log. Invariant: ends at the last entry whose body the replica was given, and begins no
/// later than the first entry that isn't durable.
#[derive(Debug)]
pub(crate) struct BodyCache {
    entries: VecDeque<Entry>,
    bytes: u64,
    recent_bytes_max: u64,
    recent_entries_max: usize,
}

impl BodyCache {
    pub(crate) const fn new(recent_bytes_max: u64, recent_entries_max: usize) -> Self {
        Self { entries: VecDeque::new(), bytes: 0, recent_bytes_max, recent_entries_max }
    }

    pub(crate) fn get(&self, index: LogIndex) -> Option<&Entry> {
        let first = self.entries.front()?.head.position.index;
        let offset = index.0.checked_sub(first.0)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// Returns the longest prefix of the entries `first..=last` whose bodies total at most `bytes_max`, but at least
    /// one entry; `None` if `first` isn't cached.
    pub(crate) fn run(&self, first: LogIndex, last: LogIndex, bytes_max: u64) -> Option<Iter<'_, Entry>> {
        let front = self.entries.front()?.head.position.index;
        let offset = usize::try_from(first.0.checked_sub(front.0)?).ok()?;
        let wanted = usize::try_from(last.next().since(first)).ok()?;
        let end = offset.saturating_add(wanted).min(self.entries.len());
        if end <= offset {
            return None;
        }
        let mut bytes = 0_u64;
        let fitting = self.entries.range(offset..end).take_while(|entry| {
            bytes = bytes.saturating_add(entry.body.len() as u64);
            bytes <= bytes_max
        });
        let count = fitting.count().max(1);
        Some(self.entries.range(offset..offset + count))
    }

    /// Adds the next entry of the log. Removes and returns any cached entries at the same or a higher index.
    pub(crate) fn push(&mut self, entry: Entry) -> Vec<Entry> {
        let index = entry.head.position.index;
        let dropped = self.truncate(index);
        if self.entries.back().is_some_and(|last| last.head.position.index.next() != index) {
            // The new entry doesn't directly follow the cached ones, so clear the cache to keep it contiguous. The
            // cached entries are all durable, and can be read from the log.
            self.clear();
        }
        self.bytes += entry.body.len() as u64;
        self.entries.push_back(entry);
        dropped
    }

    /// Evicts old durable entries that exceed the cache's limits.
    pub(crate) fn evict(&mut self, durable: LogIndex) {
        while self.bytes > self.recent_bytes_max || self.entries.len() > self.recent_entries_max {
            let Some(entry) = self.entries.pop_front_if(|entry| entry.head.position.index <= durable) else { return };
            self.bytes -= entry.body.len() as u64;
        }
    }

    fn truncate(&mut self, from: LogIndex) -> Vec<Entry> {
        let Some(first) = self.entries.front() else { return Vec::new() };
        let keep = usize::try_from(from.since(first.head.position.index)).unwrap_or(usize::MAX);
        if self.entries.len() <= keep {
            return Vec::new();
        }
        let dropped: Vec<Entry> = self.entries.split_off(keep).into();
        self.bytes -= dropped.iter().map(|entry| entry.body.len() as u64).sum::<u64>();
        dropped
    }

    /// Clears the cache, and returns the entries after index `handed`, which haven't been passed to the log store yet.
    pub(crate) fn reset(&mut self, handed: LogIndex) -> Vec<Entry> {
        let mut entries: Vec<Entry> = core::mem::take(&mut self.entries).into();
        self.bytes = 0;
        entries.drain(..entries.partition_point(|entry| entry.head.position.index <= handed));
        entries
    }

    fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }
}
