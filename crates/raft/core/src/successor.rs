//! Ranks the voters to which a leader can transfer leadership. Callers filter this ranking, but don't reorder it.

use alloc::vec::Vec;
use core::cmp::Reverse;

use blockraft_types::{LogIndex, Membership, NodeId};

use crate::status::{ProgressState, ProgressStatus, Status};

/// Why a member can't take over from the leader now. The first reason that applies is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SuccessorIneligibility {
    /// The member isn't a voter of the incoming configuration.
    NotAVoter,
    /// The leader hasn't heard from the member lately.
    Silent,
    /// The member lost acknowledged entries, and doesn't campaign.
    Fenced,
    /// The member lacks required log entries, or the leader doesn't know how far its log reaches.
    Behind,
    /// The member has the required log entries, but is waiting for the payload of a later entry.
    WaitingForPayload,
}

impl Status {
    /// The live voters to which this leader can hand over, best first; empty unless this member leads.
    ///
    /// A voter is live if it isn't fenced (excluded from quorums for losing acknowledged entries) and was heard within
    /// `silence_max` ticks. It may be behind, since a transfer first brings its target up to date. Filter with
    /// [`check_successor`](Self::check_successor) if that must not take long.
    #[must_use]
    pub fn successors(&self, silence_max: u32) -> Vec<NodeId> {
        let progress = self.progress.iter().map(|(node, progress)| (*node, *progress));
        ranked(&self.membership, progress, self.transferring_to, silence_max)
    }

    /// Checks that `node` is one of the [successors](Self::successors), and holds the log up to `goal`.
    ///
    /// # Errors
    /// Why `node` can't take over at once.
    pub fn check_successor(
        &self,
        node: NodeId,
        goal: LogIndex,
        silence_max: u32,
    ) -> Result<(), SuccessorIneligibility> {
        let progress = check_live(&self.membership, node, self.progress.get(&node), silence_max)?;
        if progress.state != ProgressState::Replicate || progress.match_index < goal {
            Err(SuccessorIneligibility::Behind)
        } else if progress.waiting_for.is_some() {
            Err(SuccessorIneligibility::WaitingForPayload)
        } else {
            Ok(())
        }
    }
}

/// Returns the live voters among `followers`, ordered by how soon they could take over as leader.
///
/// Among voters with equally long logs, `target` comes first: the target of a running transfer may be campaigning
/// already, and a second candidate could split the vote.
pub(crate) fn ranked(
    membership: &Membership,
    followers: impl Iterator<Item = (NodeId, ProgressStatus)>,
    target: Option<NodeId>,
    silence_max: u32,
) -> Vec<NodeId> {
    let mut live: Vec<_> = followers
        .filter(|(node, progress)| check_live(membership, *node, Some(progress), silence_max).is_ok())
        .collect();
    live.sort_unstable_by_key(|&(node, ProgressStatus { match_index, waiting_for, silent_ticks, .. })| {
        (Reverse(match_index), target != Some(node), waiting_for.is_some(), silent_ticks, Reverse(node))
    });
    live.into_iter().map(|(node, _)| node).collect()
}

fn check_live<'a>(
    membership: &Membership,
    node: NodeId,
    progress: Option<&'a ProgressStatus>,
    silence_max: u32,
) -> Result<&'a ProgressStatus, SuccessorIneligibility> {
    // Reject a node that votes only in the outgoing half of a joint configuration: it would have to give up leadership
    // again at once.
    if !membership.voters.contains_key(&node) {
        return Err(SuccessorIneligibility::NotAVoter);
    }
    let progress = progress.ok_or(SuccessorIneligibility::Behind)?;
    if progress.silent_ticks >= silence_max {
        Err(SuccessorIneligibility::Silent)
    } else if progress.state == ProgressState::Fenced {
        Err(SuccessorIneligibility::Fenced)
    } else {
        Ok(progress)
    }
}

#[cfg(test)]
pub(crate) mod tests;
