//! Detects forward jumps of a member's wall clock. Requiring a majority of clocks doesn't protect a single node, or
//! members that share one wrong time server.

use core::time::Duration;

use tracing::warn;

/// Compares the wall clock, in milliseconds since 1970, with the monotonic clock.
#[derive(Debug)]
pub(crate) struct ClockJumpDetector {
    lasts: Duration,
    start: (Duration, u64),
    /// The last readings of both clocks that were accepted as correct.
    believed: (Duration, u64),
    /// Since when the wall clock has been ahead, and by how much.
    jump: Option<(Duration, u64)>,
    has_warned: bool,
}

impl ClockJumpDetector {
    pub(crate) const fn new(now: Duration, wall: u64, lasts: Duration) -> Self {
        Self { lasts, start: (now, wall), believed: (now, wall), jump: None, has_warned: false }
    }

    /// Takes a reading of both clocks.
    pub(crate) fn note(&mut self, now: Duration, wall: u64) {
        let passed = u64::try_from(now.saturating_sub(self.believed.0).as_millis()).unwrap_or(u64::MAX);
        let lead = wall.saturating_sub(self.believed.1.saturating_add(passed));
        if lead.saturating_sub(self.jump.map_or(0, |(_, lead)| lead)) > JUMP_MIN {
            self.jump = Some((now, lead));
        }
        if lead <= JUMP_MIN || self.jump.is_some_and(|(since, _)| self.lasts <= now.saturating_sub(since)) {
            self.believed = (now, wall);
            self.jump = None;
        }
    }

    /// Whether the member may report its wall clock now. `expiry` is the expiry time of the first pin that is due.
    pub(crate) fn allows(&mut self, now: Duration, expiry: u64) -> bool {
        // Delay expiry for a pin that was long overdue at startup, as after a clock jump: a jump before the start can't
        // be told from a long outage, or from the restore of an old backup.
        let overdue = (self.start.1.saturating_sub(expiry) > OVERDUE_MIN).then_some(self.start.0);
        let since = self.jump.map(|(since, _)| since).or(overdue);
        let left = since.map_or(Duration::ZERO, |since| self.lasts.saturating_sub(now.saturating_sub(since)));
        if !core::mem::replace(&mut self.has_warned, !left.is_zero()) && self.has_warned {
            warn!(seconds = left.as_secs(), clock_jumped = self.jump.is_some(), "expiry_delayed");
        }
        left.is_zero()
    }
}

/// A forward step of the wall clock counts as a jump if it exceeds this. This constant and the next are in
/// milliseconds.
const JUMP_MIN: u64 = 60_000;
const OVERDUE_MIN: u64 = 600_000;

#[cfg(test)]
mod tests {
    use super::{ClockJumpDetector, Duration};

    const DAY: u64 = 86_400_000;

    /// For each reading, returns whether the detector allows the expiry time `expiry`. A reading is the seconds since
    /// the start, and the days by which the wall clock is ahead.
    fn allowed<const N: usize>(expiry: u64, readings: [(u64, u64); N]) -> [bool; N] {
        let mut doubt = ClockJumpDetector::new(Duration::ZERO, DAY, Duration::from_secs(100));
        readings.map(|(seconds, days)| {
            doubt.note(Duration::from_secs(seconds), DAY + seconds * 1_000 + days * DAY);
            doubt.allows(Duration::from_secs(seconds), expiry)
        })
    }

    #[test]
    fn a_clock_that_jumps_ahead_is_withheld_until_it_is_back_or_has_lasted() {
        assert_eq!(allowed(DAY, [(1, 0), (2, 1), (3, 0)]), [true, false, true]);
        assert_eq!(allowed(DAY, [(1, 1), (100, 1), (101, 1), (102, 1)]), [false, false, true, true]);
        assert_eq!(allowed(DAY, [(1, 1), (100, 2), (101, 2), (200, 2)]), [false, false, false, true]);
    }

    #[test]
    fn pins_that_are_long_overdue_at_the_start_wait() {
        assert_eq!(allowed(0, [(1, 0), (100, 0)]), [false, true]);
        assert_eq!(allowed(DAY - 5_000, [(1, 0)]), [true]);
    }
}
