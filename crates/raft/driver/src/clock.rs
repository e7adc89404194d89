//! Schedules ticks at fixed intervals from a fixed origin.

use std::time::{Duration, Instant};

/// Counts the ticks that are due. Missed ticks aren't made up for: a long pause counts for a few ticks at most.
#[derive(Debug)]
pub(crate) struct TickClock {
    next: Instant,
    tick: Duration,
    per_pause_max: u32,
}

impl TickClock {
    pub(crate) fn new(now: Instant, tick: Duration, per_pause_max: u32) -> Self {
        let tick = tick.max(TICK_MIN);
        Self { next: now + tick, tick, per_pause_max: per_pause_max.max(1) }
    }

    /// When the next tick is due.
    pub(crate) const fn next(&self) -> Instant {
        self.next
    }

    /// How many ticks are due at `now`.
    pub(crate) fn due(&mut self, now: Instant) -> u32 {
        let Some(late) = now.checked_duration_since(self.next) else { return 0 };
        let due = u32::try_from(late.as_nanos() / self.tick.as_nanos()).unwrap_or(u32::MAX - 1) + 1;
        // Schedule the next tick a whole number of intervals later, to avoid drift. If that overflows `Instant`,
        // schedule it one interval from now.
        self.next =
            self.tick.checked_mul(due).and_then(|ticks| self.next.checked_add(ticks)).unwrap_or(now + self.tick);
        due.min(self.per_pause_max)
    }
}

/// The minimum tick length. A shorter tick would only waste CPU time.
const TICK_MIN: Duration = Duration::from_micros(100);
