//! Which gradual pins changed last, for readers that follow the progress of pins.

use std::collections::{BTreeSet, VecDeque};

use crate::pins::pin_id::PinId;

/// The gradual pins that were opened, advanced or began their release since an earlier poll.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedPins {
    /// The pins; `None` if there were [too many](CHANGES_MAX) changes, or a snapshot replaced the state.
    pub pins: Option<BTreeSet<PinId>>,
    /// The cursor to pass to the next poll.
    pub seen: u64,
}

/// The most recent changes, in log order.
#[derive(Debug, Default)]
pub(crate) struct PinChanges {
    last: VecDeque<PinId>,
    /// The number of changes since the start.
    count: u64,
}

impl PinChanges {
    pub(crate) fn add(&mut self, pins: &[PinId]) {
        self.last.extend(pins);
        self.last.drain(..self.last.len().saturating_sub(CHANGES_MAX));
        self.count += pins.len() as u64;
    }

    /// Discards the history, so that readers must assume that any pin may have changed.
    pub(crate) fn forget(&mut self) {
        self.last.clear();
        self.count += 1;
    }

    /// The changes after `seen`; none on the first poll.
    pub(crate) fn since(&self, seen: Option<u64>) -> ChangedPins {
        let new = seen.map_or(0, |seen| self.count.saturating_sub(seen));
        let new = usize::try_from(new).unwrap_or(usize::MAX);
        let first = self.last.len().checked_sub(new);
        ChangedPins { pins: first.map(|first| self.last.range(first..).copied().collect()), seen: self.count }
    }
}

/// The number of changes that are remembered.
pub(crate) const CHANGES_MAX: usize = 4_096;
