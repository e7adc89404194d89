//! Tracks the batches that are being written to disk, and detects a stalled disk by the age of the oldest batch.

use std::collections::VecDeque;

use blockraft_types::{LogIndex, PersistBatchNumber};

#[derive(Debug, Default)]
pub(crate) struct InFlightPersists {
    under_way: VecDeque<PersistBatchNumber>,
    /// The tick since which the disk has worked on the oldest batch.
    oldest_since: u64,
    stall: DiskStallState,
    /// The highest index that another voter had stored when the oldest batch became overdue.
    others_had: Option<LogIndex>,
    /// The tick at which another voter had stored more than `others_had`.
    overtaken_at: Option<u64>,
    stalls: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DiskStallState {
    #[default]
    Untold,
    Told,
    /// The stall has been reported to the core.
    GivenUp,
}

impl InFlightPersists {
    pub(crate) fn issue(&mut self, number: PersistBatchNumber, tick: u64) {
        if self.under_way.is_empty() {
            self.rewind(tick);
        }
        self.under_way.push_back(number);
    }

    /// Records that all batches up to `number` are durable. The disk makes progress, so the next batch gets the full
    /// timeout.
    pub(crate) fn confirm(&mut self, number: PersistBatchNumber, tick: u64) {
        while self.under_way.pop_front_if(|batch| *batch <= number).is_some() {
            self.rewind(tick);
        }
    }

    /// Whether the oldest batch has been under way for `timeout` ticks. True once for each stall.
    pub(crate) fn stalls_now(&mut self, tick: u64, timeout: u64) -> bool {
        let late = !self.under_way.is_empty() && self.oldest_since + timeout <= tick;
        let news = late && self.stall == DiskStallState::Untold;
        if news {
            self.stall = DiskStallState::Told;
            self.stalls += 1;
        }
        news
    }

    /// Whether to give up a leadership or a campaign. True at most once for each stall.
    ///
    /// `stored_by_voters` returns the highest index that another voter has stored, if this member leads other voters.
    pub(crate) fn gives_up_now(
        &mut self,
        tick: u64,
        timeout: u64,
        stored_by_voters: impl FnOnce() -> Option<LogIndex>,
    ) -> bool {
        if self.under_way.is_empty() || tick < self.oldest_since + timeout / 2 || self.stall == DiskStallState::GivenUp
        {
            return false;
        }
        let is_due = stored_by_voters().is_none_or(|stored| {
            if *self.others_had.get_or_insert(stored) < stored {
                self.overtaken_at.get_or_insert(tick);
            }
            self.overtaken_at.is_some_and(|at| at + timeout <= tick)
                || self.oldest_since + COMMON_STALL * timeout <= tick
        });
        if is_due && self.stall == DiskStallState::Told {
            self.stall = DiskStallState::GivenUp;
        }
        self.stall == DiskStallState::GivenUp
    }

    /// Whether the oldest batch is overdue, and the stall hasn't been reported to the core yet.
    pub(crate) fn is_stalled(&self) -> bool {
        self.stall == DiskStallState::Told
    }

    pub(crate) fn is_long_stall(&self, tick: u64, timeout: u64) -> bool {
        !self.under_way.is_empty() && self.oldest_since + LONG_STALL * timeout <= tick
    }

    pub(crate) fn len(&self) -> usize {
        self.under_way.len()
    }

    /// How often the disk stalled.
    pub(crate) const fn stalls(&self) -> u64 {
        self.stalls
    }

    const fn rewind(&mut self, tick: u64) {
        self.oldest_since = tick;
        self.stall = DiskStallState::Untold;
        self.others_had = None;
        self.overtaken_at = None;
    }
}

/// A leader tolerates a stall of this many timeouts, unless another voter's disk is seen to work.
const COMMON_STALL: u64 = 5;

/// After this many timeouts, about ten seconds by default, a needless election adds little to the outage.
const LONG_STALL: u64 = 32;
