//! Moves leadership to the voter with the highest priority.

use blockraft_core::{Input, Status};
use blockraft_types::{LogIndex, NodeId, Role};

use crate::condition::LeadershipHints;
use crate::gate::AppendGate;
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    /// Starts a leadership transfer if a voter of higher priority is ready to take over, and returns that voter. Called
    /// after each tick.
    pub(crate) fn follow_priorities(&mut self, own: NodeId, choice: &mut LeadershipHints) -> Option<NodeId> {
        if let Some(leader) = self.role.leader {
            self.preference.observe_leader(self.tick, leader, self.reports.tolerance);
        }
        if choice.leader == Some((own, self.role.term)) {
            self.chosen_term = Some(self.role.term);
        }
        choice.priorities_differ = !self.reports.all_have_priority(choice.priority);
        if self.role.role != Role::Leader || !choice.priorities_differ {
            self.preference.forget_candidates();
            self.raft.prefer_successor(None);
            return None;
        }
        let status = self.raft.status();
        let timeout = self.raft.election_ticks_max();
        self.preference.update(self.tick, &status, &self.reports, timeout);
        self.raft.prefer_successor(self.preference.best_now(self.tick, &status, &self.reports, timeout, i32::MIN));
        let best = self.preference.best(self.tick, &status.successors(timeout), &self.reports, choice.priority);
        let (to, _) = best.filter(|(_, probation_end)| *probation_end <= self.tick)?;
        let is_changing = status.membership.is_joint() || status.commit_index < status.membership_index;
        let must_stay = is_changing || status.transferring_to.is_some() || self.chosen_term == Some(self.role.term);
        if must_stay || status.check_successor(to, LogIndex::ZERO, timeout).is_err() {
            return None;
        }
        self.preference.begin_transfer(to);
        self.raft.step(Input::TransferLeadership { to });
        Some(to)
    }

    /// Handles the report from `from` that this member is the target of an explicit leadership transfer.
    pub(super) fn take_choice(&mut self, from: NodeId) {
        if self.role.role == Role::Leader {
            self.chosen_term = Some(self.role.term);
        } else if self.role.leader == Some(from) {
            self.chosen_term = Some(self.role.term.next());
        }
    }

    /// Chooses the target of a leadership transfer that can't wait: `usual`, unless a successor in `status` has a
    /// higher priority.
    pub(super) fn prefer_to(&mut self, usual: NodeId, status: &Status) -> NodeId {
        let timeout = self.raft.election_ticks_max();
        let best = self.preference.best_now(self.tick, status, &self.reports, timeout, self.reports.priority(usual));
        best.inspect(|to| self.preference.begin_transfer(*to)).unwrap_or(usual)
    }
}
