//! Draws a group and its load from a seed, and computes what the group can do.
//!
//! Times are in seconds. Most are drawn as shares of the request timeout, since only those ratios matter.

use core::ops::Range;

use rand::RngExt;
use rand::rngs::StdRng;

#[derive(Debug)]
pub(super) struct Workload {
    pub(super) timeout: f64,
    pub(super) heartbeat: f64,
    pub(super) members: Vec<Member>,
    /// The numbers of commands in a call, which are equally likely.
    pub(super) call_sizes: Vec<usize>,
    /// The calls of each such period arrive together.
    pub(super) burst_period: Option<f64>,
    /// For how long a task blocks the leader's state machine, once in [`TASK_PERIOD`] timeouts.
    pub(super) leader_task: f64,
    /// The time without calls between the two loads.
    pub(super) pause: f64,
    pub(super) loads: [Load; 2],
    /// Whether the leader crashes at the end. Otherwise it is shut down.
    pub(super) crashes: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    /// The time of an apply, apart from its commands.
    pub(super) fixed: f64,
    pub(super) per_command: f64,
    /// The time that each of its frames takes.
    pub(super) delay: f64,
    /// Its part of the calls.
    pub(super) share: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    Half,
    Double,
}

impl Workload {
    pub(super) fn draw(rng: &mut StdRng) -> Self {
        let timeout = pick(rng, &[1.0, 1.0, 1.0, 2.0, 2.0, 3.0, 5.0, 10.0]);
        let commands_per_timeout = spread(rng, 40.0..1_000.0);
        let fixed = timeout * sometimes(rng, 0.001..0.04).unwrap_or(0.0);
        let delay = timeout * spread(rng, 0.001..0.05);
        let size = pick(rng, &[1, 2, 3, 3, 3, 4, 5, 5, 7]);
        let is_uniform = rng.random_ratio(1, 3);
        let writers = rng.random_range(1..=size);
        let mut members = Vec::new();
        for index in 0..size {
            let slowness = sometimes(rng, 1.0..4.0).filter(|_| !is_uniform).unwrap_or(1.0);
            members.push(Member {
                fixed: fixed * slowness,
                per_command: timeout / commands_per_timeout * slowness,
                delay: delay * rng.random_range(0.3..1.0),
                share: if index < writers { spread(rng, 1.0..10.0) } else { 0.0 },
            });
        }
        members.rotate_left(rng.random_range(0..size));
        let shares: f64 = members.iter().map(|member| member.share).sum();
        members.iter_mut().for_each(|member| member.share /= shares);
        let call_size = |rng: &mut StdRng| (commands_per_timeout * spread(rng, 0.005..0.08)) as usize;
        let mut call_sizes = Vec::from_iter((0..rng.random_range(1..=3)).map(|_| call_size(rng).max(1)));
        call_sizes.extend(rng.random_bool(0.5).then_some(1));
        Self {
            timeout,
            heartbeat: timeout * pick(rng, &[0.03, 0.05]),
            members,
            call_sizes,
            burst_period: sometimes(rng, 0.05..0.5).map(|share| timeout * share),
            leader_task: timeout * sometimes(rng, 0.02..0.3).unwrap_or(0.0),
            pause: timeout * sometimes(rng, 0.1..3.0).unwrap_or(0.0),
            loads: pick(rng, &[[Load::Half, Load::Double], [Load::Double, Load::Half]]),
            crashes: rng.random(),
        }
    }

    /// The slowest member of the fastest quorum. In a group of even size, half of the members have a say in every
    /// majority, so they suffice.
    pub(super) fn pacemaker(&self) -> Member {
        let mut members = self.members.clone();
        members.sort_by(|a, b| a.per_command.total_cmp(&b.per_command));
        members[(members.len() - 1) / 2]
    }

    pub(super) fn is_in_fastest_quorum(&self, member: &Member) -> bool {
        member.per_command <= self.pacemaker().per_command
    }

    /// Whether the leader's task would put this member outside the fastest quorum, as the slowest among equals.
    pub(super) fn is_outpaced_as_leader(&self, member: &Member) -> bool {
        let as_fast = self.members.iter().filter(|other| other.per_command <= member.per_command).count();
        self.leader_task > 0.0 && self.members.len().div_ceil(2) < as_fast
    }

    /// The capacity in commands per second. To respond in time, each writer needs two batches per timeout, and each has
    /// the fixed cost.
    pub(super) fn capacity(&self) -> f64 {
        let Member { fixed, per_command, .. } = self.pacemaker();
        let lost = (2.0 * self.writers() * (fixed + TIMER_STEP) + self.leader_task / TASK_PERIOD) / self.timeout;
        (1.0 - lost).max(0.1) / per_command
    }

    /// Commands a second.
    pub(super) fn offered(&self, load: Load) -> f64 {
        match load {
            Load::Half => self.capacity() / 2.0,
            Load::Double => self.capacity() * 2.0,
        }
    }

    pub(super) fn writers(&self) -> f64 {
        self.members.iter().filter(|member| member.share > 0.0).count() as f64
    }

    pub(super) fn mean_call_size(&self) -> f64 {
        self.call_sizes.iter().sum::<usize>() as f64 / self.call_sizes.len() as f64
    }

    pub(super) fn largest_call(&self) -> f64 {
        *self.call_sizes.iter().max().unwrap() as f64
    }

    /// The time until the last reply, if each writer sends one of the largest calls to an idle group.
    pub(super) fn round(&self) -> f64 {
        let Member { fixed, per_command, .. } = self.pacemaker();
        let delay = self.members.iter().map(|member| member.delay).fold(0.0, f64::max);
        4.0 * delay + self.writers() * (fixed + self.largest_call() * per_command)
    }
}

pub(super) fn pick<T: Copy>(rng: &mut StdRng, values: &[T]) -> T {
    values[rng.random_range(0..values.len())]
}

/// Each order of magnitude is equally likely.
fn spread(rng: &mut StdRng, range: Range<f64>) -> f64 {
    rng.random_range(range.start.ln()..range.end.ln()).exp()
}

fn sometimes(rng: &mut StdRng, range: Range<f64>) -> Option<f64> {
    rng.random_bool(0.5).then(|| spread(rng, range))
}

pub(super) const TASK_PERIOD: f64 = 4.0;

/// Tokio rounds each sleep up to a millisecond.
pub(super) const TIMER_STEP: f64 = 0.001;
