//! The state of a group's log without the entry bodies: its first and last positions, terms and configurations.
//!
//! Every store keeps a state for each group and checks each change against the state before writing, so that all stores
//! refuse the same invalid changes with the same errors.

use blockraft_types::{ChainDigest, Entry, EntryKind, HardState, LogIndex, LostLogTail, Membership, Position, Term};
use thiserror::Error;

/// A position in a log together with the chain digest there: enough to verify the following entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Anchor {
    /// The term and index of the entry.
    pub position: Position,
    /// The chain digest over all entries up to and including `position`.
    pub chain: ChainDigest,
}

/// One group's log as [`LogStore::load`](crate::LogStore::load) finds it.
///
/// Invariants: `anchor.position.index <= last.position.index`; `terms` and `memberships` contain only indexes in
/// `anchor.position.index + 1 ..= last.position.index`, in ascending order; terms never decrease along the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogState {
    /// The newest durable hard state.
    pub hard_state: HardState,
    /// The position just before the first remaining entry. All entries up to and including it were removed by
    /// compaction.
    pub anchor: Anchor,
    /// The position and chain digest of the last entry; equal to `anchor` if no entry remains.
    pub last: Anchor,
    /// The position of the first entry of each term, among the entries that haven't been compacted.
    pub terms: Vec<Position>,
    /// The membership configurations in the remaining entries. The log doesn't record the configuration that is active
    /// at the anchor: the initial one is stored in the data directory, and later ones in the state machine's snapshot.
    pub memberships: Vec<(Position, Membership)>,
    /// Set if durable entries were lost from the end of the log. It stays set across restarts until the log has
    /// recovered from the loss.
    pub lost_tail: Option<LostLogTail>,
}

/// The error for a change that would make the log invalid.
///
/// The caller has a bug; the log is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum InvalidLogChange {
    /// The hard state would regress: a lower term, or a different vote in the same term.
    #[error("hard state {next:?} can't follow {current:?}")]
    HardStateRegressed {
        /// The log's hard state.
        current: HardState,
        /// The new hard state.
        next: HardState,
    },
    /// The truncation would remove entries that are already compacted, and therefore committed.
    #[error("can't truncate the log from entry {from}: it is already compacted up to {anchor}")]
    TruncatesCompacted {
        /// The index of the first entry that the truncation would remove.
        from: LogIndex,
        /// The position of the last compacted entry.
        anchor: Position,
    },
    /// The entry doesn't follow the last entry: a gap, an overlap, or a lower term.
    #[error("entry {position} can't follow {last}")]
    OutOfOrder {
        /// The position of the rejected entry.
        position: Position,
        /// The last entry of the log.
        last: Position,
    },
    /// The entry's chain digest doesn't continue from the last entry.
    #[error("entry {position} doesn't continue the digest chain of {last}")]
    BreaksChain {
        /// The position of the rejected entry.
        position: Position,
        /// The last entry of the log.
        last: Position,
    },
    /// The entry's body doesn't match the size or the digest in the entry's metadata.
    #[error("the body of entry {position} doesn't match the entry header")]
    ForeignBody {
        /// The position of the rejected entry.
        position: Position,
    },
}

impl LogState {
    /// Creates the state of an empty log whose first entry will follow `anchor`.
    #[must_use]
    pub const fn empty(hard_state: HardState, anchor: Anchor) -> Self {
        Self { hard_state, anchor, last: anchor, terms: Vec::new(), memberships: Vec::new(), lost_tail: None }
    }

    /// Whether the log holds an entry at `index`.
    #[must_use]
    pub fn holds(&self, index: LogIndex) -> bool {
        self.anchor.position.index < index && index <= self.last.position.index
    }

    /// Returns the term of the entry at `index`, which may be the anchor's index; `None` if `index` is before the
    /// anchor or after the last entry.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.anchor.position.index {
            return Some(self.anchor.position.term);
        }
        if !self.holds(index) {
            return None;
        }
        let after = self.terms.partition_point(|first| first.index <= index);
        self.terms.get(after.checked_sub(1)?).map(|first| first.term)
    }

    /// Drops all entries, so that the next appended entry follows `anchor`.
    pub fn reset(&mut self, anchor: Anchor) {
        *self = Self { lost_tail: self.lost_tail, ..Self::empty(self.hard_state, anchor) };
        self.make_good(anchor.position.term);
    }

    /// Records that the disk lost durable entries from the end of the log, which reached at least `index`. The hard
    /// state must have survived.
    pub fn lose_tail(&mut self, index: LogIndex) {
        let before = self.lost_tail.map_or(LogIndex::ZERO, |lost| lost.index);
        self.lost_tail = Some(LostLogTail { term: self.hard_state.term, index: index.max(before) });
    }

    fn make_good(&mut self, term: Term) {
        self.lost_tail.take_if(|lost| lost.is_recovered_by(term));
    }

    /// Sets the hard state.
    ///
    /// # Errors
    ///
    /// [`InvalidLogChange::HardStateRegressed`] if the term decreases or the vote of a term changes.
    pub fn set_hard_state(&mut self, next: HardState) -> Result<(), InvalidLogChange> {
        let current = self.hard_state;
        let same_term = current.term == next.term;
        let vote_kept = current.voted_for.is_none() || current.voted_for == next.voted_for;
        if next.term < current.term || (same_term && !vote_kept) {
            return Err(InvalidLogChange::HardStateRegressed { current, next });
        }
        self.hard_state = next;
        Ok(())
    }

    /// Returns the index of the last entry (or anchor) that would remain if all entries from `from` on were dropped, or
    /// `None` if no entry would be dropped.
    ///
    /// The store looks up the chain digest at the index and calls [`truncate`](Self::truncate).
    ///
    /// # Errors
    ///
    /// [`InvalidLogChange::TruncatesCompacted`].
    pub fn last_index_before(&self, from: LogIndex) -> Result<Option<LogIndex>, InvalidLogChange> {
        if from <= self.anchor.position.index {
            return Err(InvalidLogChange::TruncatesCompacted { from, anchor: self.anchor.position });
        }
        Ok(self.holds(from).then(|| from.previous()))
    }

    /// Drops all entries after `last`.
    ///
    /// # Panics
    ///
    /// If `last` is neither an entry of the log nor the anchor.
    pub fn truncate(&mut self, last: Anchor) {
        let index = last.position.index;
        assert_eq!(self.term_at(index), Some(last.position.term), "a truncation ends at an entry of the log");
        self.terms.truncate(self.terms.partition_point(|first| first.index <= index));
        self.memberships.truncate(self.memberships.partition_point(|(position, _)| position.index <= index));
        self.last = last;
    }

    /// Records an appended entry.
    ///
    /// # Errors
    ///
    /// [`InvalidLogChange::OutOfOrder`], [`InvalidLogChange::BreaksChain`] and [`InvalidLogChange::ForeignBody`].
    pub fn append(&mut self, entry: &Entry) -> Result<(), InvalidLogChange> {
        let head = &entry.head;
        let position = head.position;
        let last = self.last.position;
        let in_order = last.index < position.index && position.index == last.index.next() && last.term <= position.term;
        if !in_order {
            return Err(InvalidLogChange::OutOfOrder { position, last });
        }
        if !head.follows(self.last.chain) {
            return Err(InvalidLogChange::BreaksChain { position, last });
        }
        if !entry.body_matches_head() {
            return Err(InvalidLogChange::ForeignBody { position });
        }
        if self.terms.last().is_none_or(|first| first.term < position.term) {
            self.terms.push(position);
        }
        if let EntryKind::Membership(membership) = &head.kind {
            self.memberships.push((position, (**membership).clone()));
        }
        self.last = Anchor { position, chain: head.chain };
        self.make_good(position.term);
        Ok(())
    }

    /// Records that the log is compacted up to and including `anchor`.
    ///
    /// # Panics
    ///
    /// If `anchor` isn't an entry of this log.
    pub fn compact(&mut self, anchor: Anchor) {
        let index = anchor.position.index;
        assert_eq!(self.term_at(index), Some(anchor.position.term), "a compaction ends at an entry of the log");
        let term_after = self.term_at(index.next());
        self.terms.retain(|first| index < first.index);
        let next = term_after.map(|term| Position { term, index: index.next() });
        if let Some(next) = next.filter(|next| self.terms.first() != Some(next)) {
            self.terms.insert(0, next);
        }
        self.memberships.retain(|(position, _)| index < position.index);
        self.anchor = anchor;
    }
}
