//! Stores the state of callers' unfinished reads and snapshots, which keeps the block store open, so that a stopping
//! member can drop it and release the store.

use core::any::Any;
use core::marker::PhantomData;
use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Values that are kept on behalf of callers, and can all be dropped when the member stops. No value is dropped while
/// the lock is held, since that may drop the entire replica.
#[derive(Default)]
pub(crate) struct ParkedValues(Mutex<ParkingSlots>);

#[derive(Default)]
struct ParkingSlots {
    values: BTreeMap<u64, Box<dyn Any + Send>>,
    last_number: u64,
    is_closed: bool,
}

impl ParkedValues {
    /// Stores `value`, and returns a ticket with which to take it back. The value is dropped if the ticket is, or at
    /// [`close`](Self::close).
    pub(crate) fn park<T: Send + 'static>(self: &Arc<Self>, value: T) -> ParkingTicket<T> {
        let value = Box::new(value);
        let mut slots = self.0.lock();
        slots.last_number += 1;
        let number = slots.last_number;
        let refused = if slots.is_closed { Some(value as _) } else { slots.values.insert(number, value) };
        drop(slots);
        drop(refused);
        ParkingTicket { parking: Arc::clone(self), number, value: PhantomData }
    }

    /// Drops all stored values, and makes `park` drop any later value immediately.
    pub(crate) fn close(&self) {
        let mut slots = self.0.lock();
        slots.is_closed = true;
        let values = core::mem::take(&mut slots.values);
        drop(slots);
        drop(values);
    }

    fn take(&self, number: u64) -> Option<Box<dyn Any + Send>> {
        self.0.lock().values.remove(&number)
    }
}

pub(crate) struct ParkingTicket<T> {
    parking: Arc<ParkedValues>,
    number: u64,
    value: PhantomData<fn() -> T>,
}

impl<T: 'static> ParkingTicket<T> {
    /// Takes the stored value back. Returns `None` after [`ParkedValues::close`].
    pub(crate) fn redeem(self) -> Option<T> {
        self.parking.take(self.number)?.downcast().ok().map(|value| *value)
    }
}

impl<T> Drop for ParkingTicket<T> {
    fn drop(&mut self) {
        drop(self.parking.take(self.number));
    }
}
