//! Tracks the blocks that the uncompacted log references, including those of truncated entries that a power cut could
//! bring back.
//!
//! A block is no longer tracked here once its put is applied: the catalog then protects it, and after a delete it is
//! kept until the delete entry is compacted.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Position, Term};

use crate::payloads::payload::BlockDescriptor;

/// The blocks that each log entry references. Memory use grows with the uncompacted log, which the node limits by
/// compaction.
#[derive(Debug, Default)]
pub(crate) struct LoggedBlocks {
    entries: BTreeMap<LogIndex, LoggedEntry>,
    /// Truncated entries, which may still be on disk until an entry of a later term is durable.
    condemned: Vec<LogTruncation>,
    /// The running total of payload bytes before the first entry in `entries`. It keeps the entries' running totals
    /// comparable after a compaction.
    bytes_before: u64,
    names: usize,
}

#[derive(Debug)]
struct LoggedEntry {
    term: Term,
    names: Vec<BlockDescriptor>,
    /// Payload bytes of the log up to and including this entry.
    bytes_total: u64,
}

#[derive(Debug)]
struct LogTruncation {
    /// The term of the last truncated entry.
    term: Term,
    names: Vec<BlockDescriptor>,
}

impl LoggedBlocks {
    /// Records an entry at the end of the log. Earlier entries at the same or a higher index must have been truncated;
    /// if no truncation was reported, they are truncated now.
    pub(crate) fn append(&mut self, position: Position, names: Vec<BlockDescriptor>) {
        self.truncate(position.index);
        let before = self.entries.last_key_value().map_or(self.bytes_before, |(_, entry)| entry.bytes_total);
        let bytes: u64 = names.iter().map(|named| u64::from(named.length)).sum();
        self.names += names.len();
        let entry = LoggedEntry { term: position.term, names, bytes_total: before.saturating_add(bytes) };
        self.entries.insert(position.index, entry);
    }

    pub(crate) fn truncate(&mut self, from: LogIndex) {
        if self.entries.last_key_value().is_none_or(|(last, _)| *last < from) {
            return;
        }
        let cut = self.entries.split_off(&from);
        if let Some((_, last)) = cut.last_key_value() {
            let term = last.term;
            self.condemned
                .push(LogTruncation { term, names: cut.into_values().flat_map(|entry| entry.names).collect() });
        }
    }

    /// Records that the log is durable up to `position`, and returns the blocks of truncated entries that a crash can
    /// no longer bring back. Terms only grow along a log, so an entry with a later term than the last truncated entry
    /// is durable only if the truncation is durable.
    pub(crate) fn persisted(&mut self, position: Position) -> Vec<BlockDescriptor> {
        let is_over = |truncation: &mut LogTruncation| truncation.term < position.term;
        let names: Vec<BlockDescriptor> =
            self.condemned.extract_if(.., is_over).flat_map(|truncation| truncation.names).collect();
        self.names = self.names.saturating_sub(names.len());
        names
    }

    /// Records that the entry at `index` was applied. Stops tracking its blocks that are in `visible`, which the
    /// catalog now protects, and returns them, once per reference in the entry. Their sizes stay in the byte totals.
    pub(crate) fn applied(&mut self, index: LogIndex, visible: &[Multihash]) -> Vec<BlockDescriptor> {
        let Some(entry) = self.entries.get_mut(&index) else { return Vec::new() };
        // Fast path: most entries add exactly the blocks that they reference to the catalog.
        let released: Vec<BlockDescriptor> = if entry.names.iter().map(|named| &named.name).eq(visible) {
            core::mem::take(&mut entry.names)
        } else {
            let visible: BTreeSet<&Multihash> = visible.iter().collect();
            let released = entry.names.extract_if(.., |named| visible.contains(&named.name)).collect();
            entry.names.shrink_to_fit();
            released
        };
        self.names = self.names.saturating_sub(released.len());
        released
    }

    /// Removes a limited number of the entries up to `through`. Returns their blocks and the index reached.
    pub(crate) fn compact_some(&mut self, through: LogIndex) -> (Vec<BlockDescriptor>, LogIndex) {
        let mut names = Vec::new();
        for _ in 0..COMPACTED_AT_ONCE {
            match self.entries.first_entry() {
                Some(first) if *first.key() <= through && names.len() < COMPACTED_AT_ONCE => {
                    let entry = first.remove();
                    self.bytes_before = entry.bytes_total;
                    names.extend(entry.names);
                }
                Some(first) if *first.key() <= through => break,
                Some(_) | None => {
                    self.names = self.names.saturating_sub(names.len());
                    return (names, through);
                }
            }
        }
        self.names = self.names.saturating_sub(names.len());
        let next = self.entries.first_key_value().map_or(through.next(), |(index, _)| *index);
        (names, LogIndex(next.0.saturating_sub(1)).min(through))
    }

    /// Removes all entries up to `through`, and returns their blocks.
    pub(crate) fn compact(&mut self, through: LogIndex) -> Vec<BlockDescriptor> {
        let rest = self.entries.split_off(&through.next());
        let gone = core::mem::replace(&mut self.entries, rest);
        if let Some((_, last)) = gone.last_key_value() {
            self.bytes_before = last.bytes_total;
        }
        let names: Vec<BlockDescriptor> = gone.into_values().flat_map(|entry| entry.names).collect();
        self.names = self.names.saturating_sub(names.len());
        names
    }

    /// The index before the first entry; zero for an empty log.
    pub(crate) fn compacted(&self) -> LogIndex {
        self.entries.first_key_value().map_or(LogIndex::ZERO, |(first, _)| LogIndex(first.0.saturating_sub(1)))
    }

    /// Payload bytes of the entries after `matched`.
    pub(crate) fn bytes_after(&self, matched: LogIndex) -> u64 {
        self.bytes_between(matched, LogIndex(u64::MAX))
    }

    /// Payload bytes of the entries that follow `after`, up to `through`.
    pub(crate) fn bytes_between(&self, after: LogIndex, through: LogIndex) -> u64 {
        let total =
            |end| self.entries.range(..=end).next_back().map_or(self.bytes_before, |(_, entry)| entry.bytes_total);
        total(through).saturating_sub(total(after))
    }

    pub(crate) const fn len(&self) -> usize {
        self.names
    }
}

/// The maximum number of entries, and of block references, released in one compaction step: about a millisecond of work
/// for the consensus loop.
const COMPACTED_AT_ONCE: usize = 4_096;
