//! The log as the core sees it: term boundaries, both ends, and the digests and sizes of the newest entries.
//!
//! Memory depends on the number of terms in the log and on the uncommitted entries, never on the length of the log.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use blockraft_types::{ChainDigest, EntryMetadata, LogIndex, Position, Term};

use crate::log_point::PositionWithDigest;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LogView {
    /// The point before the first entry, up to which the log is compacted.
    anchor: PositionWithDigest,
    /// The last entry; the anchor if the log is empty. `anchor.index <= last.index`.
    last: PositionWithDigest,
    /// The first position of each term after the anchor, ascending in term and index. Every position begins a *run* of
    /// entries with equal terms.
    terms: Vec<Position>,
    /// The newest entries up to `last`, all uncommitted, at most `tail_entries_max`.
    tail: VecDeque<TailEntry>,
    /// The digest of the entry before `tail`, if known.
    before_tail: Option<ChainDigest>,
    /// Sum of the sizes in `tail`.
    tail_bytes: u64,
    tail_entries_max: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct TailEntry {
    chain: ChainDigest,
    body_bytes: u32,
}

impl LogView {
    /// A log that ends at `before_tail` followed by `tail`. The caller has checked that the parts fit.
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

    /// Bytes of the uncommitted bodies.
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

    /// The digest of the entry at `index`, if held.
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

    /// The first index after the anchor of the run that contains `index`.
    pub(crate) fn first_of_run(&self, index: LogIndex) -> Option<LogIndex> {
        self.run_at(index).map(|first| first.index)
    }

    /// The newest entry at or before `index` whose term is at most `term`; the anchor if no such entry exists.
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

    /// The first position of each run of equal terms from `first` to `last`, added to the empty buffer `runs`.
    pub(crate) fn runs(&self, first: LogIndex, last: LogIndex, mut runs: Vec<Position>) -> Vec<Position> {
        if last < first {
            return runs;
        }
        runs.extend(self.run_at(first).map(|run| Position { term: run.term, index: first }));
        let later = self.terms.partition_point(|run| run.index <= first);
        runs.extend(self.terms.iter().skip(later).take_while(|run| run.index <= last));
        runs
    }

    /// Adds the next entries.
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

    /// Forgets digests and sizes up to `index`, which is committed.
    pub(crate) fn forget_through(&mut self, index: LogIndex) {
        while self.before_tail_index() < index {
            if !self.pop_tail() {
                return;
            }
        }
    }

    /// The entries up to and including `point` are gone from the log.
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

    /// A snapshot of all entries up to `point` replaces the log.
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
