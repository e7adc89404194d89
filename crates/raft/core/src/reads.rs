//! Reads that wait until the leader has confirmed its leadership (thesis 6.4).
//!
//! The leader numbers its heartbeat rounds. A response confirms its own round and earlier ones, but never a read that
//! arrived after the round began. All reads that are waiting when a round begins are confirmed together.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use blockraft_types::LogIndex;
use blockraft_types::message::ReadRound;

use crate::input::ReadTicket;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct PendingReads {
    /// Reads that are waiting for the next heartbeat round to begin.
    waiting: Vec<ReadTicket>,
    /// The heartbeat rounds that no quorum has confirmed yet, with their reads, oldest first.
    rounds: VecDeque<PendingReadRound>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingReadRound {
    number: ReadRound,
    /// The read index: the commit index when the heartbeat round began.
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

    /// Whether any reads are waiting for a quorum to confirm their heartbeat round.
    pub(crate) fn has_round(&self) -> bool {
        !self.rounds.is_empty()
    }

    /// Whether to begin a heartbeat round now: a read is waiting, and no earlier round with reads is unconfirmed.
    pub(crate) fn want_round(&self) -> bool {
        !self.waiting.is_empty() && self.rounds.is_empty()
    }

    /// Assigns the waiting reads to heartbeat round `number`, with `index` as their read index.
    pub(crate) fn begin(&mut self, number: ReadRound, index: LogIndex) {
        assert!(self.rounds.back().is_none_or(|round| round.number < number), "read round numbers must increase");
        if !self.waiting.is_empty() {
            self.rounds.push_back(PendingReadRound { number, index, tickets: core::mem::take(&mut self.waiting) });
        }
    }

    /// Removes and returns the heartbeat rounds up to `confirmed`, whose reads can now be served.
    pub(crate) fn confirm(&mut self, confirmed: ReadRound) -> Vec<PendingReadRound> {
        let over = self.rounds.partition_point(|round| round.number <= confirmed);
        self.rounds.drain(..over).collect()
    }

    /// Returns the tickets of all unconfirmed reads, so that they can be refused when this member stops leading.
    pub(crate) fn abandon(self) -> impl Iterator<Item = ReadTicket> {
        self.rounds.into_iter().flat_map(|round| round.tickets).chain(self.waiting)
    }
}
