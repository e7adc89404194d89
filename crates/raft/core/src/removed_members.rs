//! Removed members that still get messages, in order to learn of the removal (thesis 4.2.3).
//!
//! Otherwise a removed member would wait for a leader that never contacts it again. The member gets messages until it
//! has responded to a heartbeat that announced the commit of the removal, or until a timeout expires. A new leader
//! doesn't know which members have been told, and starts again with all removals that the log shows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use blockraft_types::message::ReadRound;
use blockraft_types::{LogIndex, NodeId};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct RemovedMembers(BTreeMap<NodeId, RemovedMember>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct RemovedMember {
    /// The index of the configuration entry that removed the member.
    removal: LogIndex,
    ticks_left: u32,
    /// The first heartbeat round that told the member that its removal is committed.
    told_in: Option<ReadRound>,
}

impl RemovedMembers {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    /// Starts notifying `node` that the log entry at `removal` has removed it, for at most `ticks` ticks.
    pub(crate) fn begin(&mut self, node: NodeId, removal: LogIndex, ticks: u32) {
        self.0.entry(node).or_insert(RemovedMember { removal, ticks_left: ticks, told_in: None });
    }

    /// Stops notifying `node`, which is a member again because its removal was reverted.
    pub(crate) fn cancel(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Advances by one tick, and returns the removed members whose notification has timed out.
    pub(crate) fn tick(&mut self) -> Vec<NodeId> {
        for removed_member in self.0.values_mut() {
            removed_member.ticks_left = removed_member.ticks_left.saturating_sub(1);
        }
        let over: Vec<NodeId> = self.0.iter().filter(|(_, left)| left.ticks_left == 0).map(|(node, _)| *node).collect();
        for node in &over {
            self.0.remove(node);
        }
        over
    }

    /// Records that a heartbeat of `round` is sent to `peer`. `knows(index)` returns whether that heartbeat tells
    /// `peer` that the entry at `index` is committed.
    pub(crate) fn told(&mut self, peer: NodeId, round: ReadRound, knows: impl Fn(LogIndex) -> bool) {
        if let Some(removed_member) = self.0.get_mut(&peer).filter(|removed_member| knows(removed_member.removal)) {
            removed_member.told_in.get_or_insert(round);
        }
    }

    /// Records that `peer` responded to a heartbeat of `round`. Returns whether `peer` now knows of its removal.
    pub(crate) fn on_response(&mut self, peer: NodeId, round: ReadRound) -> bool {
        let knows =
            self.0.get(&peer).and_then(|removed_member| removed_member.told_in).is_some_and(|told| told <= round);
        if knows {
            self.0.remove(&peer);
        }
        knows
    }
}
