//! Recovery of a member whose log has lost its end.
//!
//! The lost entries may be committed because this member had acknowledged them. The member's term is still known,
//! because the term is stored apart from the end of the log. Call the term L. A member with a lost tail enters the next
//! term, and gives no vote, gives no pre-vote and doesn't campaign until its log durably holds an entry of a term after
//! L.
//!
//! # Why the rule is sufficient
//!
//! Let *e* be an entry that is committed, now or later, because of an acknowledgement that the disk forgot. All
//! acknowledgements of this member belong to terms up to L. Only leaders of those terms count them, so *e* is committed
//! by a leader of a term up to L.
//!
//! 1. Every leader of a later term was elected without this member: a recovering member gives no vote, and this member
//!    never voted after L. The quorum that elected the leader and the quorum that acknowledged *e* share a member other
//!    than this one. The shared member held *e* when voting, hence the leader holds *e* too (Raft paper, section
//!    5.4.3). Several members may have lost their tails, together or in turn: none of them votes before holding *e*
//!    again.
//! 2. The first entry of that leader's own term comes after *e*. By the Log Matching Property, every log with an entry
//!    of that term holds *e* too. As soon as this member's log has such an entry, the member is as good a voter as any.
//!
//! The election confirms the entries that this member may have forgotten, by a quorum that excludes the member.
//! Chubby's replicas do the same ("Paxos made live", section 5.1): a replica that lost its disk takes part again after
//! seeing an instance that began after the loss.
//!
//! # Insufficient rules
//!
//! - *Wait until the log is as long as before.* The remembered length may lag behind the real length.
//! - *Wait for the leader's commit index.* The leader of term L may count a forgotten acknowledgement a moment later.
//!   The entry committed then exists on the leader alone, and this member would help to elect another leader.
//! - *Start afresh after another crash.* The log has to remember the loss until the member has recovered from it.
//!
//! # What a recovering member may do
//!
//! A recovering member may acknowledge the entries that the log holds now, and respond to heartbeats. The member has
//! left term L, so a leader that counts the acknowledgements leads a later term and commits by counting only entries of
//! that term. A member that acknowledges such an entry holds all earlier entries. A heartbeat response, on which reads
//! and leadership rest, promises only that the member hasn't entered a later term.
//!
//! Leaving term L is needed for progress, not for safety: the leader of term L would continue, assume the former match
//! index of this member, and detect the loss. The price is one election.
//!
//! # Where recovery is impossible
//!
//! If the other voters are no quorum without this member, no leader can be elected in a later term. Groups of one and
//! two voters therefore refuse to start a member with a lost tail. While so many members recover at the same time that
//! the others are no quorum, the group has no leader: enough members with intact logs must come back first.

use blockraft_types::{LostLogTail, Membership, NodeId, Term};

use crate::quorum::VoterSet;

/// Whether the voters of `membership` other than `node` can elect a leader.
///
/// Only then can `node` recover after its log has lost its end.
#[must_use]
pub fn others_can_elect(membership: &Membership, node: NodeId) -> bool {
    LostTailRecovery::is_possible(node, VoterSet::new(membership))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LostTailRecovery {
    lost: LostLogTail,
}

impl LostTailRecovery {
    /// Returns the recovery state for a log with the lost tail `lost`, whose last durable entry is of `term`; `None` if
    /// no loss is known or the log has recovered from it.
    pub(crate) fn of(lost: Option<LostLogTail>, term: Term) -> Option<Self> {
        lost.filter(|lost| !lost.is_recovered_by(term)).map(|lost| Self { lost })
    }

    pub(crate) const fn lost(&self) -> LostLogTail {
        self.lost
    }

    /// Whether the recovery is complete: a log whose last durable entry is of `term` has regained every entry that the
    /// member had acknowledged.
    pub(crate) const fn is_over(&self, term: Term) -> bool {
        self.lost.is_recovered_by(term)
    }

    /// Whether `term` is at most the term in which the log's tail was lost, so the member may have acknowledged lost
    /// entries in it.
    pub(crate) fn is_in_its_term(&self, term: Term) -> bool {
        term <= self.lost.term
    }

    /// Whether any leader can be elected without `node`.
    pub(crate) fn is_possible(node: NodeId, voter_set: VoterSet<'_>) -> bool {
        voter_set.agrees(|voter| voter != node)
    }
}
