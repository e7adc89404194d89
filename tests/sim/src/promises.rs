//! The pins that clients were told to have.

use std::collections::BTreeSet;

use blockraft_catalog::{PinId, PinPhase};

use crate::invariant::{Invariant, Verdict, demand};
use crate::pins::Pins;

/// Acknowledgements and removals. A response may reach its client after the pin is gone, so the order doesn't count.
#[derive(Clone, Debug)]
pub(crate) struct AcknowledgedPins {
    acknowledged: BTreeSet<PinId>,
    /// The pins that were complete when a request removed or replaced them.
    removed: BTreeSet<PinId>,
}

impl AcknowledgedPins {
    pub(crate) const fn new() -> Self {
        Self { acknowledged: BTreeSet::new(), removed: BTreeSet::new() }
    }

    pub(crate) fn acknowledge(&mut self, pin: PinId) {
        self.acknowledged.insert(pin);
    }

    pub(crate) fn is_acknowledged(&self, pin: PinId) -> bool {
        self.acknowledged.contains(&pin)
    }

    /// Notes that a client wanted a complete pin to go.
    pub(crate) fn remove(&mut self, pin: PinId) {
        self.removed.insert(pin);
    }

    pub(crate) fn check(&self, pins: &Pins) -> Verdict {
        self.acknowledged.difference(&self.removed).try_for_each(|id| {
            let phase = pins.phase(*id);
            demand(phase == Some(PinPhase::Complete), Invariant::AcknowledgedPinStays, || {
                format!("{id:?} was acknowledged and never removed, and its phase is {phase:?}")
            })
        })
    }
}
