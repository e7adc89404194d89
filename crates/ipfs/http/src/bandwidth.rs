//! Computes receive and send rates from byte counters that are sampled on demand.

use std::time::{Duration, Instant};

/// The latest sample of the received and sent byte counters, and the rates computed from it. Both counters start at
/// zero.
#[derive(Debug)]
pub(crate) struct BandwidthMeter {
    time: Instant,
    totals: [u64; 2],
    rates: [f64; 2],
}

impl BandwidthMeter {
    pub(crate) const fn since(time: Instant) -> Self {
        Self { time, totals: [0; 2], rates: [0.0; 2] }
    }

    /// Samples the counters, and returns the bytes per second since the previous sample. Calls within a second of that
    /// sample return the previous rates.
    pub(crate) fn rates(&mut self, time: Instant, totals: [u64; 2]) -> [f64; 2] {
        let passed = time.saturating_duration_since(self.time);
        if passed >= READING_PAUSE {
            let rate = |now: u64, before| now.saturating_sub(before) as f64 / passed.as_secs_f64();
            *self = Self { time, totals, rates: [rate(totals[0], self.totals[0]), rate(totals[1], self.totals[1])] };
        }
        self.rates
    }
}

const READING_PAUSE: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::{BandwidthMeter, Duration, Instant};

    #[test]
    fn a_rate_covers_the_time_since_the_previous_reading() {
        let start = Instant::now();
        let mut bandwidth = BandwidthMeter::since(start);
        for (seconds, totals, rates) in [(2, [10, 20], [5, 10]), (2, [50, 20], [5, 10]), (4, [50, 20], [20, 0])] {
            assert_eq!(bandwidth.rates(start + Duration::from_secs(seconds), totals).map(|rate| rate as u64), rates);
        }
    }
}
