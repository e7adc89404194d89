//! Hands leadership over when the leader can't do one of its duties, and another voter can.

use blockraft_core::{Input, Status};
use blockraft_types::{NodeId, Role};

use crate::effect::{Alarm, Effect};
use crate::gate::AppendGate;
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(super) fn hand_over_if_obstructed(&mut self) {
        if self.role.role != Role::Leader || !self.handover.is_retry_due(self.tick) {
            return;
        }
        let faster: Vec<NodeId> = self.reports.far_ahead(self.role.term, self.backlog.applied()).collect();
        let is_obstructed = self.gate.is_obstructed() && self.handover.is_due(self.tick, self.role.term);
        let is_full = self.ticks_past_tolerance().is_some();
        if !is_obstructed && !is_full && faster.is_empty() {
            return;
        }
        let status = self.status_among(|node| {
            is_obstructed && self.reports.is_fit(node)
                || (is_full || faster.contains(&node)) && self.reports.keeps_up(node)
        });
        let silence_max = self.options.core.options().election_ticks_min;
        let Some(to) = self.handover.begin(self.tick, &status, silence_max) else { return };
        if faster.contains(&to) {
            self.reports.note_overtaken(self.tick, self.role.term);
        }
        self.raft.step(Input::TransferLeadership { to });
        self.effects.push(Effect::Alarm(Alarm::ObstructedLeader { to }));
    }

    /// Tells the core of a stalled disk, which ends a leadership.
    ///
    /// Members often share a disk or a storage service, and an election would only lengthen a common stall. So a leader
    /// gives up early only if another voter keeps storing entries.
    pub(super) fn watch_disk(&mut self) {
        let timeout = u64::from(self.raft.storage_ticks_max());
        // Batches that wait for an installation say nothing about the disk.
        if self.persists.stalls_now(self.tick, timeout) && !self.writes.awaits_installation() {
            self.effects.push(Effect::Alarm(Alarm::PersistStalled));
        }
        let stored_by_voters = || {
            let Status { progress, membership, .. } = self.raft.status();
            progress.iter().filter(|(node, _)| membership.is_voter(**node)).map(|(_, peer)| peer.match_index).max()
        };
        if self.persists.gives_up_now(self.tick, timeout, stored_by_voters) {
            self.raft.step(Input::StorageStalled);
        }
    }

    /// The voter that takes over from a leader that stops: a fit one if possible, and else any that is up.
    pub(crate) fn successor(&self) -> Option<NodeId> {
        let live = self.raft.status().successors(self.options.core.options().election_ticks_max);
        live.iter().find(|node| self.reports.is_fit(**node)).or_else(|| live.first()).copied()
    }

    /// The core's status, with the progress of only those members that `is_candidate` picks.
    fn status_among(&self, is_candidate: impl Fn(NodeId) -> bool) -> Status {
        let mut status = self.raft.status();
        status.progress.retain(|node, _| is_candidate(*node));
        status
    }
}
