//! The queue of pins that wait for one task, in bounded memory.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::PinId;

use crate::keeper::tasks::{PinTaskNextRun, PinTaskState};

#[derive(Debug, Default)]
pub(crate) struct PinQueue {
    /// The queued pins and those in progress, each with whether it has changed since the task last started on it.
    pins: BTreeMap<PinId, bool>,
    queue: BTreeMap<(Duration, PinId), PinTaskState>,
    /// Whether a pin was left out because the queue was full. Only a scan finds such a pin again.
    pub(crate) has_overflowed: bool,
}

impl PinQueue {
    pub(crate) fn add(&mut self, pin: PinId, due: Duration) {
        if self.pins.len() >= PINS_MAX {
            self.has_overflowed = true;
        } else if self.pins.insert(pin, true).is_none() {
            self.queue.insert((due, pin), PinTaskState::default());
        }
    }

    /// The pin that has been due for the longest time.
    pub(crate) fn take(&mut self, now: Duration) -> Option<(PinId, PinTaskState)> {
        let ((_, pin), memory) = self.queue.first_entry().filter(|first| first.key().0 <= now)?.remove_entry();
        self.pins.insert(pin, false);
        Some((pin, memory))
    }

    /// Reschedules or drops a pin after an attempt.
    pub(crate) fn settle(&mut self, pin: PinId, memory: PinTaskState, next: PinTaskNextRun, now: Duration) {
        let rest = match next {
            PinTaskNextRun::After(rest) => rest,
            PinTaskNextRun::Done if self.pins.get(&pin) == Some(&true) => Duration::ZERO,
            PinTaskNextRun::Stuck(rest) if self.has_capacity() => rest.max(TIME_PER_STUCK_PIN * self.pins.len() as u32),
            PinTaskNextRun::Stuck(_) | PinTaskNextRun::Done => {
                self.has_overflowed |= next != PinTaskNextRun::Done;
                self.pins.remove(&pin);
                return;
            }
        };
        self.queue.insert((now + rest, pin), memory);
    }

    /// Whether the queue is at most half full. Only then may pins that can't advance stay queued, and may a scan of all
    /// pins add more. The other half is reserved for pins that change.
    pub(crate) fn has_capacity(&self) -> bool {
        self.pins.len() <= PINS_MAX / 2
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pins.is_empty()
    }
}

const PINS_MAX: usize = 32_768;

/// The minimum polling interval of a stuck pin is this time multiplied by the queue's length. Polling is needed because
/// storing a missing block doesn't count as a change of the pin.
const TIME_PER_STUCK_PIN: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use blockraft_types::LogIndex;

    use super::{Duration, PINS_MAX, PinId, PinQueue, PinTaskNextRun};

    fn pin(number: usize) -> PinId {
        PinId { opened: LogIndex(1), number: number as u32 }
    }

    #[test]
    fn stuck_pins_leave_capacity_for_a_new_pin() {
        let mut pin_queue = PinQueue::default();
        let now = Duration::ZERO;
        (0..PINS_MAX).for_each(|number| pin_queue.add(pin(number), now));
        assert!(!pin_queue.has_overflowed);
        pin_queue.add(pin(PINS_MAX), now);
        assert!(pin_queue.has_overflowed && pin_queue.pins.len() == PINS_MAX);
        while let Some((pin, memory)) = pin_queue.take(now) {
            pin_queue.settle(pin, memory, PinTaskNextRun::Stuck(now), now);
        }
        assert!(pin_queue.has_capacity());
        pin_queue.add(pin(PINS_MAX), now);
        assert_eq!(pin_queue.take(now).unwrap().0, pin(PINS_MAX));
    }

    #[test]
    fn a_change_during_the_last_round_brings_another_round() {
        let mut pin_queue = PinQueue::default();
        let now = Duration::ZERO;
        pin_queue.add(pin(0), now);
        let (pin, memory) = pin_queue.take(now).unwrap();
        pin_queue.add(pin, now);
        pin_queue.settle(pin, memory, PinTaskNextRun::Done, now);
        assert!(pin_queue.take(now).is_some());
        pin_queue.settle(pin, memory, PinTaskNextRun::Done, now);
        assert!(pin_queue.is_empty());
    }

    #[test]
    fn a_pin_with_endless_work_takes_turns_with_others() {
        let mut pin_queue = PinQueue::default();
        (0..2).for_each(|number| pin_queue.add(pin(number), Duration::ZERO));
        let rounds = [1, 2, 3, 4].map(Duration::from_secs).map(|now| {
            let (pin, memory) = pin_queue.take(now).unwrap();
            pin_queue.settle(pin, memory, PinTaskNextRun::After(Duration::ZERO), now);
            pin.number
        });
        assert_eq!(rounds, [0, 1, 0, 1]);
    }
}
