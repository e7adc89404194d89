//! Measures how long this member's state machine takes for a command, and how many of the commands this member sent.

use core::time::Duration;

use blockraft_types::LogIndex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The measurement of one apply call of the state machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApplySample {
    pub(crate) time: Duration,
    pub(crate) commands: usize,
    /// How many of the applied commands were sent by this member.
    pub(crate) own_commands: usize,
    pub(crate) last: LogIndex,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ApplyCost {
    /// The fixed time of an apply call, independent of its size.
    pub(crate) fixed: Duration,
    /// The mean time of a command, including its part of the fixed cost.
    pub(crate) per_command: Duration,
}

#[derive(Debug)]
pub(crate) struct ApplyCostEstimator {
    /// The time constant of the exponential decay of older measurements.
    memory: Duration,
    updated: Option<Instant>,
    sums: RegressionSums,
    /// The estimated fixed time of an apply call, in seconds. `None` until calls with different numbers of commands
    /// have been measured.
    fixed: Option<f64>,
    was_surprised: bool,
}

/// Weighted sums over the measured apply calls, for a least-squares fit of a call's duration to its number of commands.
#[derive(Debug, Default)]
struct RegressionSums {
    applies: f64,
    commands: f64,
    own_commands: f64,
    seconds: f64,
    commands_squared: f64,
    commands_by_seconds: f64,
}

impl ApplyCost {
    pub(crate) fn max(self, other: Self) -> Self {
        Self { fixed: self.fixed.max(other.fixed), per_command: self.per_command.max(other.per_command) }
    }
}

impl ApplyCostEstimator {
    pub(crate) fn new(memory: Duration) -> Self {
        Self { memory, updated: None, sums: RegressionSums::default(), fixed: None, was_surprised: false }
    }

    pub(crate) fn record(&mut self, apply: ApplySample, now: Instant) {
        if apply.commands == 0 {
            return;
        }
        let commands = apply.commands as f64;
        let seconds = self.without_outlier(commands, apply.time.as_secs_f64());
        let weight = self.weight(now);
        let add = |sum: &mut f64, value: f64| *sum = *sum * weight + value;
        add(&mut self.sums.applies, 1.0);
        add(&mut self.sums.commands, commands);
        add(&mut self.sums.own_commands, apply.own_commands as f64);
        add(&mut self.sums.seconds, seconds);
        add(&mut self.sums.commands_squared, commands * commands);
        add(&mut self.sums.commands_by_seconds, commands * seconds);
        self.fixed = self.sums.intercept().or(self.fixed).map(|fixed| fixed.min(seconds));
        self.updated = Some(now);
    }

    /// The estimated cost, or `None` before the first command.
    pub(crate) fn cost(&self) -> Option<ApplyCost> {
        let per_command = Duration::try_from_secs_f64(self.sums.seconds / self.sums.commands).ok()?;
        Some(ApplyCost { fixed: Duration::try_from_secs_f64(self.fixed.unwrap_or(0.0)).ok()?, per_command })
    }

    pub(crate) const fn knows_fixed_cost(&self) -> bool {
        self.fixed.is_some()
    }

    pub(crate) fn recent_commands(&self, now: Instant) -> f64 {
        self.sums.commands * self.weight(now)
    }

    /// This member's share of the recent commands. It returns to `idle_share` when the group has little to do, so that
    /// the shares of members that begin together add up to one.
    pub(crate) fn own_share(&self, idle_share: f64, per_command: Duration, now: Instant) -> f64 {
        let seconds_each = per_command.as_secs_f64() * self.weight(now);
        let idle = self.memory.as_secs_f64() * IDLE_WORK;
        (self.sums.own_commands * seconds_each + idle_share * idle) / (self.sums.commands * seconds_each + idle)
    }

    /// The other members' share of the recent commands. It returns to zero when the group has little to do.
    pub(crate) fn others_share(&self, per_command: Duration, now: Instant) -> f64 {
        (1.0 - self.own_share(1.0, per_command, now)).max(0.0)
    }

    /// Caps an unexpectedly long apply time, since the apply may have been blocked by a concurrent read. Only the
    /// second slow apply in a row counts in full.
    fn without_outlier(&mut self, commands: f64, seconds: f64) -> f64 {
        if self.updated.is_none() {
            return seconds;
        }
        let plausible = 2.0 * self.sums.seconds * (commands / self.sums.commands).max(1.0 / self.sums.applies);
        let was_surprised = core::mem::replace(&mut self.was_surprised, plausible < seconds);
        if was_surprised { seconds } else { seconds.min(plausible) }
    }

    /// Returns the factor by which the sums of earlier measurements have decayed since their last update.
    fn weight(&self, now: Instant) -> f64 {
        let age = self.updated.map_or(Duration::ZERO, |updated| now.saturating_duration_since(updated));
        (-age.as_secs_f64() / self.memory.as_secs_f64()).exp()
    }
}

impl RegressionSums {
    /// Estimates the fixed time of an apply call in seconds, as the intercept of the regression line. `None` if the
    /// batch sizes vary too little.
    fn intercept(&self) -> Option<f64> {
        let commands = self.commands / self.applies;
        let seconds = self.seconds / self.applies;
        let variance = self.commands_squared / self.applies - commands * commands;
        let covariance = self.commands_by_seconds / self.applies - commands * seconds;
        let is_telling = (SPREAD_MIN * commands).powi(2) < variance;
        is_telling.then(|| (seconds - commands * (covariance / variance).max(0.0)).max(0.0))
    }
}

/// The weight of the idle default in `own_share`: in a group that is busy for this fraction of the time, the default
/// and the measured share count equally. The first batches of a writer in a group of up to eight members are more work
/// than that, so its share grows within one round trip.
const IDLE_WORK: f64 = 1.0 / 32.0;

/// The minimum standard deviation of the batch sizes, as a share of their mean, for estimating the fixed cost. Noise in
/// the times is then amplified at most eight times in that estimate.
const SPREAD_MIN: f64 = 1.0 / 8.0;

#[cfg(test)]
pub(crate) mod tests {
    use super::{ApplyCostEstimator, ApplySample, Duration, Instant, LogIndex};

    /// Returns an estimator that has recorded consecutive apply calls, each given as its number of commands and its
    /// duration in milliseconds.
    fn estimator(applies: &[(usize, u64)]) -> (ApplyCostEstimator, Instant) {
        let mut estimator = ApplyCostEstimator::new(Duration::from_secs(5));
        let mut now = Instant::now();
        for &(commands, milliseconds) in applies {
            let time = Duration::from_millis(milliseconds);
            now += time;
            estimator.record(ApplySample { time, commands, own_commands: commands, last: LogIndex(1) }, now);
        }
        (estimator, now)
    }

    #[test]
    pub(crate) fn only_applies_of_different_sizes_reveal_a_fixed_cost() {
        let fixed = |applies| estimator(applies).0.cost().unwrap().fixed.as_secs_f64();
        assert!(fixed(&[(50, 500); 9]) < 1e-6);
        assert!(fixed(&[(50, 500), (100, 1_000), (50, 500)]) < 1e-6);
        assert!((fixed(&[(50, 450), (100, 500), (50, 450)]) - 0.4).abs() < 1e-6);
    }

    #[test]
    pub(crate) fn one_slow_apply_counts_little_and_a_second_in_full() {
        let per_command = |applies| estimator(applies).0.cost().unwrap().per_command.as_millis();
        assert!(per_command(&[(1, 10), (1, 10), (1, 5_000)]) <= 20);
        assert!(per_command(&[(1, 10), (1, 10), (1, 5_000), (1, 5_000)]) > 2_000);
    }

    #[test]
    pub(crate) fn measurements_expire() {
        let (estimator, now) = estimator(&[(100, 1_000); 9]);
        let cost = Duration::from_millis(10);
        let later = now + Duration::from_secs(60);
        assert!(estimator.own_share(0.2, cost, now) > 0.9 && estimator.recent_commands(now) > 100.0);
        assert!(estimator.own_share(0.2, cost, later) < 0.21 && estimator.recent_commands(later) < 1.0);
    }
}
