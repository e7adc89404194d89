//! Tracks the batches that are being written to disk, and detects a stalled disk by the age of the oldest batch.

use std::collections::VecDeque;

use blockraft_types::{LogIndex, PersistBatchNumber};

#[derive(Debug, Default)]
pub(crate) struct InFlightPersists {
    under_way: VecDeque<PersistBatchNumber>,
    /// The tick at which the disk started on the oldest in-flight batch.
    oldest_since: u64,
    stall: DiskStallState,
    /// The highest index that any other voter had stored when this member's oldest batch first looked stalled.
    others_had: Option<LogIndex>,
    /// The tick at which another voter was first seen to have stored more than `others_had`, which shows that its disk
    /// works.
    overtaken_at: Option<u64>,
    stalls: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum DiskStallState {
    #[default]
    Untold,
    Told,
    /// The disk stall has been reported to the consensus core.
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

    /// Whether the disk has just stalled: the oldest batch has been in flight for `timeout` ticks. Returns true only
    /// once per stall.
    pub(crate) fn stalls_now(&mut self, tick: u64, timeout: u64) -> bool {
        let late = !self.under_way.is_empty() && self.oldest_since + timeout <= tick;
        let news = late && self.stall == DiskStallState::Untold;
        if news {
            self.stall = DiskStallState::Told;
            self.stalls += 1;
        }
        news
    }

    /// Whether the disk has stalled for so long that the member should step down or stop campaigning. Returns true at
    /// most once per stall.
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

    /// The number of disk stalls so far.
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

/// A leader steps down after a disk stall of this many storage timeouts, or earlier if another voter's disk is seen to
/// work.
const COMMON_STALL: u64 = 5;

/// A disk stall counts as long after this many storage timeouts, about ten seconds by default. By then, a needless
/// election adds little to the outage.
const LONG_STALL: u64 = 32;
