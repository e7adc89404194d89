//! Rollback detection: a starting node compares its disks with the high-water marks that its peers remember.
//!
//! A starting node first asks all other members for their marks. Until the responses arrive, the node exchanges no
//! other messages, and so neither votes nor acknowledges entries. The node waits for all members that are reachable
//! within an election timeout, but not for offline members. Offline members are asked when they connect: before a peer
//! has responded, no consensus messages pass between the peer and the node. The marks of a peer are therefore only from
//! earlier runs of the node, and are compared with the state of the disks at the start. So a peer that received a vote
//! or an acknowledgement from the node never receives one that contradicts it.
//!
//! A node that has lost durable state no longer participates, and can't be repaired: replace the node.
//!
//! The check does not find a rollback in these cases:
//!
//! - All peers that remember the lost state are offline, or forgot the state because they stopped within a second after
//!   learning it.
//! - The disks were rolled back to a time before the node had peers, so that the node waits for no response.
//! - In the last term, a loss is found only if the log has become shorter.
//! - The node led in the last term, and lacks only entries that some other member lacked too: the mark of a leader
//!   doesn't advance while a member is offline.
//! - A copy of the node passes the check while the original is still running, and falls behind only afterwards: each
//!   peer is asked once. The peers refuse such a copy instead (`ClonedMemberDetector` of `blockraft-peers`).
//! - A machine was rolled back together with its memory, as virtual machines can be: the node doesn't restart, and asks
//!   nobody.

use std::collections::BTreeSet;

use blockraft_types::NodeId;
use thiserror::Error;

use crate::high_water::HighWaterMark;

/// Collects the high-water marks that peers remember from earlier runs of the node, and compares them with its disks.
#[derive(Debug)]
pub struct RollbackCheck {
    node: NodeId,
    /// The high-water mark of the node's disks when it started.
    own: HighWaterMark,
    /// The members whose responses the node waits for before it takes part in consensus.
    awaited: BTreeSet<NodeId>,
    /// The peers that have responded with a mark that shows no rollback.
    responded: BTreeSet<NodeId>,
}

/// Another member remembers more progress than the disks of the node show.
///
/// The data directory is an older copy, or the disk has lost durable data. The node must not vote, since its later
/// votes and acknowledgements are forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "node {node} is behind its own past: node {by} has seen it in term {}{} and up to entry {}, and its data directory began \
     this run in term {} at entry {}. It was rolled back (restored from a copy, or its disk lost synced writes): replace \
     the node by a new one", remembered.term, vote(*remembered), remembered.index, own.term, own.index
)]
pub struct RolledBack {
    /// The node whose data was rolled back.
    pub node: NodeId,
    /// The peer that remembers a higher high-water mark than the node's disks show.
    pub by: NodeId,
    /// The high-water mark that the peer remembers for this node.
    pub remembered: HighWaterMark,
    /// The high-water mark of the node's disks when it started.
    pub own: HighWaterMark,
}

impl RollbackCheck {
    /// Starts a rollback check for a node whose disks have the high-water mark `own`. The check waits for responses
    /// from `others`.
    #[must_use]
    pub const fn new(node: NodeId, own: HighWaterMark, others: BTreeSet<NodeId>) -> Self {
        Self { node, own, awaited: others, responded: BTreeSet::new() }
    }

    /// The members that haven't yet reported the high-water mark that they remember for this node.
    pub fn awaited(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.awaited.iter().copied()
    }

    /// Whether all awaited members have responded.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.awaited.is_empty()
    }

    /// Stops waiting for responses. The node now takes part in consensus, but only with the peers that have responded.
    pub fn take_part(&mut self) {
        self.awaited.clear();
    }

    /// Whether this node may exchange consensus messages with `peer`.
    ///
    /// If not, first ask the peer for the high-water mark that it remembers for this node.
    #[must_use]
    pub fn has_responded(&self, peer: NodeId) -> bool {
        self.responded.contains(&peer)
    }

    /// Checks the high-water mark that the peer `by` remembers for this node, and records the response. Pass the
    /// default mark if `by` remembers none.
    ///
    /// # Errors
    /// The node's disks are behind `remembered`, so the node must no longer participate.
    pub fn respond(&mut self, by: NodeId, remembered: HighWaterMark) -> Result<(), RolledBack> {
        if self.own.lacks(remembered) && !self.has_responded(by) {
            return Err(RolledBack { node: self.node, by, remembered, own: self.own });
        }
        self.awaited.remove(&by);
        self.responded.insert(by);
        Ok(())
    }
}

fn vote(past: HighWaterMark) -> String {
    past.voted_for.map_or_else(String::new, |node| format!(", voting for node {node},"))
}

#[cfg(test)]
mod tests;
