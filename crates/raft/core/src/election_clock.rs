//! The ticks since a leader was heard, against a timeout drawn anew for each campaign.
//!
//! The deadline is measured from a fixed origin, the last sign of a leader, and carries a seeded jitter, so that
//! members don't fall into step.

use crate::config::Options;
use crate::rng::SeededRng;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ElectionClock {
    /// Ticks since the origin; never beyond `timeout`.
    elapsed: u32,
    timeout: u32,
    /// The timeouts in force: as configured, or longer.
    min: u32,
    max: u32,
    configured: (u32, u32),
    rng: SeededRng,
}

/// The result of a tick.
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
        // A member that just started has no leader to wait for: only the jitter remains of the timeout.
        Self { elapsed: min.min(timeout - 1), timeout, min, max, configured: (min, max), rng }
    }

    pub(crate) fn tick(&mut self) -> TickOutcome {
        assert!(self.elapsed <= self.timeout, "an expired election timer must be reset before the next tick");
        if self.elapsed < self.timeout {
            self.elapsed += 1;
        }
        if self.elapsed < self.timeout { TickOutcome::Lasts } else { TickOutcome::Over }
    }

    /// A leader was heard, or a vote given: the origin is now.
    pub(crate) const fn rewind(&mut self) {
        self.elapsed = 0;
    }

    /// A new wait begins, with a new timeout.
    pub(crate) fn redraw(&mut self) {
        self.elapsed = 0;
        self.timeout = self.rng.between(self.min, self.max);
    }

    /// An election takes `ticks` here. Timeouts leave room for one election, and are so far apart that two members
    /// rarely begin together.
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

    /// The timeouts where an election takes `ticks`.
    fn timeouts(&self, ticks: u32) -> (u32, u32) {
        let min = self.configured.0.max(ticks.saturating_add(ticks / 2));
        (min, self.configured.1.max(min.saturating_add(ticks.saturating_mul(2))))
    }

    /// The longest timeout in force.
    pub(crate) const fn longest(&self) -> u32 {
        self.max
    }

    /// Whether the origin is less than the shortest election timeout ago (thesis 4.2.3).
    pub(crate) const fn within_minimum(&self) -> bool {
        self.elapsed < self.min
    }
}
