//! Estimates the recent response time of other nodes.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;

/// A response time estimate. A slower response raises it at once; a faster response lowers it by an eighth at most.
#[derive(Debug, Default)]
pub(crate) struct ResponseTimeEstimate {
    micros: AtomicU64,
}

impl ResponseTimeEstimate {
    /// Records that a response took `time`.
    pub(crate) fn observe(&self, time: Duration) {
        let seen = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        // If another thread changes the estimate concurrently, `try_update` retries with the new value, so no sample is
        // lost.
        let faded = |micros: u64| micros - micros.div_ceil(FADING);
        let _ = self.micros.try_update(Ordering::Relaxed, Ordering::Relaxed, |micros| Some(seen.max(faded(micros))));
    }

    /// A timeout for responses: twice the estimated response time.
    pub(crate) fn timeout(&self) -> Duration {
        2 * Duration::from_micros(self.micros.load(Ordering::Relaxed))
    }
}

const FADING: u64 = 8;

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::ResponseTimeEstimate;

    #[test]
    fn the_timeout_follows_slow_responses_at_once_and_fast_ones_slowly() {
        let times = ResponseTimeEstimate::default();
        assert_eq!(times.timeout(), Duration::ZERO);
        times.observe(Duration::from_millis(300));
        assert_eq!(times.timeout(), Duration::from_millis(600));
        times.observe(Duration::from_millis(1));
        assert_eq!(times.timeout(), Duration::from_millis(525));
        (0..100).for_each(|_| times.observe(Duration::from_millis(1)));
        assert_eq!(times.timeout(), Duration::from_millis(2));
    }
}
