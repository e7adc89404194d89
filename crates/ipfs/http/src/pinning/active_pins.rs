//! Completes pins in the background, after the response has been sent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use blockraft_catalog::PinId;
use blockraft_node::{Node, Owner, PinError, ReadError};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinHandle;

use crate::connections::fair_slots::{ClientShareKey, FairRequestSlots, SlotPermit};

/// The pins that this node works on, at most [`PINS_MAX`], shared among their owners.
///
/// Further pins wait for the leader, or until a client asks again: their status says `queued` or `pinning`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ActivePins {
    pins: Arc<Mutex<BTreeSet<PinId>>>,
    owners: FairRequestSlots,
    /// The pins whose last work here ended with a failure of the bucket, at most [`PINS_MAX`].
    stalled: Arc<Mutex<BTreeMap<PinId, ReadError>>>,
}

/// A slot among the active pins.
struct ActivePinPermit {
    active_pins: ActivePins,
    pin: PinId,
    _slot: SlotPermit,
}

impl ActivePins {
    /// Starts completing a pin in the background. Returns `None` if that is already under way, or the pin's owner has
    /// used up its share.
    pub(crate) fn begin(
        &self,
        node: &Node,
        pin: PinId,
        owner: Option<&Owner>,
    ) -> Option<JoinHandle<Result<(), PinError>>> {
        let slot = self.admit(owner)?;
        if !self.lock().insert(pin) {
            return None;
        }
        let permit = ActivePinPermit { active_pins: self.clone(), pin, _slot: slot };
        let node = node.clone();
        Some(tokio::spawn(async move {
            // Move the whole permit into the task, so that it is held until the work ends.
            let permit = permit;
            let filled = node.pin_set().fill(permit.pin).await;
            permit.active_pins.note(permit.pin, &filled);
            filled
        }))
    }

    /// Returns the bucket failure, if any, that ended this node's last attempt to complete the pin.
    pub(crate) fn obstacle(&self, pin: PinId) -> Option<ReadError> {
        self.stalled.lock().get(&pin).cloned()
    }

    /// Takes a slot from the owner's share. All pins without an owner use one common share.
    fn admit(&self, owner: Option<&Owner>) -> Option<SlotPermit> {
        let client =
            owner.cloned().map_or(ClientShareKey::Address(Ipv4Addr::UNSPECIFIED.into()), ClientShareKey::Owner);
        self.owners.admit(&client, PINS_MAX)
    }

    fn note(&self, pin: PinId, filled: &Result<(), PinError>) {
        let mut stalled = self.stalled.lock();
        stalled.remove(&pin);
        if let Err(PinError::Read(error @ ReadError::Bucket { .. })) = filled {
            if stalled.len() >= PINS_MAX {
                stalled.pop_first();
            }
            stalled.insert(pin, error.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<PinId>> {
        self.pins.lock()
    }
}

impl Drop for ActivePinPermit {
    fn drop(&mut self) {
        self.active_pins.lock().remove(&self.pin);
    }
}

/// The maximum number of pins that this node works on at once. One owner can use 64 of these slots.
const PINS_MAX: usize = 85;

#[cfg(test)]
mod tests {
    use blockraft_node::Owner;

    use super::ActivePins;

    #[test]
    fn the_pins_of_one_owner_leave_slots_for_others() {
        let active_pins = ActivePins::default();
        let owner = "alice".parse::<Owner>().unwrap();
        let held: Vec<_> = std::iter::from_fn(|| active_pins.admit(Some(&owner))).collect();
        assert!(active_pins.admit(None).is_some());
        assert_eq!(held.len(), 64);
    }
}
