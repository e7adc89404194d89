//! Tracks the shared pins that can't be announced in the DHT yet, because some of their blocks are still missing.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeSet;

use blockraft_catalog::PinId;

#[derive(Debug, Default)]
pub(crate) struct IncompletePins {
    pins: BTreeSet<PinId>,
    /// The pin after which the next check of the incomplete pins continues; `None` to start at the oldest pin.
    after: Option<PinId>,
}

impl IncompletePins {
    /// Adds a pin. Beyond [`PINS_MAX`], drops the oldest pin, whose fetch has probably failed; the next announcement
    /// round picks it up again.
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

    /// Returns the pins to check for completeness next. The newest pins are always included, so that old failed pins
    /// don't delay them. The older ones are checked round-robin.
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

/// The maximum number of incomplete pins that are tracked. Each id takes 16 bytes.
const PINS_MAX: usize = 1_000_000;

/// The maximum number of pins per completeness check. Each costs one catalog read.
const LOOK_MAX: usize = 2_048;

/// How many of the newest pins every check includes. It matches the number of pins that a node fetches concurrently.
const NEWEST: usize = 512;
