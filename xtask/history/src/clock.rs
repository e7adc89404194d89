//! The clock of a run.
//!
//! Histories use its monotonic nanoseconds. Events use Unix time in milliseconds, for comparison with injected faults.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A monotonic clock that all times of a history refer to.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    start_unix: Duration,
    /// The time on the clock at its start.
    offset: Duration,
}

impl Clock {
    /// Starts a clock at zero.
    #[must_use]
    pub fn start() -> Self {
        let start_unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { start: Instant::now(), start_unix, offset: Duration::ZERO }
    }

    /// Starts a clock at `after_ns`, so that a continued history resumes after its last operation.
    #[must_use]
    pub fn continued(after_ns: u64) -> Self {
        Self { offset: Duration::from_nanos(after_ns), ..Self::start() }
    }

    /// Nanoseconds since time zero, monotonic.
    #[must_use]
    pub fn now_ns(&self) -> u64 {
        u64::try_from((self.offset + self.start.elapsed()).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Converts a time on the clock to milliseconds since 1970, unaffected by later changes of the system time.
    #[must_use]
    pub fn unix_ms(&self, at_ns: u64) -> u64 {
        let at = self.start_unix + Duration::from_nanos(at_ns).saturating_sub(self.offset);
        u64::try_from(at.as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::Clock;

    #[test]
    fn a_continued_clock_is_late_and_its_calendar_is_not() {
        let clock = Clock::continued(5_000_000_000_000);
        let now_ns = clock.now_ns();
        assert!((5_000_000_000_000..5_060_000_000_000).contains(&now_ns));
        let unix_ms = Clock::start().unix_ms(0);
        assert!(unix_ms.abs_diff(clock.unix_ms(now_ns)) < 60_000);
    }
}
