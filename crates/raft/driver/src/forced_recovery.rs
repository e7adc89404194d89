//! Forced recovery: one member continues alone after a majority of the voters is permanently lost.
//!
//! Without a majority no leader can be elected and no entry committed, and rightly so: the lost voters may have
//! committed entries that no survivor knows. No algorithm can decide to continue regardless. An operator decides,
//! offline, on the log of one stopped member: the *survivor*. The lost members must never come back, and entries that
//! only lost members held are gone.
//!
//! # What is written
//!
//! One entry at the end of the survivor's log, in one batch with the matching hard state: a configuration in which the
//! survivor is the only voter and all other members are removed for ever. The entry looks as if the survivor had
//! appended it as the leader of a term of its own, [`TERMS_AHEAD`] beyond every term that the survivor has seen. The
//! batch is written atomically: a recovery repeated after a power cut finds the work done, or begins from the same log.
//!
//! # Why the recovery is safe, if the operator is right
//!
//! 1. *Log matching* (Raft paper, section 5.3) requires that no two different entries share a position. No other leader
//!    had the entry's term: at one election every 150 ms, the lost voters would have needed almost five years to get so
//!    far.
//! 2. *One leader per term.* A configuration counts from the moment of the append. From the next start on, every quorum
//!    is the survivor alone, and the survivor has voted for itself in the entry's term. The survivor is elected in the
//!    following term, and commits an entry of that term before responding to any client (5.4.2). With that entry, the
//!    whole log before it is committed.
//! 3. *Leader completeness* holds from this log on: members added later get the log from the survivor. The property
//!    doesn't hold for entries that the lost members had committed and the survivor lacks. Those entries are lost.
//! 4. *A lost tail* of the survivor itself is compensated for by the new entry, whose term is later than any term in
//!    which the survivor acknowledged the missing entries. All members that could have counted such acknowledgements
//!    are lost, so the acknowledgements are lost as well.
//!
//! All entries of the survivor stay, although some may never have been committed: a lost leader may have acknowledged
//! any of them. So a command that a client believed to have failed may turn out to be executed.
//!
//! # If the operator is wrong
//!
//! Lost members that come back one by one do no harm: their terms are too low for the survivor to accept, their ids are
//! removed, and they learn of the removal in the handshake. A node that has learnt of it acknowledges nothing. But a
//! majority of the old voters that can't reach the survivor is still a whole cluster: it elects a leader, and
//! acknowledges entries that the survivor never sees. No entry in the survivor's log can prevent that. Destroy the disks
//! of the lost members, or keep their machines off.
//!
//! Other members that survived are removed too, learners included. Their logs may hold committed entries that the
//! survivor lacks, and an applied entry can't be taken back: such members have to join as new nodes, without their old
//! data.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_log::{LogState, LogStore, LogWriteBatch, PersistError};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, HardState, Incarnation, LogIndex, LostLogTail,
    Membership, NodeId, PersistBatchNumber, PersistTicket, Position, Term,
};
use bytes::Bytes;
use thiserror::Error;

/// What a forced recovery needs to know about one stopped member, read from its log and its state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurvivorState {
    /// The member.
    pub node: NodeId,
    /// The incarnation, which identifies the member's data directory.
    pub incarnation: Incarnation,
    /// The member's term and vote.
    pub hard_state: HardState,
    /// The last entry of the log.
    pub last: Position,
    /// The last entry known to be committed. Later entries may be committed as well: no record says how many.
    pub committed: LogIndex,
    /// The lost tail of the log, if the log has detected a loss.
    pub lost_tail: Option<LostLogTail>,
    /// The state machine's applied position, if the log doesn't contain that entry.
    beyond_log: Option<Position>,
    /// The chain digest at `last`.
    chain: ChainDigest,
    /// The configuration in effect at the last entry that the state machine has applied.
    committed_membership: Membership,
    /// The configurations in the log after `committed_membership`, oldest first.
    later_memberships: Vec<Membership>,
}

/// The result of planning a forced recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForcedRecoveryPlan {
    /// Nothing to do: the survivor is already the only voter, and the members listed as lost are already removed.
    AlreadySo,
    /// The recovery requires appending this batch to the survivor's log.
    Append(Box<ForcedRecoveryBatch>),
}

/// The log write that makes the survivor of a forced recovery the group's only member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedRecoveryBatch {
    /// The survivor's term and vote after the recovery.
    pub hard_state: HardState,
    /// The configuration entry in which the survivor is the only member.
    pub entry: Entry,
    /// The members that the recovery removes: those listed as lost, and all others except the survivor.
    pub removed: BTreeSet<NodeId>,
}

/// Why a forced recovery on this member is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ForcedRecoveryRefusal {
    /// This node isn't a member of the active configuration, so the group can't continue from its log.
    #[error("node {node} is not a member of the group, according to its own log")]
    NotAMember {
        /// The node on which the forced recovery was attempted.
        node: NodeId,
    },
    /// The active configuration records a different incarnation (data directory) for this member.
    #[error("the members have recorded a different data directory for node {node}")]
    OtherIncarnation {
        /// The member on which the forced recovery was attempted.
        node: NodeId,
    },
    /// The survivor was listed as lost, which is allowed only if it is the only member.
    #[error("node {node} is the survivor, so it can't be listed as lost")]
    SurvivorLost {
        /// The surviving member, on which the forced recovery was attempted.
        node: NodeId,
    },
    /// A node listed as lost isn't a member: it was removed before, or never added.
    #[error("node {node} isn't a member: it was removed before, or never was one")]
    UnknownLost {
        /// The node that was listed as lost.
        node: NodeId,
    },
    /// A node listed as lost has an id so far beyond all assigned ids that it must be a typing error.
    #[error("node {node} can't be a member: the highest id that the survivor knows is {known}")]
    ImplausibleLost {
        /// The node that was listed as lost.
        node: NodeId,
        /// The highest node id that the surviving member knows of.
        known: NodeId,
    },
    /// No recovery is needed: the remaining voters can still elect a leader.
    #[error(
        "recovery refused, it isn't needed: without the nodes named as lost, the voters {} are a quorum still. If one of them can't \
         vote any more, since its disk lost something, name it as lost too",
        names(voters)
    )]
    QuorumLeft {
        /// The voters that weren't listed as lost, and whose logs have lost no entries.
        voters: BTreeSet<NodeId>,
    },
    /// The survivor's log lost its tail, and other voters may still hold the lost entries.
    #[error(
        "the log of node {node} lost its last entries, which the voters {} may have: compare all data directories first. If \
         one of those voters is furthest ahead, recover it, and name node {node} as lost; if only node {node} is, name them as \
         lost too",
        names(voters)
    )]
    HeldByOthers {
        /// The surviving member, on which the forced recovery was attempted.
        node: NodeId,
        /// The voters, other than the survivor, that the operator didn't list as lost.
        voters: BTreeSet<NodeId>,
    },
    /// The recovery's new term would overflow a `u64`.
    #[error("the term can't be increased beyond {term}")]
    NoTermLeft {
        /// The highest term that the surviving member has seen.
        term: Term,
    },
}

impl SurvivorState {
    /// The state of the member `node`, with the log `log` and the state machine at `applied`.
    ///
    /// `membership` is the newest configuration that the state machine knows, from the entry `membership_index`, as for
    /// [`PersistedState`](crate::PersistedState).
    #[must_use]
    pub fn new(
        (node, incarnation): (NodeId, Incarnation),
        log: &LogState,
        applied: LogIndex,
        (membership_index, membership): (LogIndex, Membership),
    ) -> Self {
        let later = log.memberships.iter().filter(|(at, _)| membership_index < at.index);
        Self {
            node,
            incarnation,
            hard_state: log.hard_state,
            last: log.last.position,
            committed: applied.max(log.anchor.position.index),
            lost_tail: log.lost_tail,
            beyond_log: None,
            chain: log.last.chain,
            committed_membership: membership,
            later_memberships: later.map(|(_, membership)| membership.clone()).collect(),
        }
    }

    /// As [`new`](Self::new), for a state machine that may be ahead of the log.
    #[must_use]
    pub fn with_applied(
        member: (NodeId, Incarnation),
        log: &LogState,
        applied: Position,
        membership: (LogIndex, Membership),
    ) -> Self {
        let is_beyond = log.anchor.position.index < applied.index && log.term_at(applied.index) != Some(applied.term);
        Self { beyond_log: is_beyond.then_some(applied), ..Self::new(member, log, applied.index, membership) }
    }

    /// The last entry whose effect a recovery keeps: the end of the log, or the state machine's position if the log
    /// lacks that entry. The member for which this is highest is the best survivor.
    #[must_use]
    pub fn reach(&self) -> Position {
        self.beyond_log.unwrap_or(self.last)
    }

    /// The active configuration: the newest, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.later_memberships.last().unwrap_or(&self.committed_membership)
    }

    /// Plans to continue with this member alone, after an operator declared the members `lost` permanently gone.
    ///
    /// The set may contain members unknown to the survivor, added during its absence. A group's only member may list
    /// itself as lost, if it continues from an old copy of its data.
    ///
    /// # Errors
    ///
    /// See [`ForcedRecoveryRefusal`].
    pub fn plan(&self, lost: &BTreeSet<NodeId>) -> Result<ForcedRecoveryPlan, ForcedRecoveryRefusal> {
        let active_membership = self.membership();
        match active_membership.incarnation(self.node) {
            None => return Err(ForcedRecoveryRefusal::NotAMember { node: self.node }),
            Some(known) if known != self.incarnation => {
                return Err(ForcedRecoveryRefusal::OtherIncarnation { node: self.node });
            }
            Some(_) => {}
        }
        let removed_before = !lost.is_empty() && lost.iter().all(|node| active_membership.is_removed(*node));
        if removed_before && self.lost_tail.is_none() && self.is_alone() {
            return Ok(ForcedRecoveryPlan::AlreadySo);
        }
        self.check_lost(lost)?;
        self.check_need(lost)?;
        let seen = self.hard_state.term.max(self.last.term).max(self.lost_tail.map_or(Term(0), |tail| tail.term));
        let term = seen.0.checked_add(TERMS_AHEAD).ok_or(ForcedRecoveryRefusal::NoTermLeft { term: seen })?;
        let position = Position { term: Term(term), index: self.last.index.next() };
        let (membership, removed) = self.alone(lost);
        let kind = EntryKind::Membership(Box::new(membership));
        let head = EntryMetadata::chained(self.chain, position, kind, 0, BodyDigest::of(&[]));
        Ok(ForcedRecoveryPlan::Append(Box::new(ForcedRecoveryBatch {
            hard_state: HardState { term: position.term, voted_for: Some(self.node) },
            entry: Entry { head, body: Bytes::new() },
            removed,
        })))
    }

    fn is_alone(&self) -> bool {
        self.membership().members().map(|(node, _)| node).eq([self.node])
    }

    fn check_lost(&self, lost: &BTreeSet<NodeId>) -> Result<(), ForcedRecoveryRefusal> {
        let next = self.memberships().map(Membership::next_id).max().unwrap_or(NodeId(1));
        for &node in lost {
            if node == self.node && !self.is_alone() {
                return Err(ForcedRecoveryRefusal::SurvivorLost { node });
            }
            let is_known = self.memberships().any(|membership| membership.incarnation(node).is_some());
            if node < next && !is_known {
                return Err(ForcedRecoveryRefusal::UnknownLost { node });
            }
            if next.0.saturating_add(IDS_AHEAD_MAX) <= node.0 {
                return Err(ForcedRecoveryRefusal::ImplausibleLost { node, known: NodeId(next.0 - 1) });
            }
        }
        Ok(())
    }

    /// Checks that a forced recovery is needed, because the remaining voters can't elect a leader. A survivor whose log
    /// lost its tail doesn't vote, so it doesn't count. Such a survivor is refused if any other voter remains, since
    /// that voter may have the lost entries.
    fn check_need(&self, lost: &BTreeSet<NodeId>) -> Result<(), ForcedRecoveryRefusal> {
        let bereft = self.lost_tail.map(|_| self.node);
        let is_left = |node: &NodeId| !lost.contains(node) && Some(*node) != bereft;
        let agrees = |half: &BTreeMap<NodeId, Incarnation>| {
            half.is_empty() || half.len() / 2 < half.keys().filter(|node| is_left(node)).count()
        };
        let active_membership = self.membership();
        if agrees(&active_membership.voters) && agrees(&active_membership.outgoing) {
            let voters = active_membership.voters.keys().chain(active_membership.outgoing.keys());
            return Err(ForcedRecoveryRefusal::QuorumLeft { voters: voters.copied().filter(is_left).collect() });
        }
        let others = active_membership.voters.keys().chain(active_membership.outgoing.keys()).copied().filter(is_left);
        match bereft.map(|node| (node, others.collect::<BTreeSet<_>>())) {
            Some((node, voters)) if !voters.is_empty() => Err(ForcedRecoveryRefusal::HeldByOthers { node, voters }),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the configuration in which the survivor is the only member, and the removed members.
    fn alone(&self, lost: &BTreeSet<NodeId>) -> (Membership, BTreeSet<NodeId>) {
        // Members of uncommitted configurations are removed as well: their ids were assigned, so no other node may get
        // them.
        let members = self.memberships().flat_map(Membership::members).map(|(node, _)| node);
        let removed: BTreeSet<NodeId> = members.chain(lost.iter().copied()).filter(|node| *node != self.node).collect();
        let removed_before = self.memberships().filter_map(|membership| membership.removed_through).max();
        let active_membership = self.membership();
        let addresses = active_membership.addresses.iter().filter(|(node, _)| **node == self.node);
        // Skip one node id, to make a forced recovery distinguishable from an ordinary change that removes all other
        // members. Both would otherwise end with the same configuration, and after an ordinary change the leader sends
        // its log to the removed members to notify them.
        let looks_ordinary = !removed.is_empty() && active_membership.voters.keys().eq([&self.node]);
        let unused = self.memberships().map(Membership::next_id).max().filter(|_| looks_ordinary);
        let membership = Membership {
            removed_through: removed.last().copied().max(removed_before).max(unused),
            addresses: addresses.map(|(node, address)| (*node, address.clone())).collect(),
            ..Membership::of_voters([(self.node, self.incarnation)])
        };
        (membership, removed)
    }

    fn memberships(&self) -> impl Iterator<Item = &Membership> {
        core::iter::once(&self.committed_membership).chain(&self.later_memberships)
    }
}

/// Appends the planned batch to the log of `group`.
///
/// The batch is durable on return; until then the log is unchanged. The log must be the one that the plan was made
/// from, and must not be open anywhere else.
///
/// # Errors
///
/// See [`PersistError`].
pub fn append(store: &mut dyn LogStore, group: GroupId, succession: ForcedRecoveryBatch) -> Result<(), PersistError> {
    let ForcedRecoveryBatch { hard_state, entry, .. } = succession;
    let ticket = PersistTicket::new(group, PersistBatchNumber(1));
    let batch = LogWriteBatch { hard_state: Some(hard_state), entries: vec![entry], ..LogWriteBatch::new(ticket) };
    store.persist(vec![batch]).map(drop)
}

fn names(nodes: &BTreeSet<NodeId>) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The amount that a forced recovery adds to the highest term that the survivor has seen.
pub const TERMS_AHEAD: u64 = 1_000_000_000;

/// The maximum amount by which the id of a node listed as lost may exceed the highest id known to the survivor.
const IDS_AHEAD_MAX: u64 = 1_000;

#[cfg(test)]
mod tests;
