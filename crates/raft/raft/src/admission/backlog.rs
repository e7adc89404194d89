//! Tracks how far this member, and a majority of the voters, lag in applying committed entries.
//!
//! A voter counts as behind only while it reports a backlog. A voter that is down therefore delays no writes. Otherwise
//! the loss of a fast member would stop all writes until a slow one had caught up.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use blockraft_types::{LogIndex, Membership, NodeId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::admission::cost::ApplyCost;

#[derive(Debug)]
pub(crate) struct ApplyBacklogTracker {
    request_timeout: Duration,
    /// Commit indexes that this member hasn't applied, each with the time at which it was first seen.
    unapplied: VecDeque<(LogIndex, Instant)>,
    own: Duration,
    own_cost: ApplyCost,
    /// How many seconds of apply work this member lags behind the majority: the time that it needs for the commands
    /// that the majority has applied since this member was last idle, minus the time that has passed since then.
    lag_seconds: f64,
    sampled: Option<Instant>,
    applied: LogIndex,
    members: usize,
    voters: usize,
    /// The last report of each other voter, with its arrival time.
    reports: BTreeMap<NodeId, (BacklogReport, Instant)>,
    majority: MajorityBacklog,
}

/// The backlog report that a busy voter sends to the other members.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BacklogReport {
    pub(crate) applied: LogIndex,
    /// How long the voter's oldest committed but unapplied entry has been waiting.
    pub(crate) delay: Duration,
    pub(crate) cost: ApplyCost,
}

/// This member's commit index, applied index and membership at the moment when its backlog is sampled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BacklogSample<'a> {
    pub(crate) committed: LogIndex,
    pub(crate) applied: LogIndex,
    pub(crate) membership: &'a Membership,
}

/// The apply backlog of the majority. For each value, a majority of the voters has reported that value or a worse one.
#[derive(Debug, Default)]
struct MajorityBacklog {
    applied: Option<LogIndex>,
    delay: Duration,
    cost: ApplyCost,
    /// Like `delay`, but computed with this member's own backlog in addition to the other voters' reports, as `cost`
    /// is.
    delay_with_own: Duration,
    /// Whether a majority, including this member, has entries to apply.
    is_busy: bool,
}

impl ApplyBacklogTracker {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        Self {
            request_timeout,
            unapplied: VecDeque::new(),
            own: Duration::ZERO,
            own_cost: ApplyCost::default(),
            lag_seconds: 0.0,
            sampled: None,
            applied: LogIndex::ZERO,
            members: 1,
            voters: 1,
            reports: BTreeMap::new(),
            majority: MajorityBacklog::default(),
        }
    }

    /// Updates the measurements of this member's apply backlog. Returns whether it has applied entries since the last
    /// sample, or has any to apply.
    pub(crate) fn sample(&mut self, progress: BacklogSample<'_>, cost: ApplyCost, now: Instant) -> bool {
        let BacklogSample { committed, applied, membership } = progress;
        self.own_cost = cost;
        while self.unapplied.pop_front_if(|(index, _)| *index <= applied).is_some() {}
        if self.unapplied.back().map_or(applied, |(index, _)| *index) < committed {
            let is_full = self.unapplied.len() >= SAMPLES_MAX;
            let since = self.unapplied.pop_back_if(|_| is_full).map_or(now, |(_, since)| since);
            self.unapplied.push_back((committed, since));
        }
        self.own = self.unapplied.front().map_or(Duration::ZERO, |(_, since)| now.saturating_duration_since(*since));
        self.members = membership.members().count().max(1);
        self.voters = membership.voters.len();
        self.reports.retain(|node, _| membership.voters.contains_key(node));
        self.update_majority(now);
        self.update_lag(now);
        core::mem::replace(&mut self.applied, applied) < applied || applied < committed
    }

    /// Records another voter's report of its apply backlog.
    pub(crate) fn take_report(&mut self, from: NodeId, mut report: BacklogReport, now: Instant) {
        // Cap the reported fixed cost of an apply call at the request timeout, so that calculations with it can't
        // overflow. At a higher cost, no batch would get a response in time anyway.
        report.cost.fixed = report.cost.fixed.min(self.request_timeout);
        self.reports.insert(from, (report, now));
        self.update_majority(now);
    }

    pub(crate) const fn own(&self) -> Duration {
        self.own
    }

    /// The time that this member needs to apply its backlog. If the member is slower than the majority, that exceeds
    /// the backlog's age: by the full `slowness` factor under a steady load, and by less after a burst that the
    /// majority has finished.
    pub(crate) fn own_work(&self) -> Duration {
        let age = self.own.as_secs_f64();
        let slowness = self.slowness();
        let work = self.lag_seconds + slowness * self.majority.delay_with_own.as_secs_f64();
        Duration::try_from_secs_f64(work.min(age * slowness).max(age)).unwrap_or(Duration::MAX)
    }

    /// This member's apply time per command divided by the majority's, and at least one.
    fn slowness(&self) -> f64 {
        let pace = self.majority.cost.per_command;
        if pace.is_zero() { 1.0 } else { self.own_cost.per_command.div_duration_f64(pace).max(1.0) }
    }

    fn update_lag(&mut self, now: Instant) {
        let elapsed = self.sampled.replace(now).map_or(Duration::ZERO, |last| now.saturating_duration_since(last));
        let inflow = if self.majority.is_busy { self.slowness() } else { 0.0 };
        let lag = self.lag_seconds + (inflow - 1.0) * elapsed.as_secs_f64();
        self.lag_seconds = if self.own.is_zero() { 0.0 } else { lag.max(0.0) };
    }

    pub(crate) const fn members(&self) -> usize {
        self.members
    }

    /// A log index that a majority of the voters is known not to have applied beyond, if there is one.
    pub(crate) const fn majority_applied(&self) -> Option<LogIndex> {
        self.majority.applied
    }

    pub(crate) const fn majority_delay(&self) -> Duration {
        self.majority.delay
    }

    pub(crate) const fn majority_cost(&self) -> ApplyCost {
        self.majority.cost
    }

    /// Recomputes the majority's backlog and apply cost from the voters' reports. Reported costs never expire, so that
    /// they can size the first batches after an idle period. Every majority includes a running member, whose reports
    /// refresh them.
    fn update_majority(&mut self, now: Instant) {
        let lifetime = REPORT_INTERVALS * sample_interval(self.request_timeout);
        let costs = || self.reports.values().map(|(report, _)| report.cost).chain([self.own_cost]);
        let is_recent = |(_, arrival): &&(BacklogReport, Instant)| now.saturating_duration_since(*arrival) < lifetime;
        let recent = || self.reports.values().filter(is_recent).map(|(report, _)| report);
        let committed = self.unapplied.back().map_or(self.applied, |(index, _)| *index);
        let delays = recent().map(|report| report.delay).chain([self.own]);
        let busy = recent().map(|report| report.applied < committed).chain([!self.unapplied.is_empty()]);
        self.majority = MajorityBacklog {
            delay_with_own: self.reached_by_majority(delays).unwrap_or_default(),
            is_busy: self.reached_by_majority(busy).unwrap_or_default(),
            applied: self.reached_by_majority(recent().map(|report| Reverse(report.applied))).map(|index| index.0),
            delay: self.reached_by_majority(recent().map(|report| report.delay)).unwrap_or_default(),
            cost: ApplyCost {
                fixed: self.reached_by_majority(costs().map(|cost| cost.fixed)).unwrap_or_default(),
                per_command: self.reached_by_majority(costs().map(|cost| cost.per_command)).unwrap_or_default(),
            },
        };
    }

    /// Returns the highest value that a majority of the voters reach or exceed; `None` if there are too few `values`.
    fn reached_by_majority<T: Ord>(&self, values: impl Iterator<Item = T>) -> Option<T> {
        let mut values = Vec::from_iter(values);
        values.sort_unstable();
        values.into_iter().nth_back(self.voters / 2)
    }
}

/// The time between two backlog samples: a sixteenth of the admission window, which is half the request timeout.
/// Waiting for a report wastes about that fraction of the window.
pub(crate) fn sample_interval(request_timeout: Duration) -> Duration {
    (request_timeout / 32).max(Duration::from_millis(10))
}

/// A report is valid for this many sample intervals, so that the next two reports may be lost.
const REPORT_INTERVALS: u32 = 4;

/// The maximum number of backlog samples. Further samples are merged, which overstates a backlog of more than 32
/// request timeouts.
const SAMPLES_MAX: usize = 1_024;
