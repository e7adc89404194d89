//! Decides when a healthy leader hands over to a voter of higher priority.
//!
//! A voter must have been fit and up to date, without a break, for a probation period. The probation doubles whenever
//! the voter fails to take over, or its time as leader (its tenure) ends early, whatever the cause. Every member counts
//! the failures of the others, so the count survives the voter's restarts, and doesn't depend on who leads next.
//!
//! The probation delays only these optional transfers. A leader that must give up leadership at once picks the best
//! voter that is currently fit.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_core::Status;
use blockraft_types::NodeId;

use crate::condition::{LogGap, PeerHealthReports};

#[derive(Debug, Default)]
pub(crate) struct LeaderPreference {
    /// The voters that could take over from this leader.
    candidates: BTreeMap<NodeId, LeaderCandidate>,
    /// For each member, the number of failed transfers to it and short periods as leader since it last led for a long
    /// time.
    failures: BTreeMap<NodeId, u32>,
    /// The voters asked to take over since the last leader change. Each such transfer counts as failed until its target
    /// becomes leader.
    asked: BTreeSet<NodeId>,
    /// The last known leader, and the tick at which it was first seen to lead.
    tenure: Option<(NodeId, u64)>,
}

#[derive(Debug)]
struct LeaderCandidate {
    fit_since: u64,
    /// A committed entry that the voter hasn't stored yet. Under load there always is one, so only its age shows
    /// whether the voter lags.
    unstored: LogGap,
}

impl LeaderPreference {
    /// Records that `leader` is the current leader. If the previous leader led only briefly, that counts as a failure
    /// against it. `probation` is the initial probation period, in ticks.
    pub(crate) fn observe_leader(&mut self, now: u64, leader: NodeId, probation: u64) {
        if self.tenure.is_some_and(|(known, _)| known == leader) {
            return;
        }
        if core::mem::take(&mut self.asked).contains(&leader) {
            self.failures.entry(leader).and_modify(|count| *count = count.saturating_sub(1));
        }
        match self.tenure.replace((leader, now)) {
            Some((former, since)) if now < since + (probation << DOUBLINGS_MAX) => self.count_failure(former),
            Some((former, _)) => drop(self.failures.remove(&former)),
            None => {}
        }
    }

    /// Updates which voters could take over from the leader with this `status`. Called at each tick. `timeout` is the
    /// number of ticks after which a leadership transfer fails.
    pub(crate) fn update(&mut self, now: u64, status: &Status, reports: &PeerHealthReports, timeout: u32) {
        let live = status.successors(timeout);
        self.candidates.retain(|node, _| live.contains(node));
        self.failures.retain(|node, _| status.membership.incarnation(*node).is_some());
        for (node, progress) in status.progress.iter().filter(|(node, _)| live.contains(node)) {
            // A new candidate counts as fit only after `timeout` ticks, because it takes that long to see whether it
            // lags.
            let new = LeaderCandidate { fit_since: now + u64::from(timeout), unstored: LogGap::default() };
            let candidate = self.candidates.entry(*node).or_insert(new);
            candidate.unstored.update(now, status.commit_index, progress.match_index);
            if candidate.unstored.age(now) >= u64::from(timeout) || !reports.is_ready(*node) {
                candidate.fit_since = candidate.fit_since.max(now + 1);
            }
        }
    }

    /// Restarts the probation of `node`: the period for which it must be fit and up to date before leadership is
    /// transferred to it.
    pub(crate) fn restart_probation(&mut self, node: NodeId) {
        self.candidates.remove(&node);
    }

    pub(crate) fn forget_candidates(&mut self) {
        self.candidates.clear();
    }

    /// Returns the first of `successors` with the highest priority above `least`, and the tick at which its probation
    /// ends: the time for which it must stay healthy before it may take over.
    ///
    /// A voter is already returned when at most one initial probation period is left. So a leader waits for the best
    /// voter instead of causing two transfers, but doesn't wait for a voter that keeps failing.
    pub(crate) fn best(
        &self,
        now: u64,
        successors: &[NodeId],
        reports: &PeerHealthReports,
        least: i32,
    ) -> Option<(NodeId, u64)> {
        let better = successors.iter().filter(|node| reports.priority(**node) > least);
        better
            .filter_map(|node| Some((*node, self.near_end_of_probation(now, *node, reports)?)))
            .min_by_key(|(node, _)| Reverse(reports.priority(*node)))
    }

    /// Returns the successor in `status` with the highest priority above `least`, for a leadership transfer that can't
    /// wait.
    ///
    /// Short earlier periods as leader are ignored. A voter is skipped only if it has failed to take over from the
    /// current leader, so that the next attempt goes to another voter.
    pub(crate) fn best_now(
        &self,
        now: u64,
        status: &Status,
        reports: &PeerHealthReports,
        timeout: u32,
        least: i32,
    ) -> Option<NodeId> {
        let is_up_to_date = |node: NodeId| {
            self.fit_since(now, node).is_some() || status.check_successor(node, status.commit_index, timeout).is_ok()
        };
        let has_failed = |node| self.asked.contains(&node) && self.near_end_of_probation(now, node, reports).is_none();
        let better = status.successors(timeout).into_iter().filter(|node| reports.priority(*node) > least);
        better
            .filter(|node| reports.may_be_ready(*node) && is_up_to_date(*node) && !has_failed(*node))
            .min_by_key(|node| Reverse(reports.priority(*node)))
    }

    fn fit_since(&self, now: u64, node: NodeId) -> Option<u64> {
        self.candidates.get(&node).map(|candidate| candidate.fit_since).filter(|since| *since <= now)
    }

    /// Returns the tick at which the probation of `node` ends, or `None` if more than one undoubled probation period is
    /// left. A voter must pass its probation before leadership is transferred to it.
    fn near_end_of_probation(&self, now: u64, node: NodeId, reports: &PeerHealthReports) -> Option<u64> {
        let doublings = self.failures.get(&node).map_or(0, |count| DOUBLINGS_MAX.min(*count));
        Some(self.fit_since(now, node)? + (reports.tolerance << doublings))
            .filter(|end| *end <= now + reports.tolerance)
    }

    /// Records that this leader is transferring leadership to `to`, because `to` has a higher priority.
    pub(crate) fn begin_transfer(&mut self, to: NodeId) {
        self.count_failure(to);
        self.restart_probation(to);
        self.asked.insert(to);
    }

    fn count_failure(&mut self, node: NodeId) {
        let count = self.failures.entry(node).or_default();
        *count = count.saturating_add(1);
    }
}

/// The maximum number of times that a voter's probation period doubles after failures as leader, from 3 to 384 seconds.
/// Leading for less than the longest probation period counts as a failure.
const DOUBLINGS_MAX: u32 = 7;
