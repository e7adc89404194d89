//! The durable state from which a member starts.

use alloc::vec::Vec;

use blockraft_types::{
    ClusterId, EntryKind, EntryMetadata, GroupId, HardState, LogIndex, LostLogTail, Membership, NodeId, Position,
};
use thiserror::Error;

use crate::log_point::PositionWithDigest;
use crate::membership_history::MembershipHistory;

/// The state that was durable when the process ended, read back from the log store and the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredState {
    /// The member's id.
    pub id: NodeId,
    /// The member's group.
    pub group: GroupId,
    /// Term and vote.
    pub hard_state: HardState,
    /// The point up to which the log is compacted; the genesis point if no entry was ever compacted.
    pub anchor: PositionWithDigest,
    /// The last entry of the log; equal to `anchor` if the log is empty.
    pub last: PositionWithDigest,
    /// The first position of each term after `anchor`, in order.
    pub terms: Vec<Position>,
    /// The last entry that the state machine has applied. That entry was committed, so the commit index starts there,
    /// or at `anchor` if that is later. The caller must refuse a state machine that hasn't applied all compacted
    /// entries.
    pub applied: LogIndex,
    /// The active configuration at max(`applied`, `anchor`).
    pub membership: Membership,
    /// The index of the entry that contains `membership`; zero for the initial configuration.
    pub membership_index: LogIndex,
    /// The configurations before `membership` that are still in the log, oldest first. Members that were removed since
    /// then may still have to be told of their removal.
    pub earlier_memberships: Vec<(LogIndex, Membership)>,
    /// The metadata of every entry after max(`applied`, `anchor`).
    pub tail: Vec<EntryMetadata>,
    /// The entries known to be lost from the end of the log; `None` if there are none, or the log has regained them.
    pub lost_tail: Option<LostLogTail>,
}

/// Why a member can't start: the parts of a [`RestoredState`] contradict each other, or the member can't recover from a
/// lost log tail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The member's id is zero, which is not a valid id.
    #[error("node id 0 is invalid")]
    NoId,
    /// The state machine has applied entries beyond the end of the log.
    #[error("the state machine has applied up to entry {applied}, but the log ends at {last}")]
    AppliedBeyondLog {
        /// The last applied entry.
        applied: LogIndex,
        /// The last entry of the log.
        last: LogIndex,
    },
    /// The first positions of the terms (`RestoredState::terms`) are out of order, or don't span the log from its
    /// compaction point to its last entry.
    #[error("the log's term boundaries are out of order, or don't span from the compaction point to the last entry")]
    Terms,
    /// The entries in `RestoredState::tail` don't match the end of the log: there is a gap, a wrong term, or a broken
    /// digest chain.
    #[error("the entry headers after the applied entry are incomplete at {index}")]
    Tail {
        /// The index of the first entry that is missing from `RestoredState::tail`, or doesn't match the log.
        index: LogIndex,
    },
    /// The log has entries of a later term than the hard state.
    #[error("the last entry {last} is of a later term than the hard state")]
    HardStateTooOld {
        /// The last entry.
        last: Position,
    },
    /// The log lost acknowledged entries at its end, and the other voters don't form a quorum. No leader can be elected
    /// without this member, and an election with it could lose committed entries.
    #[error(
        "the log lost acknowledged entries up to at least {}, and without node {id} the voters have no quorum to \
         tell which of them were committed", lost.index
    )]
    Irrecoverable {
        /// The member that can't recover its lost log tail.
        id: NodeId,
        /// The record of the entries lost from the end of the log.
        lost: LostLogTail,
    },
    /// The restored configuration comes from an entry that the state machine hasn't applied.
    #[error("the restored membership comes from entry {index}, which has not been applied")]
    MembershipNotApplied {
        /// The index of the configuration entry.
        index: LogIndex,
    },
}

impl RestoredState {
    /// Checks that the fields are consistent with each other. Returns the configuration history and the initial commit
    /// index: every entry that was applied or compacted is known to be committed.
    pub(crate) fn check(&self) -> Result<(MembershipHistory, LogIndex), RestoreError> {
        let anchor = self.anchor.position;
        let last = self.last.position;
        if self.id == NodeId(0) {
            return Err(RestoreError::NoId);
        }
        if last.index < self.applied {
            return Err(RestoreError::AppliedBeyondLog { applied: self.applied, last: last.index });
        }
        self.check_terms()?;
        if self.hard_state.term < last.term {
            return Err(RestoreError::HardStateTooOld { last });
        }
        let commit_index = self.applied.max(anchor.index);
        if commit_index < self.membership_index {
            return Err(RestoreError::MembershipNotApplied { index: self.membership_index });
        }
        self.check_tail(commit_index)?;
        let mut memberships =
            MembershipHistory::after(&self.earlier_memberships, self.membership.clone(), self.membership_index);
        for head in &self.tail {
            if let EntryKind::Membership(membership) = &head.kind {
                memberships.append(head.position.index, membership.as_ref().clone());
            }
        }
        Ok((memberships, commit_index))
    }

    fn check_terms(&self) -> Result<(), RestoreError> {
        let anchor = self.anchor.position;
        let last = self.last.position;
        let begins = match self.terms.first() {
            None => anchor == last && self.anchor.chain == self.last.chain,
            Some(first) => anchor.index.0.checked_add(1) == Some(first.index.0) && anchor.term <= first.term,
        };
        let ends = self.terms.last().is_none_or(|run| run.term == last.term && run.index <= last.index);
        let mut next = self.terms.iter().skip(1);
        let ascends = self.terms.iter().all(|run| next.next().is_none_or(|n| run.term < n.term && run.index < n.index));
        if begins && ends && ascends { Ok(()) } else { Err(RestoreError::Terms) }
    }

    fn check_tail(&self, commit_index: LogIndex) -> Result<(), RestoreError> {
        let mut index = commit_index;
        let mut previous = (commit_index == self.anchor.position.index).then_some(self.anchor.chain);
        for head in &self.tail {
            index = index.next();
            let run = self.terms.iter().rev().find(|run| run.index <= index);
            let expected = run.map(|run| Position { term: run.term, index });
            let chained = previous.is_none_or(|previous| head.follows(previous));
            if expected != Some(head.position) || self.last.position.index < index || !chained {
                return Err(RestoreError::Tail { index });
            }
            previous = Some(head.chain);
        }
        let complete = index == self.last.position.index;
        if complete && previous.is_none_or(|chain| chain == self.last.chain) {
            return Ok(());
        }
        Err(RestoreError::Tail { index: if complete { index } else { index.next() } })
    }

    /// A new member with an empty log, in a group that is bootstrapped with `membership`.
    #[must_use]
    pub fn born(id: NodeId, cluster: ClusterId, group: GroupId, membership: Membership) -> Self {
        let genesis = PositionWithDigest::genesis(cluster, group, &membership);
        Self {
            id,
            group,
            hard_state: HardState::default(),
            anchor: genesis,
            last: genesis,
            terms: Vec::new(),
            applied: LogIndex::ZERO,
            membership,
            membership_index: LogIndex::ZERO,
            earlier_memberships: Vec::new(),
            tail: Vec::new(),
            lost_tail: None,
        }
    }
}

#[cfg(test)]
mod tests;
