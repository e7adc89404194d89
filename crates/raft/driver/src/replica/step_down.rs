//! Transfers leadership when the leader can't store payloads, has a full or damaged log, or applies too slowly, and
//! steps down when its disk stalls.
//!
//! In a `RaftNode`, the leader hands over, and logs `obstructed_leader_hands_over`, in these cases, provided that
//! another voter has no such problem:
//!
//! - It has been behind that voter in applying commands for `request_timeout`, and at least ten seconds, not counting
//!   its own reads.
//! - Its log has been full for three seconds.
//! - It fails to write a snapshot for another member, or writes none of it for 30 seconds.
//! - It can't read a log entry that a follower needs.
//!
//! A leader whose log writes stall steps down after about 0.5 s if another voter keeps writing, and otherwise after
//! 1.5 s. It waits ten seconds if it hears no majority of other voters, and stays in a group of one or two.
//!
//! A long read at the leader holds up no follower until the leader's log is full, so `while_leader` tasks finish. If
//! all members are equally slow, leadership stays.
//!
//! A leader that can't commit steps down, and doesn't campaign for a while, so that another member can take over. In an
//! IPFS node, one that applies entries later than another voter hands over after three seconds, because its followers
//! wait for its results.

use std::collections::BTreeMap;

use blockraft_core::{Input, Status};
use blockraft_types::{Incarnation, NodeId, Role};

use crate::condition::LeaderLagLimit;
use crate::effect::{DriverAlarm, Effect};
use crate::gate::AppendGate;
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    pub(super) fn hand_over_if_obstructed(&mut self) {
        if self.role.role != Role::Leader {
            return self.reports.forget_leads();
        }
        let faster = self.faster_members();
        if !self.handover.is_retry_due(self.tick) {
            return;
        }
        let fails_a_duty = self.gate.is_obstructed() || self.strands_follower();
        let is_obstructed = fails_a_duty && self.handover.is_due(self.tick, self.role.term);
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
        let to = self.prefer_to(to, &status);
        self.raft.step(Input::TransferLeadership { to });
        self.effects.push(Effect::Alarm(DriverAlarm::ObstructedLeader { to }));
    }

    /// Whether a follower waits for an entry that this leader can't read.
    pub(crate) fn strands_follower(&self) -> bool {
        self.damage.first_awaited().is_some()
    }

    /// Returns the members that have applied more entries than this one for longer than the gate's `lag_limit` allows.
    fn faster_members(&mut self) -> Vec<NodeId> {
        let ticks = match self.gate.lag_limit() {
            LeaderLagLimit::Standard => self.reports.tolerance,
            LeaderLagLimit::Ticks(ticks) => ticks,
            LeaderLagLimit::Unlimited => {
                self.reports.forget_leads();
                return Vec::new();
            }
        };
        self.reports.far_ahead(ticks, self.backlog.applied()).collect()
    }

    pub(crate) fn unfit_members(&self) -> Vec<NodeId> {
        self.reports.unfit().collect()
    }

    /// Detects a stalled disk and reports it to the core, which makes a leader step down.
    ///
    /// Members often share a disk or a storage service, and an election would only lengthen a stall that affects them
    /// all. So a leader steps down early only if another voter keeps storing entries. It never steps down if an
    /// election would need its own vote, which it can't persist.
    pub(super) fn watch_disk(&mut self) {
        let timeout = u64::from(self.raft.storage_ticks_max());
        // Raise no alarm while batches wait for a snapshot installation: that delay isn't a disk stall.
        if self.persists.stalls_now(self.tick, timeout) && !self.writes.awaits_installation() {
            self.effects.push(Effect::Alarm(DriverAlarm::PersistStalled));
        }
        if self.persists.is_stalled() && self.role.role == Role::Leader && !self.is_replaceable() {
            return;
        }
        let stored_by_voters = || {
            let Status { progress, membership, .. } = self.raft.status();
            progress.iter().filter(|(node, _)| membership.is_voter(**node)).map(|(_, peer)| peer.match_index).max()
        };
        if self.persists.gives_up_now(self.tick, timeout, stored_by_voters) {
            self.raft.step(Input::StorageStalled);
        }
    }

    /// Whether the other voters could elect a leader without this one.
    ///
    /// A silent voter is probably down. But it may only be cut off from this leader, so it counts as available once
    /// this leader's disk has stalled for a long time.
    fn is_replaceable(&self) -> bool {
        let Status { id, progress, membership, .. } = self.raft.status();
        let silence_max = self.raft.election_ticks_max();
        let is_long = self.persists.is_long_stall(self.tick, u64::from(self.raft.storage_ticks_max()));
        let is_heard = |node: &NodeId| progress.get(node).is_some_and(|peer| peer.silent_ticks < silence_max);
        let responds = |node: &&NodeId| **node != id && (is_long || is_heard(node));
        let has_majority =
            |voters: &BTreeMap<NodeId, Incarnation>| voters.len() / 2 < voters.keys().filter(responds).count();
        has_majority(&membership.voters) && (!membership.is_joint() || has_majority(&membership.outgoing))
    }

    /// Chooses the voter that takes over when this leader shuts down: a healthy one if possible, otherwise any
    /// reachable one.
    pub(crate) fn successor(&mut self) -> Option<NodeId> {
        let status = self.raft.status();
        let live = status.successors(self.options.core.options().election_ticks_max);
        let usual = live.iter().find(|node| self.reports.is_fit(**node)).or_else(|| live.first())?;
        Some(self.prefer_to(*usual, &status))
    }

    /// The core's status, with the progress of only those members that `is_candidate` picks.
    fn status_among(&self, is_candidate: impl Fn(NodeId) -> bool) -> Status {
        let mut status = self.raft.status();
        status.progress.retain(|node, _| is_candidate(*node));
        status
    }
}
