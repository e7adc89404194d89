//! The log as the core sees it: term boundaries, both ends, and the digests and sizes of the newest entries.
//!
//! Memory depends on the number of terms in the log and on the uncommitted entries, never on the length of the log.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use blockraft_types::{ChainDigest, EntryMetadata, LogIndex, Position, Term};

use crate::log_point::PositionWithDigest;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LogView {
    /// The position and digest just before the first entry; the log is compacted up to here.
    anchor: PositionWithDigest,
    /// The position and digest of the last entry; equal to `anchor` if the log is empty. `anchor.index <= last.index`.
    last: PositionWithDigest,
    /// The position of the first entry of each term after `anchor`, in ascending order. The consecutive entries of one
    /// term are called a *run*.
    terms: Vec<Position>,
    /// The digests and body sizes of the newest entries, up to `last`. All are uncommitted, and there are at most
    /// `tail_entries_max`.
    tail: VecDeque<TailEntry>,
    /// The digest of the entry before `tail`, if known.
    before_tail: Option<ChainDigest>,
    /// The total body size of the entries in `tail`, in bytes.
    tail_bytes: u64,
    tail_entries_max: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct TailEntry {
    chain: ChainDigest,
    body_bytes: u32,
}

impl LogView {
    /// Creates the view of a log that spans from `anchor` to `last`, and whose newest entries are `tail`. The caller
    /// has checked that the arguments are consistent.
    pub(crate) fn new(
        anchor: PositionWithDigest,
        last: PositionWithDigest,
        terms: Vec<Position>,
        tail: &[EntryMetadata],
        tail_entries_max: u64,
    ) -> Self {
        let before_tail = match tail.first() {
            None => Some(last.chain),
            Some(head) if head.position.index == anchor.position.index.next() => Some(anchor.chain),
            Some(_) => None,
        };
        let mut log = Self { anchor, last, terms, tail: VecDeque::new(), before_tail, tail_bytes: 0, tail_entries_max };
        log.extend_tail(tail);
        log
    }

    pub(crate) const fn anchor(&self) -> PositionWithDigest {
        self.anchor
    }

    pub(crate) const fn last(&self) -> PositionWithDigest {
        self.last
    }

    pub(crate) const fn last_index(&self) -> LogIndex {
        self.last.position.index
    }

    /// Returns the total body size of the uncommitted entries, in bytes.
    pub(crate) const fn uncommitted_bytes(&self) -> u64 {
        self.tail_bytes
    }

    /// The term of the entry at `index`; `None` if the entry is compacted or missing.
    pub(crate) fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.anchor.position.index {
            return Some(self.anchor.position.term);
        }
        if self.last_index() < index {
            return None;
        }
        self.run_at(index).map(|first| first.term)
    }

    /// Returns the chain digest of the entry at `index`, if it is still in memory.
    pub(crate) fn chain_at(&self, index: LogIndex) -> Option<ChainDigest> {
        if index == self.last_index() {
            return Some(self.last.chain);
        }
        if index == self.anchor.position.index {
            return Some(self.anchor.chain);
        }
        let before = self.before_tail_index();
        if index == before {
            return self.before_tail;
        }
        let offset = index.0.checked_sub(before.0)?.checked_sub(1)?;
        self.tail.get(usize::try_from(offset).ok()?).map(|entry| entry.chain)
    }

    /// Returns the first uncompacted index that has the same term as the entry at `index`.
    pub(crate) fn first_of_run(&self, index: LogIndex) -> Option<LogIndex> {
        self.run_at(index).map(|first| first.index)
    }

    /// The newest entry at or before `index` whose term is at most `term`; the compaction point if no such entry
    /// exists.
    pub(crate) fn newest_within(&self, index: LogIndex, term: Term) -> LogIndex {
        let index = index.min(self.last_index());
        let mut newest = index;
        for first in self.terms.iter().rev() {
            if first.index <= newest {
                if first.term <= term {
                    return newest;
                }
                newest = first.index.previous();
            }
        }
        newest.min(self.anchor.position.index)
    }

    /// Fills the empty buffer `runs` with the position of the first entry of each term between `first` and `last`, and
    /// returns it.
    pub(crate) fn runs(&self, first: LogIndex, last: LogIndex, mut runs: Vec<Position>) -> Vec<Position> {
        if last < first {
            return runs;
        }
        runs.extend(self.run_at(first).map(|run| Position { term: run.term, index: first }));
        let later = self.terms.partition_point(|run| run.index <= first);
        runs.extend(self.terms.iter().skip(later).take_while(|run| run.index <= last));
        runs
    }

    /// Appends entries, which must directly follow the last one.
    pub(crate) fn append(&mut self, heads: &[EntryMetadata]) {
        let Some(newest) = heads.last() else { return };
        let mut previous = self.last.position;
        for &EntryMetadata { position, .. } in heads {
            assert!(position.index == previous.index.next(), "the log has no gaps");
            assert!(previous.term <= position.term, "terms never decrease along the log");
            if self.terms.last().is_none_or(|first| first.term != position.term) {
                self.terms.push(position);
            }
            previous = position;
        }
        self.last = PositionWithDigest { position: newest.position, chain: newest.chain };
        self.extend_tail(heads);
    }

    /// Drops the entry at `index` and all later entries. `before` is the digest of the preceding entry.
    pub(crate) fn truncate_from(&mut self, index: LogIndex, before: ChainDigest) {
        assert!(self.anchor.position.index < index, "compacted entries can't be truncated");
        assert!(index <= self.last_index(), "truncation must start within the log");
        let keep = index.0.saturating_sub(self.before_tail_index().0).saturating_sub(1);
        while keep < self.tail.len() as u64 {
            let dropped = self.tail.pop_back();
            self.tail_bytes -= dropped.map_or(0, |entry| u64::from(entry.body_bytes));
        }
        while self.terms.last().is_some_and(|first| index <= first.index) {
            self.terms.pop();
        }
        let term = self.terms.last().map_or(self.anchor.position.term, |first| first.term);
        self.last = PositionWithDigest { position: Position { term, index: index.previous() }, chain: before };
        if self.tail.is_empty() {
            self.before_tail = Some(before);
        }
    }

    /// Discards the cached digests and body sizes of the entries up to `index`, which must be committed.
    pub(crate) fn forget_through(&mut self, index: LogIndex) {
        while self.before_tail_index() < index {
            if !self.pop_tail() {
                return;
            }
        }
    }

    /// Records that the entries up to and including `point` have been compacted.
    pub(crate) fn compact(&mut self, point: PositionWithDigest) {
        assert!(self.anchor.position.index < point.position.index, "the compaction index must increase");
        assert!(point.position.index <= self.last_index(), "the compaction point must be in the log");
        let first = point.position.index.next();
        let runs = self.runs(first, self.last_index(), Vec::new());
        self.forget_through(point.position.index);
        self.terms = runs;
        self.anchor = point;
        assert!(
            self.terms.first().is_none_or(|run| run.index == first),
            "the first term range must start right after the compaction point"
        );
    }

    /// Resets the log to an empty one that starts after `point`, the last entry of an installed snapshot.
    pub(crate) fn reset(&mut self, point: PositionWithDigest) {
        *self = Self::new(point, point, Vec::new(), &[], self.tail_entries_max);
    }

    fn run_at(&self, index: LogIndex) -> Option<Position> {
        let runs_begun = self.terms.partition_point(|first| first.index <= index);
        self.terms.get(runs_begun.checked_sub(1)?).copied()
    }

    fn before_tail_index(&self) -> LogIndex {
        LogIndex(self.last_index().0.saturating_sub(self.tail.len() as u64))
    }

    fn extend_tail(&mut self, heads: &[EntryMetadata]) {
        self.tail.extend(heads.iter().map(|head| TailEntry { chain: head.chain, body_bytes: head.body_bytes }));
        self.tail_bytes += heads.iter().map(|head| u64::from(head.body_bytes)).sum::<u64>();
        while self.tail.len() as u64 > self.tail_entries_max {
            self.pop_tail();
        }
    }

    fn pop_tail(&mut self) -> bool {
        let Some(oldest) = self.tail.pop_front() else { return false };
        self.before_tail = Some(oldest.chain);
        self.tail_bytes -= u64::from(oldest.body_bytes);
        true
    }
}

#[cfg(test)]
mod tests;
