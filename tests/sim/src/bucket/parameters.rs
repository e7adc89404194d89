//! The parameters of a run with a bucket.

use core::time::Duration;

use blockraft_node_core::tiering::TieringPolicy;

use crate::fault::{Fault, Faults};
use crate::limits::Limits;
use crate::parameters::{RunParameters, Span};
use crate::rng::SeededRng;

/// The members' settings for the bucket, and the bucket's faults. Frequencies are in thousandths.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BucketParameters {
    pub(crate) policy: TieringPolicy,
    /// When the operator first attaches the bucket.
    pub(crate) attach_at: u64,
    /// Microseconds between two visits of the operator.
    pub(crate) visits: Span,
    /// How often a visit begins a detachment.
    pub(crate) detaches: u64,
    /// How long a request or a response travels.
    pub(crate) latency: Span,
    /// The most seconds by which the members' clocks differ.
    pub(crate) skew: u64,
    pub(crate) faults: BucketFaults,
}

/// The faults, which end with the fault phase.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BucketFaults {
    /// Visits at which the bucket goes down for a while.
    pub(crate) outages: u64,
    /// Visits at which a pack rots or vanishes.
    pub(crate) damages: u64,
    /// Requests that take effect, and fail for the caller.
    pub(crate) lost_responses: u64,
    /// Writes that fail for the caller, and take effect much later.
    pub(crate) late_writes: u64,
    /// Requests, responses and steps of a background task that take long.
    pub(crate) delays: u64,
    /// Acknowledged puts that store other bytes.
    pub(crate) wrong_puts: u64,
    /// Reads that return other bytes, once for each object.
    pub(crate) wrong_reads: u64,
}

impl BucketParameters {
    /// `None` for a run without a bucket. A run with a bucket gets more time, and more often a forced recovery.
    pub(crate) fn draw(seed: u64, limits: &Limits, parameters: &mut RunParameters) -> Option<Self> {
        let rng = &mut SeededRng::new(seed, 26);
        let has_bucket = rng.permille(RUNS_PERMILLE) && !limits.plain || limits.bucket;
        // A cluster that rarely has a leader gets little done in the bucket. So additional runs have a bucket and few
        // other faults, as have many runs that search for an injected bug.
        let is_mild = rng.permille(if limits.plain { 400 } else { 50 }) && (limits.plain || !has_bucket);
        if !has_bucket && (limits.plain || !is_mild) {
            return None;
        }
        parameters.fault_duration = limits.fault_duration.unwrap_or(2 * parameters.fault_duration);
        if is_mild {
            parameters.calm();
            parameters.faults = Faults::NONE.with(Fault::Transfer).with(Fault::Reconnect).minus(limits.without);
            parameters.fault_counts = Span { min: 50_000, max: 400_000 };
        }
        if rng.permille(if is_mild { 500 } else { 150 }) {
            parameters.faults = parameters.faults.with(Fault::ForcedRecovery).minus(limits.without);
        }
        // Background tasks mustn't ask for entries faster than a slow group commits them.
        let commit = 2 * (parameters.latency.min + parameters.log_sync.min);
        let mut policy = TieringPolicy::default();
        policy.local_bytes = Some(rng.between(1_000, 8_000));
        policy.pack_bytes = rng.between(200, 1_000);
        policy.pack_delay = Duration::from_micros(rng.between(0, 400_000));
        policy.checkpoint_interval = Duration::from_secs(rng.between(1, 4) + commit / 20_000);
        policy.checkpoints_kept = rng.between(1, 2) as usize;
        policy.removal_delay = Duration::from_secs(rng.pick(&[0, 0, 1]).unwrap_or(0));
        policy.point_interval = policy.checkpoint_interval / 3;
        policy.small_catalog_bytes = 0;
        policy.restore_period = Some(Duration::from_secs(seed % 3 * 2));
        policy.scrub_interval = Some(Duration::from_secs(rng.between(2, 20) + commit / 5_000));
        policy.beat = Duration::from_micros(rng.between(8_000, 30_000) + commit / 20);
        let mut strength = |most: u64| rng.between(1, most) * u64::from(rng.permille(400));
        let faults = BucketFaults {
            outages: strength(200),
            damages: strength(400),
            lost_responses: strength(60),
            late_writes: strength(150),
            delays: strength(100),
            wrong_puts: strength(200),
            wrong_reads: strength(150),
        };
        Some(Self {
            policy,
            attach_at: rng.between(0, 1_000_000),
            visits: Span { min: 50_000, max: rng.between(200_000, 900_000) },
            detaches: rng.pick(&[0, 0, 60, 200]).unwrap_or(0),
            latency: Span { min: 100, max: rng.between(500, 10_000) },
            skew: rng.pick(&[0, 0, 2, 100]).unwrap_or(0),
            faults,
        })
    }

    /// The settings for nodes whose clocks run `speed` times as fast as the run's.
    pub(crate) fn policy_at(&self, speed: u32) -> TieringPolicy {
        let mut policy = self.policy;
        let TieringPolicy { pack_delay, checkpoint_interval, point_interval, removal_delay, beat, .. } = &mut policy;
        for time in [pack_delay, checkpoint_interval, point_interval, removal_delay, beat] {
            *time *= speed;
        }
        policy.restore_period.iter_mut().chain(&mut policy.scrub_interval).for_each(|time| *time *= speed);
        policy
    }
}

/// The share of the runs that have a bucket.
const RUNS_PERMILLE: u64 = 200;
