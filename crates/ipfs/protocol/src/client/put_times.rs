//! Latency histograms for the stages of a node's put requests.

use core::time::Duration;

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

/// The latency of each stage of a node's put requests, since its process started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutStageLatencies {
    /// The latencies of each stage of a put; at most [`STAGES_MAX`] stages.
    #[serde(deserialize_with = "bounded::vec::<_, _, STAGES_MAX>")]
    pub stages: Vec<PutStageDurations>,
}

/// The latency histogram of one stage of put requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutStageDurations {
    /// The stage's name, at most [`STAGE_BYTES_MAX`] bytes. Later releases may report different stages.
    #[serde(deserialize_with = "bounded::text::<_, STAGE_BYTES_MAX>")]
    pub stage: String,
    /// The stage's latency histogram.
    pub times: Histogram,
}

/// A latency histogram. Bucket `n` (also called a step) has an upper bound of 2^((n + 1) / 2) microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// The number of samples in each histogram bucket; at most [`STEPS`](Self::STEPS) buckets.
    #[serde(deserialize_with = "bounded::vec::<_, _, { Histogram::STEPS }>")]
    pub counts: Vec<u64>,
}

/// The maximum number of stages in a response.
pub const STAGES_MAX: usize = 16;

/// The maximum length of a stage's name, in bytes.
pub const STAGE_BYTES_MAX: usize = 32;

impl Histogram {
    /// The number of histogram buckets. The last bucket also counts all longer durations, of more than half an hour.
    pub const STEPS: usize = 64;

    /// Returns the index of the histogram bucket for `time`.
    #[must_use]
    pub fn step_of(time: Duration) -> usize {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1);
        let octave = micros.ilog2();
        // Each power of two has two buckets, split at 2^octave * sqrt(2). Compare the squares to avoid floating point.
        let is_upper = 1_u128 << (2 * octave + 1) < u128::from(micros) * u128::from(micros);
        (2 * octave as usize + usize::from(is_upper)).min(Self::STEPS - 1)
    }

    /// Returns the total number of samples.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Returns an upper bound for the quantile `share` (0 to 1), accurate to a factor of 1.42; zero for an empty
    /// histogram.
    #[must_use]
    pub fn quantile(&self, share: f64) -> Duration {
        let wanted = (self.count() as f64 * share).ceil().max(1.0) as u64;
        let mut seen = 0_u64;
        for (step, count) in self.counts.iter().enumerate() {
            seen = seen.saturating_add(*count);
            if wanted <= seen {
                return end_of(step);
            }
        }
        Duration::ZERO
    }

    /// Returns the upper bound and sample count of each non-empty bucket, in ascending order.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> + '_ {
        let steps = self.counts.iter().take(Self::STEPS).enumerate();
        steps.filter(|(_, count)| **count > 0).map(|(step, count)| (end_of(step), *count))
    }

    /// The durations counted since `earlier`, an older histogram of the same process.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        let before = |step: usize| earlier.counts.get(step).copied().unwrap_or(0);
        let counts = self.counts.iter().enumerate().map(|(step, count)| count.saturating_sub(before(step)));
        Self { counts: counts.collect() }
    }
}

/// Returns the upper bound of the histogram bucket `step`.
fn end_of(step: usize) -> Duration {
    Duration::from_secs_f64(2_f64.powf((step + 1) as f64 / 2.0) / 1e6)
}
