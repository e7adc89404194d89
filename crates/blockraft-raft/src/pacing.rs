//! Sizes a member's batches, and predicts which commands would miss their deadlines.
//!
//! Each member has two batches under way, so the size of a batch limits the work in the log. Further commands wait in
//! the member's queue, from which they can still be refused without any effect.

use core::time::Duration;

#[derive(Debug)]
pub(crate) struct Pacing {
    request_timeout: Duration,
    commands_max: usize,
    /// How long the last apply of a single call took. It includes the cost that a batch has whatever its size.
    single: Duration,
    /// The newest batches. Predictions use the fastest, so that one pause or election refuses nothing.
    trips: [Trip; 3],
    /// The longest queue whose last command can expect its reply in time.
    queued_bytes_max: usize,
}

/// One call of the state machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApplyCost {
    pub(crate) time: Duration,
    pub(crate) commands: usize,
    /// The size of the group. Every member may have batches in the log.
    pub(crate) members: usize,
}

/// A batch, from the queue to its replies.
#[derive(Clone, Copy, Debug, Default)]
struct Trip {
    latency: Duration,
    bytes: usize,
    /// Only such a batch shows how fast the queue can move.
    was_full: bool,
}

impl Pacing {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        let (single, trips) = Default::default();
        Self { request_timeout, commands_max: FIRST_COMMANDS_MAX, single, trips, queued_bytes_max: usize::MAX }
    }

    /// Whether a batch may have so many commands and bytes. A call that exceeds the limits has a batch of its own.
    pub(crate) const fn fits(&self, commands: usize, bytes: usize) -> bool {
        commands <= self.commands_max && bytes <= BATCH_BYTES_MAX
    }

    /// Sizes batches so that all members' batches together take a quarter of the request timeout to apply.
    ///
    /// A batch may take longer if one with a single call does, since smaller batches would only repeat a fixed cost.
    /// `single_call` has the number of commands, if this member's batch had only one call.
    pub(crate) fn applied(&mut self, ApplyCost { time, commands, members }: ApplyCost, single_call: Option<usize>) {
        let batches = BATCHES_MAX * members.max(1);
        if single_call.is_some_and(|own| commands <= own * batches) {
            self.single = time;
        }
        let quarter = self.request_timeout / 4;
        let budget = (quarter / batches as u32).max(quarter.min(4 * self.single)).max(self.single * 3 / 2);
        let (work, time) = (budget.as_nanos() * commands as u128, time.as_nanos().max(1));
        // Rounded away from the present size, which a fixed cost would otherwise never leave.
        let affordable = if time < budget.as_nanos() { work.div_ceil(time) } else { work / time };
        let tried = self.commands_max.max(commands.saturating_mul(GROWTH_MAX));
        self.commands_max = usize::try_from(affordable).unwrap_or(usize::MAX).clamp(1, tried);
    }

    /// Records a batch whose cost [`applied`](Self::applied) has seen.
    pub(crate) fn answered(&mut self, latency: Duration, commands: usize, bytes: usize) {
        self.trips.rotate_right(1);
        self.trips[0] = Trip { latency, bytes, was_full: !self.fits(2 * commands, 2 * bytes) };
        let wait_max = self.request_timeout.saturating_sub(self.time_needed()).as_nanos();
        let moved = |trip: &Trip| wait_max * (BATCHES_MAX * trip.bytes) as u128 / trip.latency.as_nanos().max(1);
        let bytes_max = self.is_saturated().then(|| self.trips.iter().map(moved).max()).flatten();
        self.queued_bytes_max = bytes_max.and_then(|bytes| bytes.try_into().ok()).unwrap_or(usize::MAX);
    }

    pub(crate) fn is_saturated(&self) -> bool {
        self.trips.iter().all(|trip| trip.was_full)
    }

    /// The time that a command must have left when its batch is made. A fresh command always has it.
    pub(crate) fn time_needed(&self) -> Duration {
        let latency = self.trips.iter().map(|trip| trip.latency).min().unwrap_or_default();
        (2 * latency).min(self.request_timeout * 3 / 4)
    }

    /// Whether a new command can expect its reply in time, behind a queue of `bytes`.
    pub(crate) const fn has_time_behind(&self, bytes: usize) -> bool {
        bytes <= self.queued_bytes_max
    }
}

/// Batches of one member that are under way at the same time.
pub(crate) const BATCHES_MAX: usize = 2;

const BATCH_BYTES_MAX: usize = 1 << 20;

/// Until a batch has been applied, nothing is known about the cost of commands.
const FIRST_COMMANDS_MAX: usize = 32;

/// The limit grows only to this multiple of a measured batch.
const GROWTH_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::{ApplyCost, Duration, Pacing};

    #[test]
    fn batches_grow_whatever_the_fixed_cost_of_an_apply() {
        for milliseconds in [1, 30, 45, 60, 80, 200, 400] {
            let (mut pacing, time) = (Pacing::new(Duration::from_secs(1)), Duration::from_millis(milliseconds));
            for _ in 0..100 {
                let commands = pacing.commands_max.min(5_000);
                pacing.applied(ApplyCost { time, commands, members: 3 }, (commands == 1).then_some(1));
            }
            assert!(pacing.fits(5_000, 0), "{milliseconds} ms: {pacing:?}");
        }
    }
}
