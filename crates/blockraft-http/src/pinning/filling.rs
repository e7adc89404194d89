//! Lets pins take hold of their blocks, behind the answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_catalog::PinId;
use blockraft_node::{Node, PinError, ReadError};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinHandle;

/// The pins that this node works on, at most [`PINS_MAX`].
///
/// Further pins wait for the leader, or until a client asks again: their status says `queued` or `pinning`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filling {
    pins: Arc<Mutex<BTreeSet<PinId>>>,
    /// The pins whose last work here ended with a failure of the bucket, at most [`PINS_MAX`].
    stalled: Arc<Mutex<BTreeMap<PinId, ReadError>>>,
}

/// A place among the pins under way.
struct Place {
    filling: Filling,
    pin: PinId,
}

impl Filling {
    /// Begins the work; `None` if the work is under way, or too many other pins are.
    pub(crate) fn begin(&self, node: &Node, pin: PinId) -> Option<JoinHandle<Result<(), PinError>>> {
        let mut pins = self.lock();
        if PINS_MAX <= pins.len() || !pins.insert(pin) {
            return None;
        }
        drop(pins);
        let (place, node) = (Place { filling: self.clone(), pin }, node.clone());
        Some(tokio::spawn(async move {
            // The closure takes the whole place, which stays taken until the end of the work.
            let place = place;
            let filled = node.pin_set().fill(place.pin).await;
            place.filling.note(place.pin, &filled);
            filled
        }))
    }

    /// The failure of the bucket that ended the last work on the pin here.
    pub(crate) fn obstacle(&self, pin: PinId) -> Option<ReadError> {
        self.stalled.lock().get(&pin).cloned()
    }

    fn note(&self, pin: PinId, filled: &Result<(), PinError>) {
        let mut stalled = self.stalled.lock();
        stalled.remove(&pin);
        if let Err(PinError::Read(error @ ReadError::Bucket { .. })) = filled {
            if PINS_MAX <= stalled.len() {
                stalled.pop_first();
            }
            stalled.insert(pin, error.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<PinId>> {
        self.pins.lock()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.filling.lock().remove(&self.pin);
    }
}

const PINS_MAX: usize = 64;
