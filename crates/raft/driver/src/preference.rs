//! Decides when a healthy leader hands over to a voter of higher priority.
//!
//! A voter must have been fit and up to date, without a break, for a probation period. The probation doubles whenever
//! the voter fails to take over, or its time as leader (its tenure) ends early, whatever the cause. Every member counts
//! the failures of the others, so the count survives the voter's restarts, and doesn't depend on who leads next.
//!
//! The probation delays only such optional moves. A leader that must hand over now takes the best voter that is fit now.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_core::Status;
use blockraft_types::NodeId;

use crate::condition::{LogGap, PeerHealthReports};

#[derive(Debug, Default)]
pub(crate) struct LeaderPreference {
    /// The voters that could take over from this leader.
    candidates: BTreeMap<NodeId, LeaderCandidate>,
    /// By member: the failed transfers and short tenures since its last long tenure.
    failures: BTreeMap<NodeId, u32>,
    /// The targets of the transfers since the leader changed. Each counts as failed until its target leads.
    asked: BTreeSet<NodeId>,
    /// The last known leader, and the tick since which it is known.
    tenure: Option<(NodeId, u64)>,
}

#[derive(Debug)]
struct LeaderCandidate {
    fit_since: u64,
    /// A committed entry that the voter hasn't stored. Under load there always is one, so only its age matters.
    unstored: LogGap,
}

impl LeaderPreference {
    /// Notes that `leader` leads, which ends the tenure of another member. `probation` is the initial probation period,
    /// in ticks.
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

    /// Updates the candidates of the leader with this `status`, at each tick. A transfer fails after `timeout` ticks.
    pub(crate) fn update(&mut self, now: u64, status: &Status, reports: &PeerHealthReports, timeout: u32) {
        let live = status.successors(timeout);
        self.candidates.retain(|node, _| live.contains(node));
        self.failures.retain(|node, _| status.membership.incarnation(*node).is_some());
        for (node, progress) in status.progress.iter().filter(|(node, _)| live.contains(node)) {
            // It takes a timeout to see whether the voter is behind.
            let new = LeaderCandidate { fit_since: now + u64::from(timeout), unstored: LogGap::default() };
            let candidate = self.candidates.entry(*node).or_insert(new);
            candidate.unstored.update(now, status.commit_index, progress.match_index);
            if candidate.unstored.age(now) >= u64::from(timeout) || !reports.is_ready(*node) {
                candidate.fit_since = candidate.fit_since.max(now + 1);
            }
        }
    }

    /// Starts the probation of `node` again.
    pub(crate) fn restart_probation(&mut self, node: NodeId) {
        self.candidates.remove(&node);
    }

    pub(crate) fn forget_candidates(&mut self) {
        self.candidates.clear();
    }

    /// The first of `successors` with the highest priority above `least`, and the tick at which its probation ends.
    ///
    /// A voter already qualifies when at most one initial probation period is left. So a leader waits for the best
    /// voter instead of moving twice, but doesn't wait for one that keeps failing.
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

    /// The successor in `status` with the highest priority above `least`, for a handover that can't wait.
    ///
    /// Earlier tenures don't matter. Only a voter that has failed to take over from this very leader is passed over, so
    /// that the next attempt goes to another one.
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

    /// The tick at which the probation of `node` ends, if at most one initial probation period is left.
    fn near_end_of_probation(&self, now: u64, node: NodeId, reports: &PeerHealthReports) -> Option<u64> {
        let doublings = self.failures.get(&node).map_or(0, |count| DOUBLINGS_MAX.min(*count));
        Some(self.fit_since(now, node)? + (reports.tolerance << doublings))
            .filter(|end| *end <= now + reports.tolerance)
    }

    /// Notes that this leader asks `to` to take over because of its priority.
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

/// Limits the probation period: three seconds double up to 384 seconds. A shorter tenure than that counts as having
/// ended early.
const DOUBLINGS_MAX: u32 = 7;
