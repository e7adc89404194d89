//! Tracks which gradual pins changed recently, for readers that poll the progress of pins.

use std::collections::{BTreeSet, VecDeque};

use crate::pins::pin_id::PinId;

/// The gradual pins that were opened, advanced or began their release since an earlier poll.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedPins {
    /// The ids of the changed pins; `None` if they are unknown because there were [too many](CHANGES_MAX) changes, or a
    /// snapshot replaced the state.
    pub pins: Option<BTreeSet<PinId>>,
    /// The cursor to pass to the next poll.
    pub seen: u64,
}

/// The ids of the most recently changed gradual pins, in log order.
#[derive(Debug, Default)]
pub(crate) struct PinChanges {
    last: VecDeque<PinId>,
    /// The total number of pin changes since the catalog was opened.
    count: u64,
}

impl PinChanges {
    pub(crate) fn add(&mut self, pins: &[PinId]) {
        self.last.extend(pins);
        self.last.drain(..self.last.len().saturating_sub(CHANGES_MAX));
        self.count += pins.len() as u64;
    }

    /// Discards the list of recently changed pins, so that readers must assume that any pin may have changed.
    pub(crate) fn forget(&mut self) {
        self.last.clear();
        self.count += 1;
    }

    /// Returns the pins that changed after the cursor `seen`. The first poll, without a cursor, returns none.
    pub(crate) fn since(&self, seen: Option<u64>) -> ChangedPins {
        let new = seen.map_or(0, |seen| self.count.saturating_sub(seen));
        let new = usize::try_from(new).unwrap_or(usize::MAX);
        let first = self.last.len().checked_sub(new);
        ChangedPins { pins: first.map(|first| self.last.range(first..).copied().collect()), seen: self.count }
    }
}

/// The maximum number of recent pin changes kept in memory.
pub(crate) const CHANGES_MAX: usize = 4_096;
