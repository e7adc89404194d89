//! The replacements that wait for a fetch.

use std::collections::BTreeSet;

use blockraft_catalog::PinId;
use parking_lot::Mutex;

/// The new pins of replacements that this node took, at most [`PINS_MAX`]. Others wait for the sweep of all pins.
#[derive(Debug, Default)]
pub(crate) struct Successors(Mutex<BTreeSet<PinId>>);

impl Successors {
    pub(crate) fn watch(&self, pin: PinId) {
        let mut pins = self.0.lock();
        pins.insert(pin);
        if PINS_MAX < pins.len() {
            pins.pop_first();
        }
    }

    pub(crate) fn forget(&self, pin: PinId) {
        self.0.lock().remove(&pin);
    }

    pub(crate) fn all(&self) -> BTreeSet<PinId> {
        self.0.lock().clone()
    }
}

const PINS_MAX: usize = 512;
