//! The election timer: counts the ticks since the last contact with a leader, against a random timeout drawn for each
//! campaign.
//!
//! The deadline is measured from a fixed origin, the last sign of a leader, and has a seeded jitter, so that members
//! don't time out together.

use crate::config::Options;
use crate::rng::SeededRng;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ElectionClock {
    /// Ticks since the timer was last restarted; at most `timeout`.
    elapsed: u32,
    timeout: u32,
    /// The shortest election timeout in effect, in ticks. `min` and `max` are the configured range, or longer if
    /// elections are slow.
    min: u32,
    max: u32,
    configured: (u32, u32),
    rng: SeededRng,
}

/// Whether the election timeout has expired with this tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TickOutcome {
    Lasts,
    Over,
}

impl ElectionClock {
    pub(crate) fn new(options: &Options, seed: u64) -> Self {
        let min = options.election_ticks_min;
        let max = options.election_ticks_max;
        let mut rng = SeededRng::new(seed);
        let timeout = rng.between(min, max);
        // Start with the minimum timeout already elapsed: a member that has just started knows no leader to wait for,
        // so only the random part of the timeout remains.
        Self { elapsed: min.min(timeout - 1), timeout, min, max, configured: (min, max), rng }
    }

    pub(crate) fn tick(&mut self) -> TickOutcome {
        assert!(self.elapsed <= self.timeout, "an expired election timer must be reset before the next tick");
        if self.elapsed < self.timeout {
            self.elapsed += 1;
        }
        if self.elapsed < self.timeout { TickOutcome::Lasts } else { TickOutcome::Over }
    }

    /// Restarts the timer, after hearing from a leader or granting a vote.
    pub(crate) const fn rewind(&mut self) {
        self.elapsed = 0;
    }

    /// Restarts the election timer with a new random timeout.
    pub(crate) fn redraw(&mut self) {
        self.elapsed = 0;
        self.timeout = self.rng.between(self.min, self.max);
    }

    /// Adapts the election timeouts to a measured election duration of `ticks`. The minimum allows time for one
    /// election, and the range is wide enough that two members rarely campaign together.
    pub(crate) fn allow(&mut self, ticks: u32) {
        let (min, max) = self.timeouts(ticks);
        if (self.min, self.max) == (min, max) {
            return;
        }
        self.min = min;
        self.max = max;
        if !(min..=max).contains(&self.timeout) {
            self.timeout = self.rng.between(min, max).max(self.elapsed.saturating_add(1));
        }
    }

    /// Returns the shortest and the longest election timeout to use if an election is estimated to take `ticks`.
    fn timeouts(&self, ticks: u32) -> (u32, u32) {
        let min = self.configured.0.max(ticks.saturating_add(ticks / 2));
        (min, self.configured.1.max(min.saturating_add(ticks.saturating_mul(2))))
    }

    /// The longest election timeout currently in effect, in ticks.
    pub(crate) const fn longest(&self) -> u32 {
        self.max
    }

    /// Whether less than the shortest election timeout has passed since the timer was restarted (thesis 4.2.3).
    pub(crate) const fn within_minimum(&self) -> bool {
        self.elapsed < self.min
    }
}
