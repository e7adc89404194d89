//! The measured speed of a supplier, and the number of blocks that a fetch requests from it at once.

use core::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct SupplierRate {
    /// The shortest time from a request to the arrival of its block.
    latency: Duration,
    /// The delay that each request in flight adds to the supplier's response time, as a moving average.
    gap: Duration,
    /// The earliest time at which the supplier's next block could be expected to arrive.
    due: Instant,
    in_flight: u32,
    window: u32,
    window_max: u32,
}

impl SupplierRate {
    pub(super) fn new(wants_max: usize) -> Self {
        let window_max = u32::try_from(wants_max).unwrap_or(u32::MAX);
        let due = Instant::now();
        Self { latency: LATENCY_MAX, gap: Duration::ZERO, due, in_flight: 0, window: FIRST_WINDOW, window_max }
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.in_flight < self.window.min(self.window_max)
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.in_flight > 0
    }

    /// Estimates how long an additional block request would take. The estimate grows while the supplier is silent.
    pub(super) fn forecast(&self, now: Instant) -> Duration {
        let late = if self.is_busy() { now - self.due } else { Duration::ZERO };
        self.latency + self.gap.max(late) * (self.in_flight + 1)
    }

    /// Updates the latency estimate after a probe has delivered its block. That takes up to two round trips, so only
    /// half of `took` counts.
    pub(super) fn probed(&mut self, took: Duration) {
        self.latency = self.latency.min(took / 2);
    }

    pub(super) fn begin(&mut self, now: Instant) {
        if !self.is_busy() {
            self.due = now + self.latency;
        }
        self.in_flight += 1;
    }

    pub(super) const fn end(&mut self) {
        self.in_flight -= 1;
    }

    pub(super) fn delivered(&mut self, took: Duration, now: Instant) {
        self.latency = self.latency.min(took);
        self.gap = (7 * self.gap + (now - self.due).min(took - self.latency)) / 8;
        self.due = now;
        if took < 2 * self.latency + QUEUE_TIME_MAX {
            self.window = (self.window + 3).min(self.window_max);
        } else {
            self.narrow();
        }
    }

    /// Records that a block requested from this supplier arrived from another supplier first, and shrinks the request
    /// window.
    pub(super) fn overtaken(&mut self, now: Instant) {
        self.gap = self.gap.max(now - self.due);
        self.narrow();
    }

    /// Shrinks the request window to one block after a failure. Kubo sends several blocks concurrently, and on a very
    /// slow link aborts all of them before one is complete.
    pub(super) const fn failed(&mut self) {
        self.window = 1;
    }

    /// Shrinks the request window by an eighth, rounded down, so a window of fewer than eight blocks is unchanged.
    const fn narrow(&mut self) {
        self.window -= self.window / 8;
    }
}

const FIRST_WINDOW: u32 = 64;

/// The queueing delay at a supplier above which the request window shrinks. A longer queue gains nothing, and delays
/// other fetches from that supplier.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(3);

const LATENCY_MAX: Duration = Duration::from_secs(10);
