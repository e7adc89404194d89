//! Admission control: the commands that a majority has yet to apply may need at most half the request timeout.
//!
//! By Little's law (J. D. C. Little, "A Proof for the Queuing Formula: L = λW", 1961), a queue that moves λ commands a
//! second delays each by W if it holds λW of them. That number is the group's *window*, with λ measured at the slowest
//! member of the fastest majority. Every member sees all commands, so each can compute its own part of the window, and
//! the leader needn't take part. A command counts against that part from when its batch is sent until a majority has
//! applied it. Further commands wait in the member's queue, where they can still be refused without any effect.
//!
//! The window uses the mean cost of all commands. [`kinds`] adds a limit for each kind of command.

pub(crate) mod backlog;
pub(crate) mod cost;
pub(crate) mod kinds;

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_types::{LogIndex, NodeId};
use tokio::time::Instant;

use crate::admission::backlog::{ApplyBacklogTracker, BacklogReport, BacklogSample, sample_interval};
use crate::admission::cost::{ApplyCost, ApplyCostEstimator, ApplySample};

#[derive(Debug)]
pub(crate) struct WriteAdmissionControl {
    request_timeout: Duration,
    estimator: ApplyCostEstimator,
    backlog: ApplyBacklogTracker,
    /// The number of commands that this member has sent and applied, but a majority hasn't applied yet, by log index.
    ahead: VecDeque<(LogIndex, usize)>,
    ahead_commands: usize,
    /// The latencies of the newest batches. A single writer predicts by the median, so that one pause or election
    /// causes no refusals.
    latencies: [Duration; 3],
    last_response: Option<Instant>,
    began: Option<Instant>,
    /// Whether the next batch is delayed. Set from the start of a long batch until the next sample or response.
    is_staggering: bool,
    /// The start of the last batch that had no other batch of this member ahead of it.
    began_alone: Option<Instant>,
    /// How long the batch of `began_alone` took to reach the state machine.
    travel: Duration,
    /// The duration of the last apply. A batch's latency minus this duration gives `travel`.
    last_apply: Duration,
}

/// This member's part of the group's window.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteAdmissionWindow {
    pub(crate) commands: usize,
    /// The commands that count against the window now.
    used: usize,
    queued: usize,
    /// The number of batches among which the window is divided.
    batches: usize,
    /// The batch size: a batch with this many commands accepts no further call.
    pub(crate) batch: usize,
    /// The number of calls that a batch may always contain.
    calls_min: usize,
    is_closed: bool,
    /// Whether other members have sent most of the recent commands.
    has_others: bool,
    per_command: Duration,
}

/// The commands of this member that it hasn't applied yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingCommands {
    pub(crate) batches: usize,
    /// The commands in the batches that have been sent.
    pub(crate) sent: usize,
    pub(crate) bytes: usize,
    pub(crate) queued: usize,
}

impl WriteAdmissionControl {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        Self {
            request_timeout,
            // The estimator remembers two windows. With only one, a member would overestimate its share just after its
            // own batch, which is when it sends the next batch.
            estimator: ApplyCostEstimator::new(request_timeout),
            backlog: ApplyBacklogTracker::new(request_timeout),
            ahead: VecDeque::new(),
            ahead_commands: 0,
            latencies: Default::default(),
            last_response: None,
            began: None,
            is_staggering: false,
            began_alone: None,
            travel: Duration::ZERO,
            last_apply: Duration::ZERO,
        }
    }

    pub(crate) fn window(&self, pending: PendingCommands, now: Instant) -> WriteAdmissionWindow {
        let used = pending.sent + self.ahead_commands;
        let queued = pending.queued;
        let is_behind = self.request_timeout.mul_f64(OWN_BACKLOG_MAX) < self.backlog.own_work();
        let tried = self.tried(now);
        let Some(own_cost) = self.estimator.cost() else {
            let commands = BATCHES * tried;
            let per_command = Duration::ZERO;
            let is_closed = is_behind || pending.batches >= BATCHES;
            return WriteAdmissionWindow {
                commands,
                used,
                queued,
                batches: BATCHES,
                batch: tried,
                calls_min: 1,
                is_closed,
                has_others: true,
                per_command,
            };
        };
        let ApplyCost { fixed, per_command } = own_cost.max(self.backlog.majority_cost());
        let equal_share = 1.0 / self.backlog.members() as f64;
        let share = self.estimator.own_share(equal_share, per_command, now);
        let time = self.request_timeout.mul_f64(WINDOW * (EQUAL_PART * equal_share + (1.0 - EQUAL_PART) * share));
        // A member that is clearly faster than the majority learns from reports what the majority has applied.
        let is_ahead = own_cost.per_command.mul_f64(1.0 + COST_NOISE) < per_command;
        let report_delay = if is_ahead { sample_interval(self.request_timeout) } else { Duration::ZERO };
        // A second batch keeps the group busy while the first is in transit. But use only one batch if the fixed cost
        // exceeds an eighth of a batch's time, and other members' batches fill the transit time or leave a gap that is
        // shorter than that cost. The gap is compared with the majority's fixed cost, since one pause of this member
        // can look like a fixed cost while its batches have similar sizes.
        let has_others = share < 0.5;
        let others_work = self.request_timeout.mul_f64(WINDOW * self.estimator.others_share(per_command, now));
        let is_gap_short = self.travel + report_delay < others_work + self.backlog.majority_cost().fixed;
        let batches = if (has_others || is_gap_short) && time / 16 < fixed { 1 } else { BATCHES };
        let time = if is_ahead { time + self.time_in_transit().mul_f64(share) } else { time };
        let time = time.max(fixed.mul_f64(FIXED_COSTS_MIN * batches as f64));
        let commands = (time.as_secs_f64() / per_command.as_secs_f64()).ceil().min(COMMANDS_MAX) as usize;
        let has_slot = pending.batches < batches || batches > 1 && self.has_further_slot(pending, now);
        WriteAdmissionWindow {
            commands,
            used,
            queued,
            batches,
            batch: commands.div_ceil(batches).min(tried),
            // Only batches of different sizes reveal a fixed cost.
            calls_min: if self.estimator.knows_fixed_cost() { 1 } else { 2 },
            is_closed: is_behind || self.is_staggering || !has_slot,
            has_others,
            per_command,
        }
    }

    /// How long a command of a member that is ahead of the majority counts against the window without being queued at
    /// the majority: its transit time, the wait for the majority's next sample, and the wait for the member's own
    /// sample. The member's replies don't wait for the majority, so its window can be that much larger.
    fn time_in_transit(&self) -> Duration {
        self.travel.min(self.request_timeout.mul_f64(NEEDED_MAX - WINDOW)) + 2 * sample_interval(self.request_timeout)
    }

    /// The maximum number of commands in a batch. It grows with the recently measured commands, since commands that
    /// weren't measured lately may cost much more than earlier ones.
    fn tried(&self, now: Instant) -> usize {
        FIRST_COMMANDS_MAX.max((GROWTH_MAX * self.estimator.recent_commands(now)) as usize)
    }

    /// The maximum number of waiting committed commands that are applied together, to share the fixed cost. They take
    /// no longer than a single writer's batch, so that replies, reads and a shutdown wait no longer either.
    pub(crate) fn joined_commands_max(&self, now: Instant) -> usize {
        let time = self.request_timeout.mul_f64(WINDOW / BATCHES as f64);
        self.estimator.cost().map_or(0, |cost| (time.div_duration_f64(cost.per_command) as usize).min(self.tried(now)))
    }

    /// Whether an extra batch may start. If batches take long, as at a distant member, more of them start at even
    /// intervals. Commands would otherwise wait for most of a round trip.
    fn has_further_slot(&self, pending: PendingCommands, now: Instant) -> bool {
        let interval = self.latency(now) / BATCHES_MAX as u32;
        let is_due = self.began.is_none_or(|began| interval <= now.saturating_duration_since(began));
        let is_distant = sample_interval(self.request_timeout) <= interval;
        is_distant && is_due && pending.batches < BATCHES_MAX && pending.bytes < BATCH_BYTES_MAX
    }

    /// The median latency of the newest batches, or zero if none was measured lately.
    fn latency(&self, now: Instant) -> Duration {
        let mut latencies = self.latencies;
        latencies.sort_unstable();
        if self.is_moving(now) { latencies[1] } else { Duration::ZERO }
    }

    /// The time that a command must have left before its timeout to be sent in the next batch. A fresh command always
    /// has it.
    pub(crate) fn time_needed(&self, window: &WriteAdmissionWindow, now: Instant) -> Duration {
        // Other members' batches make the latency vary from round to round. The variation counts in proportion to their
        // share of the commands, and in full from a share of one half. A latency above twice the median is treated as a
        // pause.
        let median = self.latency(now);
        let longest = self.latencies.into_iter().max().unwrap_or_default().min(2 * median);
        let weight = if window.has_others { 1.0 } else { 2.0 * self.estimator.others_share(window.per_command, now) };
        let latency = median + longest.saturating_sub(median).mul_f64(weight.min(1.0));
        let commands = window.used.max(window.commands.min(window.used + window.queued.min(window.batch)));
        let work = window.per_command.saturating_mul(commands.try_into().unwrap_or(u32::MAX));
        let needed = latency.mul_f64(LATENCY_MARGIN).max(work.min(self.request_timeout).mul_f64(WORK_MARGIN));
        // A member that is nearly too far behind sends only fresh commands.
        let own_work = self.backlog.own_work().min(self.request_timeout.mul_f64(OWN_BACKLOG_MAX));
        let behind = own_work.mul_f64(LATENCY_MARGIN);
        let is_behind = self.request_timeout.mul_f64(WINDOW) < own_work;
        if is_behind { behind } else { needed.min(self.request_timeout.mul_f64(NEEDED_MAX)) }
    }

    pub(crate) const fn members(&self) -> usize {
        self.backlog.members()
    }

    /// Whether a batch of this member got a response within the request timeout.
    pub(crate) fn is_moving(&self, now: Instant) -> bool {
        self.last_response
            .is_some_and(|last_response| now.saturating_duration_since(last_response) < self.request_timeout)
    }

    /// For how long the oldest committed command has waited to be applied, here or at a majority.
    pub(crate) fn backlog(&self) -> Duration {
        self.backlog.own().max(self.backlog.majority_delay())
    }

    /// Whether the backlog fills at least half of the group's window.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.request_timeout.mul_f64(WINDOW / 2.0) <= self.backlog()
    }

    /// Records the start of a batch. Two batches that start together are applied and responded to together, and leave
    /// the group idle for a round trip. So the next one waits a moment, if that is little compared to the work of this
    /// one.
    pub(crate) fn began(&mut self, window: &WriteAdmissionWindow, commands: usize, now: Instant) {
        self.began = Some(now);
        if window.used == 0 {
            self.began_alone = Some(now);
        }
        let work = window.per_command.saturating_mul(commands.try_into().unwrap_or(u32::MAX));
        self.is_staggering = 2 * sample_interval(self.request_timeout) <= work;
    }

    /// Records a call of this member's state machine.
    pub(crate) fn applied(&mut self, apply: ApplySample, now: Instant) {
        self.estimator.record(apply, now);
        self.last_apply = apply.time;
        if apply.own_commands == 0 || self.backlog.majority_applied().is_none_or(|applied| apply.last <= applied) {
            return;
        }
        let is_full = self.ahead.len() >= AHEAD_MAX;
        let merged = self.ahead.pop_back_if(|_| is_full).map_or(0, |(_, commands)| commands);
        self.ahead.push_back((apply.last, merged + apply.own_commands));
        self.ahead_commands += apply.own_commands;
    }

    /// Records the replies to a batch of this member.
    pub(crate) fn on_response(&mut self, began: Instant, now: Instant) {
        if !self.is_moving(now) {
            self.latencies = Default::default();
        }
        self.latencies.rotate_right(1);
        self.latencies[0] = now.saturating_duration_since(began);
        if self.began_alone.take_if(|alone| *alone == began).is_some() {
            self.travel = self.latencies[0].saturating_sub(self.last_apply);
        }
        self.last_response = Some(now);
        self.is_staggering = false;
    }

    /// Measures this member's backlog. Returns the report for the other members, unless the member is idle.
    pub(crate) fn sample(&mut self, progress: BacklogSample<'_>, now: Instant) -> Option<BacklogReport> {
        let cost = self.estimator.cost().unwrap_or_default();
        self.is_staggering = false;
        let is_busy = self.backlog.sample(progress, cost, now);
        self.release();
        is_busy.then(|| BacklogReport { applied: progress.applied, delay: self.backlog.own(), cost })
    }

    pub(crate) fn take_report(&mut self, from: NodeId, report: BacklogReport, now: Instant) {
        self.backlog.take_report(from, report, now);
        self.release();
    }

    fn release(&mut self) {
        let applied = self.backlog.majority_applied();
        while let Some((_, commands)) = self.ahead.pop_front_if(|(last, _)| applied.is_none_or(|up_to| *last <= up_to))
        {
            self.ahead_commands -= commands;
        }
    }
}

impl WriteAdmissionWindow {
    /// Whether a batch may begin with a call of `commands`. A call that exceeds the window is sent alone.
    pub(crate) fn admits(&self, commands: usize) -> bool {
        // Waiting for space keeps batches from splitting into ever smaller ones. The slack covers a second batch that
        // exceeded its size by most of a call, and an eighth for noise in the cost. A window of odd size needs a slack
        // of at least one.
        let excess = if self.batches > 1 { commands.saturating_sub(1) } else { 0 };
        let slack = self.batch.div_ceil(8) + excess;
        let wanted = commands.max(self.queued.min(self.batch.saturating_sub(slack)));
        !self.is_closed && (self.used == 0 || self.used + wanted <= self.commands)
    }

    /// Whether a batch that has `calls` calls with `commands` commands accepts a further call of `next` commands.
    pub(crate) fn takes(&self, calls: usize, commands: usize, next: usize) -> bool {
        let total = self.used + commands + next;
        // A single writer's only batch may exceed its size only if a second one still fits, or the group would idle.
        let is_alone = self.used == 0 && !self.has_others;
        let spare = if is_alone && self.batch < commands + next { next } else { 0 };
        calls < self.calls_min || commands < self.batch && total + spare <= self.commands
    }
}

/// The number of batches that one member has in flight: one is in transit while the other is applied.
const BATCHES: usize = 2;

/// The maximum number of batches that one member has in flight. With this many, a command waits for at most a quarter
/// of a window, which is half of the time that it may wait.
pub(crate) const BATCHES_MAX: usize = 4;

/// A call that exceeds this size has a batch of its own.
pub(crate) const BATCH_BYTES_MAX: usize = 1 << 20;

/// The group's window, as a share of the request timeout. A larger window covers a longer round trip, and a smaller one
/// a larger error in the cost. At one half, commands that cost twice as much as measured still get their response in
/// time.
const WINDOW: f64 = 0.5;

/// This fraction of the window is divided equally among the members, and the rest by each member's share of the recent
/// commands. So a single writer gets over three quarters, and when all writers want more, each round moves their parts
/// a quarter of the way towards equal parts.
const EQUAL_PART: f64 = 0.25;

/// The maximum time that a command must have left to be sent, as a share of the request timeout. This value divides the
/// time outside the window equally between queueing and prediction errors.
const NEEDED_MAX: f64 = WINDOW.midpoint(1.0);

/// A command must have this multiple of the measured latency left, which reaches `NEEDED_MAX` when the group's window
/// is full.
const LATENCY_MARGIN: f64 = NEEDED_MAX / WINDOW;

/// A command must also have left this multiple of the work that its member has sent ahead of it. A burst raises that
/// work before it raises any latency. Other members' batches don't vary that work, so half the margin suffices.
const WORK_MARGIN: f64 = LATENCY_MARGIN.midpoint(1.0);

/// A member with a longer backlog, as a share of the request timeout, is slower than the majority. It sends nothing,
/// since it would compute the replies too late. This is halfway between the window and `NEEDED_MAX`.
const OWN_BACKLOG_MAX: f64 = WINDOW.midpoint(NEEDED_MAX);

/// Measured costs differ by up to this share between equally fast members.
const COST_NOISE: f64 = 1.0 / 8.0;

/// A batch may always take this multiple of the fixed cost, since smaller batches would only pay the fixed cost more
/// often.
const FIXED_COSTS_MIN: f64 = 1.5;

/// The size of a batch while nothing is known about the cost of commands.
const FIRST_COMMANDS_MAX: usize = 32;

/// A batch has at most this multiple of the recently measured commands.
const GROWTH_MAX: f64 = 16.0;

/// The window size if commands take no measurable time.
const COMMANDS_MAX: f64 = 1e9;

/// The maximum length of `WriteAdmissionControl::ahead`. Further applies are merged into its last element.
const AHEAD_MAX: usize = 1_024;

#[cfg(test)]
pub(crate) mod tests;
