//! Health reports that members send to their leader, and the leader's conclusions from them.
//!
//! Consensus messages say only how much of the log a member has stored. A member can store every entry and still be
//! unfit to lead, or about to run out of log space.

use std::collections::BTreeMap;

use blockraft_core::Status;
use blockraft_types::{Incarnation, LogIndex, NodeId, Term};

/// The health report that a member sends to its leader. See
/// [`DriverHandle::condition`](crate::DriverHandle::condition).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberHealthReport {
    /// The last entry that the state machine has applied.
    pub applied: LogIndex,
    /// Whether the log has reached seven eighths of its [limit](crate::AppendGate::log_bytes_max).
    pub is_log_full: bool,
    /// Whether the [gate is obstructed](crate::AppendGate::is_obstructed), or the log has an unreadable entry.
    pub is_obstructed: bool,
    /// The member's leader priority. Leadership moves to the healthy voter with the highest priority.
    #[doc(hidden)]
    pub priority: i32,
    /// Whether the member currently declines to be made leader on account of its priority.
    #[doc(hidden)]
    pub declines_leadership: bool,
    /// Whether an operator has chosen the report's receiver as leader: for the current term, or for the next term if
    /// the sender is the current leader.
    #[doc(hidden)]
    pub has_chosen_leader: bool,
}

/// Hints about which member should lead, shared between the handles and the loop.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeadershipHints {
    pub(crate) priority: i32,
    /// The target of the last leadership transfer that an operator requested, and the term for which it stays leader
    /// regardless of priorities.
    pub(crate) leader: Option<(NodeId, Term)>,
    /// Set by the driver loop: whether another member has reported a leader priority that differs from this member's.
    pub(crate) priorities_differ: bool,
}

/// How long a leader's state machine may lag behind another voter's before the leader transfers leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaderLagLimit {
    /// Three seconds. The limit is short because requests on all members wait for the leader's state machine.
    Standard,
    /// The leader's state machine may lag for at most this many ticks.
    Ticks(u64),
    /// No limit: the state machine is paused on purpose, and no other member waits for it. The time spent paused
    /// doesn't count as lag afterwards either.
    Unlimited,
}

/// The recent health reports of the other members.
#[derive(Debug)]
pub(crate) struct PeerHealthReports {
    /// The number of ticks for which a report stays valid, and for which a member may lag before it counts as unfit to
    /// lead.
    pub(crate) tolerance: u64,
    members: BTreeMap<NodeId, ReceivedHealthReport>,
}

#[derive(Debug, Default)]
struct ReceivedHealthReport {
    tick: u64,
    condition: MemberHealthReport,
    /// Tracks how long the reporting member's applied index has been ahead of the local one.
    lead: LogGap,
    /// Tracks how long the reporting member's applied index has been behind the local one.
    lag: LogGap,
}

/// The oldest known entry that one member has applied and another hasn't, with the tick at which the gap was first
/// seen; `None` if there is no gap.
#[derive(Debug, Default)]
pub(crate) struct LogGap(Option<(LogIndex, u64)>);

impl LogGap {
    pub(crate) fn update(&mut self, now: u64, faster: LogIndex, slower: LogIndex) {
        self.0 = self.0.filter(|(index, _)| slower < *index).or_else(|| (slower < faster).then_some((faster, now)));
    }

    pub(crate) fn age(&self, now: u64) -> u64 {
        self.0.map_or(0, |(_, since)| now.saturating_sub(since))
    }
}

impl PeerHealthReports {
    pub(crate) const fn new(tolerance: u64) -> Self {
        Self { tolerance, members: BTreeMap::new() }
    }

    /// Records a report from the member `from`. `applied` is the local applied index.
    pub(crate) fn take(&mut self, now: u64, from: NodeId, condition: MemberHealthReport, applied: LogIndex) {
        let report = self.members.entry(from).or_default();
        report.tick = now;
        report.condition = condition;
        report.lead.update(now, condition.applied, applied);
        report.lag.update(now, applied, condition.applied);
    }

    pub(crate) fn expire(&mut self, now: u64) {
        self.members.retain(|_, report| now < report.tick + self.tolerance);
    }

    /// Resets the timers that measure how long the other members have been ahead of this one.
    pub(crate) fn forget_leads(&mut self) {
        self.members.values_mut().for_each(|report| report.lead = LogGap::default());
    }

    /// Whether `node`'s latest report shows neither a full log nor a long apply lag. Ignores whether the node is
    /// obstructed, and is false without a report.
    pub(crate) fn keeps_up(&self, node: NodeId) -> bool {
        let keeps_up = |ReceivedHealthReport { tick, condition, lag, .. }: &ReceivedHealthReport| {
            !condition.is_log_full && lag.age(*tick) < self.tolerance
        };
        self.members.get(&node).is_some_and(keeps_up)
    }

    /// Whether `node` is fit to lead: it has reported no obstruction, full log or long apply lag. A member without a
    /// report counts as fit.
    pub(crate) fn is_fit(&self, node: NodeId) -> bool {
        self.members.get(&node).is_none_or(|report| !report.condition.is_obstructed && self.keeps_up(node))
    }

    /// Whether `node`'s report shows that it could replace a healthy leader: it is fit to lead, has little apply lag,
    /// and doesn't decline leadership.
    pub(crate) fn is_ready(&self, node: NodeId) -> bool {
        self.members.contains_key(&node) && self.may_be_ready(node)
    }

    /// Like [`is_ready`](Self::is_ready), but also true for a member that hasn't sent a health report.
    pub(crate) fn may_be_ready(&self, node: NodeId) -> bool {
        let is_ready = |ReceivedHealthReport { tick, condition, lag, .. }: &ReceivedHealthReport| {
            !condition.declines_leadership && 3 * lag.age(*tick) <= self.tolerance
        };
        self.is_fit(node) && self.members.get(&node).is_none_or(is_ready)
    }

    pub(crate) fn priority(&self, node: NodeId) -> i32 {
        self.members.get(&node).map_or(0, |report| report.condition.priority)
    }

    pub(crate) fn all_have_priority(&self, priority: i32) -> bool {
        self.members.values().all(|report| report.condition.priority == priority)
    }

    /// Returns the members that an operator can't choose as leader, because they reported a full log or a long apply
    /// lag. A reported obstruction is ignored, since it may have ended long ago.
    pub(crate) fn unfit(&self) -> impl Iterator<Item = NodeId> {
        self.members.keys().copied().filter(|node| !self.keeps_up(*node))
    }

    /// The members whose state machines have been ahead of this member's for at least `ticks`.
    pub(crate) fn far_ahead(&self, ticks: u64, applied: LogIndex) -> impl Iterator<Item = NodeId> {
        let is_ahead = move |ReceivedHealthReport { tick, lead, .. }: &ReceivedHealthReport| {
            ticks <= lead.age(*tick) && lead.0.is_some_and(|(index, _)| applied < index)
        };
        self.members.iter().filter(move |(_, report)| is_ahead(report)).map(|(node, _)| *node)
    }

    pub(crate) fn has_full_log(&self) -> bool {
        self.members.values().any(|report| report.condition.is_log_full)
    }

    /// Whether the leader with this `status` can reach a quorum only with a member whose log is full.
    ///
    /// Further commands would then stay uncommitted, and would block every later membership change.
    pub(crate) fn quorum_needs_full_log(&self, status: &Status, silence_max: u32) -> bool {
        let is_full = |node: &NodeId| self.members.get(node).is_some_and(|report| report.condition.is_log_full);
        let is_up = |node: &NodeId| status.progress.get(node).is_none_or(|peer| peer.silent_ticks < silence_max);
        let needs = |voters: &BTreeMap<NodeId, Incarnation>| {
            let with_space = voters.keys().filter(|node| is_up(node) && !is_full(node)).count();
            voters.keys().any(is_full) && 2 * with_space <= voters.len()
        };
        needs(&status.membership.voters) || needs(&status.membership.outgoing)
    }
}
