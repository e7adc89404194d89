//! The clock that decides when restore points expire.
//!
//! A forward clock jump shortens the retention of earlier points by at most a minute, because the leader waits a full
//! retention period before it trusts the jump. Idle time before an election looks like a jump, so points may be kept
//! longer. A new leader trusts the timestamp of the newest point.
//!
//! Timestamps never decrease, and future-dated points don't expire until real time catches up, although a purge can
//! remove them. `bucket status` reports a timestamp that is more than five minutes ahead.

/// The clock for expiring restore points. It accepts a forward jump only after a full restore period, when all points
/// from before the jump are certainly old enough to expire.
#[derive(Debug)]
pub(crate) struct RetentionClock {
    /// The last reading of the system clock, in seconds since 1970.
    read: u64,
    /// The trusted time: the system time without the forward jumps that haven't been accepted yet.
    believed: u64,
    /// The number of seconds since the first clock jump that hasn't been accepted yet.
    doubted_for: u64,
}

impl RetentionClock {
    /// Starts the clock at the time of the `newest` restore point. A new leader can't tell idle time since then from a
    /// clock jump, which would expire restore points early.
    pub(crate) const fn new(newest: u64) -> Self {
        Self { read: newest, believed: newest, doubted_for: 0 }
    }

    /// Takes the clock reading `now`, and returns the trusted time, which is never later than `now`.
    pub(crate) fn advance(&mut self, now: u64, period: u64) -> u64 {
        let step = now.saturating_sub(self.read).min(STEP_SECONDS_MAX);
        self.believed = self.believed.saturating_add(step);
        self.read = now;
        self.doubted_for += step;
        if now <= self.believed || period <= self.doubted_for {
            self.believed = now;
            self.doubted_for = 0;
        }
        self.believed
    }
}

/// The maximum number of seconds between two clock readings. A larger difference counts as a clock jump.
const STEP_SECONDS_MAX: u64 = 60;

#[cfg(test)]
mod tests {
    use super::RetentionClock;

    #[test]
    fn a_leap_counts_only_after_the_period() {
        let mut clock = RetentionClock::new(1_000);
        let times = [9_000, 1_010, 1_050, 9_000, 9_050, 9_100, 9_150].map(|now| clock.advance(now, 200));
        assert_eq!(times, [1_060, 1_010, 1_050, 1_110, 1_160, 1_210, 9_150]);
    }
}
