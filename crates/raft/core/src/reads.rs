//! Reads that wait until the leader has confirmed its leadership (thesis 6.4).
//!
//! The leader numbers the rounds: a response counts for the named round and for earlier rounds, never for a read that
//! came after the round began. All reads that wait when a round begins share the round.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use blockraft_types::LogIndex;
use blockraft_types::message::ReadRound;

use crate::input::ReadTicket;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PendingReads {
    /// Reads that aren't assigned to a round yet.
    waiting: Vec<ReadTicket>,
    /// The unconfirmed rounds with their reads, oldest first.
    rounds: VecDeque<PendingReadRound>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingReadRound {
    number: ReadRound,
    /// The commit index when the round began.
    pub(crate) index: LogIndex,
    pub(crate) tickets: Vec<ReadTicket>,
}

impl PendingReads {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.rounds.iter().map(|round| round.tickets.len()).sum::<usize>()
    }

    pub(crate) fn push(&mut self, ticket: ReadTicket) {
        self.waiting.push(ticket);
    }

    /// Whether a round waits for its confirmation.
    pub(crate) fn has_round(&self) -> bool {
        !self.rounds.is_empty()
    }

    /// Whether to begin a round now: a read waits, and no earlier round is still open.
    pub(crate) fn want_round(&self) -> bool {
        !self.waiting.is_empty() && self.rounds.is_empty()
    }

    /// Begins round `number` for the waiting reads, with `index` as their read index.
    pub(crate) fn begin(&mut self, number: ReadRound, index: LogIndex) {
        assert!(self.rounds.back().is_none_or(|round| round.number < number), "read round numbers must increase");
        if !self.waiting.is_empty() {
            self.rounds.push_back(PendingReadRound { number, index, tickets: core::mem::take(&mut self.waiting) });
        }
    }

    /// Removes and returns the rounds up to `confirmed`.
    pub(crate) fn confirm(&mut self, confirmed: ReadRound) -> Vec<PendingReadRound> {
        let over = self.rounds.partition_point(|round| round.number <= confirmed);
        self.rounds.drain(..over).collect()
    }

    /// Returns all unconfirmed reads, when leadership has ended.
    pub(crate) fn abandon(self) -> impl Iterator<Item = ReadTicket> {
        self.rounds.into_iter().flat_map(|round| round.tickets).chain(self.waiting)
    }
}
