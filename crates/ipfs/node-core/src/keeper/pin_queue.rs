//! The pins that wait for one chore, in bounded memory.

use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_catalog::PinId;

use crate::keeper::tasks::{PinTaskState, NextRun};

#[derive(Debug, Default)]
pub(crate) struct PinQueue {
    /// The queued pins, and those under way, each with whether it has changed since its last turn began.
    pins: BTreeMap<PinId, bool>,
    queue: BTreeMap<(Duration, PinId), PinTaskState>,
    /// Whether a pin was left out, which only a scan finds again.
    pub(crate) has_overflowed: bool,
}

impl PinQueue {
    pub(crate) fn add(&mut self, pin: PinId, due: Duration) {
        if PINS_MAX <= self.pins.len() {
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
    pub(crate) fn settle(&mut self, pin: PinId, memory: PinTaskState, next: NextRun, now: Duration) {
        let rest = match next {
            NextRun::After(rest) => rest,
            NextRun::Done if self.pins.get(&pin) == Some(&true) => Duration::ZERO,
            NextRun::Stuck(rest) if self.has_room() => rest.max(TIME_PER_STUCK_PIN * self.pins.len() as u32),
            NextRun::Stuck(_) | NextRun::Done => {
                self.has_overflowed |= next != NextRun::Done;
                self.pins.remove(&pin);
                return;
            }
        };
        self.queue.insert((now + rest, pin), memory);
    }

    /// Whether stuck pins may stay, and a scan may add pins. The other places are for pins that change.
    pub(crate) fn has_room(&self) -> bool {
        self.pins.len() <= PINS_MAX / 2
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pins.is_empty()
    }
}

const PINS_MAX: usize = 32_768;

/// Limits the rate of looks at stuck pins: the put of a block changes no pin, so only a look finds the block.
const TIME_PER_STUCK_PIN: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use blockraft_types::LogIndex;

    use super::{PinQueue, Duration, NextRun, PINS_MAX, PinId};

    fn pin(number: usize) -> PinId {
        PinId { opened: LogIndex(1), number: number as u32 }
    }

    #[test]
    fn stuck_pins_leave_room_for_a_new_pin() {
        let (mut agenda, now) = (PinQueue::default(), Duration::ZERO);
        (0..PINS_MAX).for_each(|number| agenda.add(pin(number), now));
        assert!(!agenda.has_overflowed);
        agenda.add(pin(PINS_MAX), now);
        assert!(agenda.has_overflowed && agenda.pins.len() == PINS_MAX);
        while let Some((pin, memory)) = agenda.take(now) {
            agenda.settle(pin, memory, NextRun::Stuck(now), now);
        }
        assert!(agenda.has_room());
        agenda.add(pin(PINS_MAX), now);
        assert_eq!(agenda.take(now).unwrap().0, pin(PINS_MAX));
    }

    #[test]
    fn a_change_during_the_last_turn_brings_another_turn() {
        let (mut agenda, now) = (PinQueue::default(), Duration::ZERO);
        agenda.add(pin(0), now);
        let (pin, memory) = agenda.take(now).unwrap();
        agenda.add(pin, now);
        agenda.settle(pin, memory, NextRun::Done, now);
        assert!(agenda.take(now).is_some());
        agenda.settle(pin, memory, NextRun::Done, now);
        assert!(agenda.is_empty());
    }

    #[test]
    fn a_pin_with_endless_work_takes_turns_with_others() {
        let mut agenda = PinQueue::default();
        (0..2).for_each(|number| agenda.add(pin(number), Duration::ZERO));
        let turns = [1, 2, 3, 4].map(Duration::from_secs).map(|now| {
            let (pin, memory) = agenda.take(now).unwrap();
            agenda.settle(pin, memory, NextRun::After(Duration::ZERO), now);
            pin.number
        });
        assert_eq!(turns, [0, 1, 0, 1]);
    }
}
