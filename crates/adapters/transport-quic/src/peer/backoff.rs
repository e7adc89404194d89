//! Exponential backoff between dials, with jitter and an upper limit.

use std::time::Duration;

use rand::RngExt;

#[derive(Debug)]
pub(crate) struct Backoff {
    next: Duration,
    max: Duration,
}

impl Backoff {
    pub(crate) fn new(max: Duration) -> Self {
        Self { next: PAUSE_MIN.min(max), max }
    }

    /// Returns the next pause: a random time between half and all of the current delay, which then doubles. The jitter
    /// keeps nodes that were disconnected at the same moment from dialling at the same moment.
    pub(crate) fn pause(&mut self) -> Duration {
        let pause = self.next.mul_f64(rand::rng().random_range(0.5..=1.0));
        self.next = (self.next * 2).min(self.max);
        pause
    }

    pub(crate) fn reset(&mut self) {
        self.next = PAUSE_MIN.min(self.max);
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests;
