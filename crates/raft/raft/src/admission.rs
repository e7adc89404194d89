//! Admission control: the commands that a majority has yet to apply may need at most half the request timeout.
//!
//! By Little's law (J. D. C. Little, "A Proof for the Queuing Formula: L = λW", 1961), a queue that moves λ commands a
//! second delays each by W if it holds λW of them. That number is the group's *window*, with λ measured at the slowest
//! member of the fastest majority. Every member sees all commands, so each can compute its own part of the window, and
//! the leader needn't take part. A command counts against that part from when its batch is sent until a majority has
//! applied it. Further commands wait in the member's queue, where they can still be refused without any effect.
//!
//! The window uses the mean cost of all commands. [`kinds`] adds a limit for each kind of command.
//!
//! A member sends at most 2 MiB, or two larger calls, per round trip.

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
    /// The latencies of this member's last three batches. A member that is the only writer predicts the next latency by
    /// their median, so that one pause or election causes no refusals.
    latencies: [Duration; 3],
    last_response: Option<Instant>,
    began: Option<Instant>,
    /// Whether the next batch is held back, so that two batches don't start together. Set from the start of a
    /// long-running batch until the next backlog sample or response.
    is_staggering: bool,
    /// The start time of the last batch that was sent while this member had no other commands in flight.
    began_alone: Option<Instant>,
    /// The transit time of the batch that started at `began_alone`: how long it took to reach the state machine.
    travel: Duration,
    /// The duration of the last apply. A batch's latency minus this duration gives `travel`.
    last_apply: Duration,
}

/// This member's share of the admission window: how many commands it may have in flight, and how they are divided into
/// batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteAdmissionWindow {
    pub(crate) commands: usize,
    /// The number of this member's commands that are sent, but not yet applied by both this member and a majority.
    used: usize,
    queued: usize,
    /// The number of batches among which this member divides its part of the admission window.
    batches: usize,
    /// The target batch size: once a batch has this many commands, no further client request is added to it.
    pub(crate) batch: usize,
    /// The number of client requests that a batch may always contain, regardless of their size.
    calls_min: usize,
    is_closed: bool,
    /// Whether other members have sent most of the recent commands.
    has_others: bool,
    per_command: Duration,
}

/// Counts the commands submitted at this member that it hasn't applied yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingCommands {
    pub(crate) batches: usize,
    /// The number of commands in the batches that have been sent.
    pub(crate) sent: usize,
    pub(crate) bytes: usize,
    pub(crate) queued: usize,
}

impl WriteAdmissionControl {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        Self {
            request_timeout,
            // The cost estimator averages over one request timeout, which is twice the admission window. Averaging over
            // only one window, a member would overestimate its share of the group's commands just after its own batch,
            // which is when it sends the next one.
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

    /// Computes this member's part of the window: its share of the apply time, divided by the cost of a command.
    pub(crate) fn window(&self, pending: PendingCommands, now: Instant) -> WriteAdmissionWindow {
        let Some(own_cost) = self.estimator.cost() else { return self.unmeasured_window(pending, now) };
        let cost = own_cost.max(self.backlog.majority_cost());
        let ApplyCost { fixed, per_command } = cost;
        let equal_share = 1.0 / self.backlog.members() as f64;
        let share = self.estimator.own_share(equal_share, per_command, now);
        let has_others = share < 0.5;
        let is_ahead = is_clearly_faster(own_cost, cost);

        let shared_time = self.shared_time(share, equal_share);
        let needs_second_batch = !has_others && !self.is_gap_short(own_cost, cost, now);
        let batches = if needs_second_batch || is_second_batch_cheap(shared_time, fixed) { BATCHES } else { 1 };
        let transit_time = if is_ahead { self.time_in_transit().mul_f64(share) } else { Duration::ZERO };
        let time = at_least_fixed_costs(shared_time + transit_time, fixed, batches);
        let commands = (time.as_secs_f64() / per_command.as_secs_f64()).ceil().min(COMMANDS_MAX) as usize;

        let has_slot = pending.batches < batches || batches > 1 && self.has_further_slot(pending, now);
        WriteAdmissionWindow {
            commands,
            used: self.used(pending),
            queued: pending.queued,
            batches,
            batch: commands.div_ceil(batches).min(self.batch_commands_max(now)),
            // Until the fixed cost of an apply call is known, let a batch take two client requests even if they exceed
            // its size limit: that cost can be estimated only from batches of different sizes.
            calls_min: if self.estimator.knows_fixed_cost() { 1 } else { 2 },
            is_closed: self.is_far_behind() || self.is_staggering || !has_slot,
            has_others,
            per_command,
        }
    }

    /// The window before any command has been applied: a few small batches, whose apply times give the first estimate.
    fn unmeasured_window(&self, pending: PendingCommands, now: Instant) -> WriteAdmissionWindow {
        let batch = self.batch_commands_max(now);
        WriteAdmissionWindow {
            commands: BATCHES * batch,
            used: self.used(pending),
            queued: pending.queued,
            batches: BATCHES,
            batch,
            calls_min: 1,
            is_closed: self.is_far_behind() || pending.batches >= BATCHES,
            has_others: true,
            per_command: Duration::ZERO,
        }
    }

    /// The number of this member's commands that count against its window.
    const fn used(&self, pending: PendingCommands) -> usize {
        pending.sent + self.ahead_commands
    }

    /// Whether this member's own apply backlog is so long that it would compute the reply to a new command too late.
    fn is_far_behind(&self) -> bool {
        self.backlog.own_work() > self.request_timeout.mul_f64(OWN_BACKLOG_MAX)
    }

    /// This member's part of the window's apply time. Most of it follows `share`, the member's share of the recent
    /// commands. The rest is the same for all members, so that one that has been idle can begin to write.
    fn shared_time(&self, share: f64, equal_share: f64) -> Duration {
        self.request_timeout.mul_f64(WINDOW * (EQUAL_PART * equal_share + (1.0 - EQUAL_PART) * share))
    }

    /// Whether the group would idle for less than the fixed cost of an apply call if this member had only one batch in
    /// flight. The gap is that batch's transit time, less the work that other members supply meanwhile.
    ///
    /// The gap is compared with the majority's fixed cost, since one pause of this member can look like a fixed cost
    /// while its batches have similar sizes.
    fn is_gap_short(&self, own_cost: ApplyCost, cost: ApplyCost, now: Instant) -> bool {
        let is_ahead = is_clearly_faster(own_cost, cost);
        let report_delay = if is_ahead { sample_interval(self.request_timeout) } else { Duration::ZERO };
        let others_work = self.request_timeout.mul_f64(WINDOW * self.estimator.others_share(cost.per_command, now));
        self.travel + report_delay < others_work + self.backlog.majority_cost().fixed
    }

    /// The extra time for which a command counts against the admission window if this member applies faster than the
    /// majority: the command's transit time, plus one backlog sample interval at the majority and one at this member.
    /// The command isn't queued at the majority during that time, and this member's replies don't wait for the
    /// majority, so its window can be that much larger.
    fn time_in_transit(&self) -> Duration {
        self.travel.min(self.request_timeout.mul_f64(NEEDED_MAX - WINDOW)) + 2 * sample_interval(self.request_timeout)
    }

    /// The maximum number of commands in a batch. It grows with the number of recently applied commands, since without
    /// recent measurements, new commands may cost much more than estimated.
    fn batch_commands_max(&self, now: Instant) -> usize {
        FIRST_COMMANDS_MAX.max((GROWTH_MAX * self.estimator.recent_commands(now)) as usize)
    }

    /// The maximum number of committed commands that are combined into one apply call, to share its fixed cost. The
    /// call then takes no longer than one batch of a sole writer, so that replies, reads and a shutdown wait no longer
    /// either.
    pub(crate) fn joined_commands_max(&self, now: Instant) -> usize {
        let time = self.request_timeout.mul_f64(WINDOW / BATCHES as f64);
        self.estimator
            .cost()
            .map_or(0, |cost| (time.div_duration_f64(cost.per_command) as usize).min(self.batch_commands_max(now)))
    }

    /// Whether a batch may start beyond the usual number in flight. If latency is high, as at a distant member, extra
    /// batches start at even intervals. Commands would otherwise wait for most of a round trip.
    fn has_further_slot(&self, pending: PendingCommands, now: Instant) -> bool {
        let interval = self.latency(now) / BATCHES_MAX as u32;
        let is_due = self.began.is_none_or(|began| interval <= now.saturating_duration_since(began));
        let is_distant = sample_interval(self.request_timeout) <= interval;
        is_distant && is_due && pending.batches < BATCHES_MAX && pending.bytes < BATCH_BYTES_MAX
    }

    /// The median latency of the newest batches, or zero if none was measured lately.
    pub(crate) fn latency(&self, now: Instant) -> Duration {
        let mut latencies = self.latencies;
        latencies.sort_unstable();
        if self.is_moving(now) { latencies[1] } else { Duration::ZERO }
    }

    /// The minimum time that a queued command must have left before its timeout to be sent in the next batch. A newly
    /// submitted command always has enough.
    pub(crate) fn time_needed(&self, window: &WriteAdmissionWindow, now: Instant) -> Duration {
        // Predict the latency as the median plus its variation, which other members' batches cause. The variation is
        // weighted by those members' share of the commands, and counts in full from a share of one half. Latencies are
        // capped at twice the median, since longer ones are treated as one-off pauses.
        let median = self.latency(now);
        let longest = self.latencies.into_iter().max().unwrap_or_default().min(2 * median);
        let weight = if window.has_others { 1.0 } else { 2.0 * self.estimator.others_share(window.per_command, now) };
        let latency = median + longest.saturating_sub(median).mul_f64(weight.min(1.0));
        let commands = window.used.max(window.commands.min(window.used + window.queued.min(window.batch)));
        let work = window.per_command.saturating_mul(commands.try_into().unwrap_or(u32::MAX));
        let needed = latency.mul_f64(LATENCY_MARGIN).max(work.min(self.request_timeout).mul_f64(WORK_MARGIN));
        // If this member lags far behind in applying entries, replies to older queued commands would come too late. So
        // require so much time before a command's timeout that only newly submitted commands are sent.
        let own_work = self.backlog.own_work().min(self.request_timeout.mul_f64(OWN_BACKLOG_MAX));
        let behind = own_work.mul_f64(LATENCY_MARGIN);
        let is_behind = self.request_timeout.mul_f64(WINDOW) < own_work;
        if is_behind { behind } else { needed.min(self.request_timeout.mul_f64(NEEDED_MAX)) }
    }

    pub(crate) const fn members(&self) -> usize {
        self.backlog.members()
    }

    /// Whether any batch of this member got a response recently, that is, less than one request timeout ago.
    pub(crate) fn is_moving(&self, now: Instant) -> bool {
        self.last_response
            .is_some_and(|last_response| now.saturating_duration_since(last_response) < self.request_timeout)
    }

    /// For how long the oldest committed command has waited to be applied, here or at a majority.
    pub(crate) fn backlog(&self) -> Duration {
        self.backlog.own().max(self.backlog.majority_delay())
    }

    /// Whether the apply backlog is at least half of the admission window, that is, a quarter of the request timeout.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.request_timeout.mul_f64(WINDOW / 2.0) <= self.backlog()
    }

    /// Records the start of a batch. Two batches that start together are applied and responded to together, and leave
    /// the group idle for a round trip. So the next batch is briefly delayed, if the delay is short compared to this
    /// batch's apply time.
    pub(crate) fn began(&mut self, window: &WriteAdmissionWindow, commands: usize, now: Instant) {
        self.began = Some(now);
        if window.used == 0 {
            self.began_alone = Some(now);
        }
        let work = window.per_command.saturating_mul(commands.try_into().unwrap_or(u32::MAX));
        self.is_staggering = 2 * sample_interval(self.request_timeout) <= work;
    }

    /// Records the measurement of one apply call of this member's state machine.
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

    /// Records the latency of one of this member's batches, which was sent at `began` and got its replies at `now`.
    pub(crate) fn on_response(&mut self, began: Instant, now: Instant) {
        if !self.is_moving(now) {
            self.latencies = Default::default();
        }
        // One pause delays all batches in flight, whose responses then arrive together. They count as one measurement, or
        // the pause would become the median.
        let latency = now.saturating_duration_since(began);
        if self.last_response.is_some_and(|last| now.saturating_duration_since(last) < latency.mul_f64(TOGETHER_MAX)) {
            self.latencies[0] = self.latencies[0].max(latency);
        } else {
            self.latencies.rotate_right(1);
            self.latencies[0] = latency;
        }
        if self.began_alone.take_if(|alone| *alone == began).is_some() {
            self.travel = latency.saturating_sub(self.last_apply);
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

/// Whether this member applies commands faster than the majority by more than the measurements' noise. Such a member
/// learns only from the voters' backlog reports what the majority has applied, and so learns it late.
fn is_clearly_faster(own_cost: ApplyCost, cost: ApplyCost) -> bool {
    own_cost.per_command.mul_f64(1.0 + COST_NOISE) < cost.per_command
}

/// Whether a second batch in flight costs little. It keeps the group busy while the first is in transit, but needs
/// another apply call. That is cheap if the call's `fixed` cost is at most an eighth of a batch's part of `time`.
fn is_second_batch_cheap(time: Duration, fixed: Duration) -> bool {
    fixed <= time / (8 * BATCHES as u32)
}

/// Extends `time` so that each batch may take longer than the `fixed` cost of its apply call.
fn at_least_fixed_costs(time: Duration, fixed: Duration, batches: usize) -> Duration {
    time.max(fixed.mul_f64(FIXED_COSTS_MIN * batches as f64))
}

impl WriteAdmissionWindow {
    /// Whether a new batch may start with a client request of `commands` commands. A request that exceeds the window is
    /// sent alone.
    pub(crate) fn admits(&self, commands: usize) -> bool {
        // Wait until the window has space for nearly a full batch, so that batches don't split into ever smaller ones.
        // `slack` is how many commands short of a full batch that space may be: the batch already in flight may have
        // exceeded its size by most of a request, and the cost estimate may be off by an eighth. A window of odd size
        // needs a slack of at least one.
        let excess = if self.batches > 1 { commands.saturating_sub(1) } else { 0 };
        let slack = self.batch.div_ceil(8) + excess;
        let wanted = commands.max(self.queued.min(self.batch.saturating_sub(slack)));
        !self.is_closed && (self.used == 0 || self.used + wanted <= self.commands)
    }

    /// Whether a batch that already has `calls` client requests, with `commands` commands in total, may take another
    /// request of `next` commands.
    pub(crate) fn takes(&self, calls: usize, commands: usize, next: usize) -> bool {
        let total = self.used + commands + next;
        // If no other member writes and no batch is in flight, let the next request take this batch beyond its size
        // limit only if the window still has space for another such request. Otherwise no second batch could start, and
        // the group would idle.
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

/// The maximum size of a batch in bytes. A single client request that exceeds it gets a batch of its own.
pub(crate) const BATCH_BYTES_MAX: usize = 1 << 20;

/// The admission window: the apply time that the group's in-flight commands may need, as a fraction of the request
/// timeout. A larger window covers a longer round trip, and a smaller one a larger error in the cost. At one half,
/// commands that cost twice as much as measured still get their response in time.
const WINDOW: f64 = 0.5;

/// This fraction of the window is divided equally among the members, and the rest by each member's share of the recent
/// commands. So a single writer gets over three quarters, and when all writers want more, each round moves their parts
/// a quarter of the way towards equal parts.
const EQUAL_PART: f64 = 0.25;

/// The upper limit on the time that a command is required to have left before its timeout in order to be sent, as a
/// fraction of the request timeout. This value divides the time outside the window equally between queueing and
/// prediction errors.
const NEEDED_MAX: f64 = WINDOW.midpoint(1.0);

/// A command is sent only if the time left before its timeout is at least this multiple of the measured latency. That
/// product reaches `NEEDED_MAX` when the group's window is full.
const LATENCY_MARGIN: f64 = NEEDED_MAX / WINDOW;

/// A command is sent only if the time left before its timeout is also at least this multiple of the estimated apply
/// time of this member's commands ahead of it. A burst raises that estimate before it raises any measured latency.
/// Other members' batches don't affect the estimate, so half the margin of `LATENCY_MARGIN` suffices.
const WORK_MARGIN: f64 = LATENCY_MARGIN.midpoint(1.0);

/// The maximum apply backlog at which a member still sends commands, as a fraction of the request timeout. A member
/// with a longer backlog is slower than the majority, and would compute the replies too late. The value is halfway
/// between `WINDOW` and `NEEDED_MAX`.
const OWN_BACKLOG_MAX: f64 = WINDOW.midpoint(NEEDED_MAX);

/// Two responses have arrived together if they are less than this fraction of the latency apart. That is half the
/// interval at which a distant member starts its batches.
const TOGETHER_MAX: f64 = 0.5 / BATCHES_MAX as f64;

/// The relative amount by which the measured apply times of equally fast members may differ.
const COST_NOISE: f64 = 1.0 / 8.0;

/// The minimum apply time that the window allows each batch, as a multiple of the fixed cost of an apply call. Smaller
/// batches would only pay that cost more often.
const FIXED_COSTS_MIN: f64 = 1.5;

/// The maximum number of commands in a batch while the time to apply a command hasn't been measured yet.
const FIRST_COMMANDS_MAX: usize = 32;

/// The maximum batch size, as a multiple of the number of recently applied commands.
const GROWTH_MAX: f64 = 16.0;

/// The size of the admission window, in commands, if applying them takes no measurable time.
const COMMANDS_MAX: f64 = 1e9;

/// The maximum length of `WriteAdmissionControl::ahead`. Further applies are merged into its last element.
const AHEAD_MAX: usize = 1_024;

#[cfg(test)]
pub(crate) mod tests;
