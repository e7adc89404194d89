//! The parameters of a run with a keeper.

use crate::parameters::RunParameters;
use crate::rng::SeededRng;
use crate::time::Time;
use crate::upkeep::checker::Checker;
use crate::upkeep::clocks::WallClocks;
use crate::upkeep::library::WorkloadData;

#[derive(Debug)]
pub(crate) struct Upkeep {
    /// The keeper waits for seconds, so the nodes' clocks run so many times as fast as the run's.
    pub(crate) speed: u32,
    /// Users outlast the faults, which leave many runs little time with a leader.
    pub(crate) users_end: Time,
    pub(crate) seed: u64,
    pub(crate) checker: Checker,
    pub(crate) library: WorkloadData,
    /// Whether catalog comparisons get corrupt reports.
    pub(crate) has_alarms: bool,
    /// In a run with owners.
    pub(crate) clocks: Option<WallClocks>,
}

impl Upkeep {
    pub(crate) fn draw(rng: &mut SeededRng, parameters: &RunParameters) -> Self {
        let second = rng.between(40_000, 100_000) + parameters.latency.min + parameters.log_sync.min;
        Self {
            speed: (1_000_000 / second).max(1) as u32,
            users_end: Time(parameters.fault_duration + rng.below(40) * second),
            seed: rng.below(1 << 48),
            checker: Checker::default(),
            library: WorkloadData::default(),
            has_alarms: rng.permille(250),
            clocks: None,
        }
    }

    /// Adds owners, expiry, a kept reference and a setting of the cluster.
    pub(crate) fn with_owners(self, rng: &mut SeededRng, parameters: &RunParameters) -> Self {
        let clocks = Some(WallClocks { seed: rng.draw(), speed: self.speed, healed: Time(parameters.fault_duration) });
        Self { clocks, ..self }
    }
}

/// The share of the runs with a keeper, among those without a client of gradual pins.
pub(crate) const RUNS_PERMILLE: u64 = 200;

/// The share of the runs with owners, among those that have drawn a keeper.
pub(crate) const OWNERS_PERMILLE: u64 = 333;
