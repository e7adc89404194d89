//! Decides when a healthy leader hands over to a voter of higher priority.
//!
//! A voter must have been fit and up to date, without a break, for its probation. The probation doubles whenever the
//! voter fails to take over, or its tenure ends early, whatever the cause. Every member counts for the others, so the
//! count survives the voter's restarts, and doesn't depend on who leads next.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use blockraft_core::Status;
use blockraft_types::NodeId;

use crate::condition::{Gap, Reports};

#[derive(Debug, Default)]
pub(crate) struct Preference {
    /// The voters that could take over from this leader.
    candidates: BTreeMap<NodeId, Candidate>,
    /// By member: the failed transfers and short tenures since its last long tenure.
    failures: BTreeMap<NodeId, u32>,
    /// The target of the last transfer, which counts as failed until that member leads.
    asked: Option<NodeId>,
    /// The last known leader, and the tick since which it is known.
    tenure: Option<(NodeId, u64)>,
}

#[derive(Debug)]
struct Candidate {
    fit_since: u64,
    /// A committed entry that the voter hasn't stored. Under load there always is one, so only its age matters.
    unstored: Gap,
}

impl Preference {
    /// Notes that `leader` leads, which ends the tenure of another member. `probation` is the first one, in ticks.
    pub(crate) fn observe_leader(&mut self, now: u64, leader: NodeId, probation: u64) {
        if self.tenure.is_some_and(|(known, _)| known == leader) {
            return;
        }
        if self.asked.take() == Some(leader) {
            self.failures.entry(leader).and_modify(|count| *count = count.saturating_sub(1));
        }
        match self.tenure.replace((leader, now)) {
            Some((former, since)) if now < since + (probation << DOUBLINGS_MAX) => self.count_failure(former),
            Some((former, _)) => drop(self.failures.remove(&former)),
            None => {}
        }
    }

    /// Updates the candidates of the leader with this `status`, at each tick. A transfer fails after `timeout` ticks.
    pub(crate) fn update(&mut self, now: u64, status: &Status, reports: &Reports, timeout: u32) {
        let live = status.successors(timeout);
        self.candidates.retain(|node, _| live.contains(node));
        self.failures.retain(|node, _| status.membership.incarnation(*node).is_some());
        for (node, progress) in status.progress.iter().filter(|(node, _)| live.contains(node)) {
            // It takes a timeout to see whether the voter is behind.
            let new = Candidate { fit_since: now + u64::from(timeout), unstored: Gap::default() };
            let candidate = self.candidates.entry(*node).or_insert(new);
            candidate.unstored.update(now, status.commit_index, progress.match_index);
            if u64::from(timeout) <= candidate.unstored.age(now) || !reports.is_ready(*node) {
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
    /// A voter counts already when no more than a first probation is left. So a leader waits for the best voter instead
    /// of moving twice, but doesn't wait for one that keeps failing.
    pub(crate) fn best(&self, now: u64, successors: &[NodeId], reports: &Reports, least: i32) -> Option<(NodeId, u64)> {
        let with_end = |node: &NodeId| {
            let since = self.candidates.get(node).map(|candidate| candidate.fit_since).filter(|since| *since <= now)?;
            let doublings = self.failures.get(node).map_or(0, |count| DOUBLINGS_MAX.min(*count));
            Some((*node, since + (reports.tolerance << doublings)))
        };
        let better = successors.iter().filter(|node| least < reports.priority(**node)).filter_map(with_end);
        better
            .filter(|(_, end)| *end <= now + reports.tolerance)
            .min_by_key(|(node, _)| Reverse(reports.priority(*node)))
    }

    /// Notes that this leader asks `to` to take over because of its priority.
    pub(crate) fn begin_transfer(&mut self, to: NodeId) {
        self.count_failure(to);
        self.restart_probation(to);
        self.asked = Some(to);
    }

    fn count_failure(&mut self, node: NodeId) {
        let count = self.failures.entry(node).or_default();
        *count = count.saturating_add(1);
    }
}

/// Three seconds become 384. A shorter tenure than that has ended early.
const DOUBLINGS_MAX: u32 = 7;
