//! The shared pins that a round of announcements waits for, since they lack blocks.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeSet;

use blockraft_catalog::PinId;

#[derive(Debug, Default)]
pub(crate) struct IncompletePins {
    pins: BTreeSet<PinId>,
    /// The pin after which the next check continues; `None` to start at the oldest pin.
    after: Option<PinId>,
}

impl IncompletePins {
    /// Beyond [`PINS_MAX`], the oldest pin is left to the next round: its fetch has probably failed.
    pub(crate) fn insert(&mut self, pin: PinId) {
        self.pins.insert(pin);
        if self.pins.len() > PINS_MAX {
            self.pins.pop_first();
        }
    }

    pub(crate) fn remove(&mut self, pin: PinId) {
        self.pins.remove(&pin);
    }

    pub(crate) fn oldest_first(&self) -> impl Iterator<Item = PinId> {
        self.pins.iter().copied()
    }

    /// The pins to read in this check. The newest are read each time, so that failed pins don't delay them. The others
    /// are read round-robin.
    pub(crate) fn next_look(&mut self) -> Vec<PinId> {
        let Some(&first_new) = self.pins.iter().rev().take(NEWEST).min() else { return Vec::new() };
        let rest = self.pins.range((self.after.map_or(Unbounded, Excluded), Unbounded)).copied();
        let mut older = rest.take_while(|pin| *pin < first_new);
        let mut look: Vec<PinId> = older.by_ref().take(LOOK_MAX - NEWEST).collect();
        self.after = older.next().and(look.last().copied());
        look.extend(self.pins.range(first_new..));
        look
    }
}

/// The most pins that are tracked. Each id takes 16 bytes.
const PINS_MAX: usize = 1_000_000;

/// The most pins per check. Each costs a read.
const LOOK_MAX: usize = 2_048;

/// The number of newest pins that every check reads: as many as a node fetches at once.
const NEWEST: usize = 512;
