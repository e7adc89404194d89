//! Computes the next configuration: the pure part of a membership change (Raft paper, section 6).
//!
//! Voters change only through a joint configuration, which needs both the old and the new voters, so any two
//! configurations that can be active at once have overlapping quorums. Whether a change may begin now is decided by the
//! leader, not here.
//!
//! A joint configuration already lists the voters being demoted as learners. So a leader of any release can finish a
//! demotion simply by dropping the outgoing voters.

use alloc::collections::BTreeSet;
use alloc::string::String;

use blockraft_types::membership::{ADDRESS_BYTES_MAX, MEMBERS_MAX};
use blockraft_types::{LogIndex, Membership, MembershipChange, MembershipChangeRefusal, NodeId};

/// A request to change the group's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChangeRequest<'a> {
    Change(&'a MembershipChange),
    /// See [`Raft::set_voters`](crate::Raft::set_voters).
    Voters {
        voters: &'a BTreeSet<NodeId>,
        based_on: LogIndex,
    },
}

impl MembershipChangeRequest<'_> {
    /// The configuration that the request produces from `current`, which is committed at `index` and not joint.
    pub(crate) fn plan(
        self,
        current: &Membership,
        index: LogIndex,
    ) -> Result<MembershipChangePlan, MembershipChangeRefusal> {
        match self {
            Self::Change(change) => plan(current, change),
            // Refuse a request based on another configuration: a demotion can be undone, so a late or repeated request
            // could override a later change.
            Self::Voters { based_on, .. } if based_on != index => Err(MembershipChangeRefusal::Outdated { index }),
            Self::Voters { voters, .. } => with_voters(current, voters),
        }
    }
}

/// The result of planning a membership change: nothing to do, or the next configuration to append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChangePlan {
    AlreadySo,
    Next(Membership),
}

/// The configuration that `change` produces from `current`, which is not joint.
pub(crate) fn plan(
    current: &Membership,
    change: &MembershipChange,
) -> Result<MembershipChangePlan, MembershipChangeRefusal> {
    assert!(!current.is_joint(), "only one membership change may be in progress");
    match change {
        MembershipChange::AddLearner { node, incarnation, address } => {
            if address.as_ref().is_some_and(|address| address.len() > ADDRESS_BYTES_MAX) {
                return Err(MembershipChangeRefusal::AddressTooLong { node: *node });
            }
            match current.incarnation(*node) {
                Some(known) if known == *incarnation => return Ok(moved(current, *node, address.as_ref())),
                Some(_) => return Err(MembershipChangeRefusal::OtherIncarnation { node: *node }),
                None => {}
            }
            if *node < current.next_id() {
                return Err(MembershipChangeRefusal::IdUsed { node: *node, next: current.next_id() });
            }
            if MEMBERS_MAX <= current.members().count() {
                return Err(MembershipChangeRefusal::TooManyMembers);
            }
            let mut next = current.clone();
            next.learners.insert(*node, *incarnation);
            next.addresses.extend(address.clone().map(|address| (*node, address)));
            Ok(MembershipChangePlan::Next(next))
        }
        MembershipChange::Reconfigure { promote, remove } => reconfigure(current, promote, remove),
        MembershipChange::Revert => Err(MembershipChangeRefusal::NothingToRevert),
    }
}

/// Plans an update of the address of `node`. Nothing changes if `address` is `None` or is already the current one. The
/// voters stay the same, so no joint configuration is needed.
fn moved(current: &Membership, node: NodeId, address: Option<&String>) -> MembershipChangePlan {
    match address {
        Some(address) if current.addresses.get(&node) != Some(address) => {
            let mut next = current.clone();
            next.addresses.insert(node, address.clone());
            MembershipChangePlan::Next(next)
        }
        Some(_) | None => MembershipChangePlan::AlreadySo,
    }
}

/// The configuration in which exactly `voters` vote, and all other members are learners.
fn with_voters(
    current: &Membership,
    voters: &BTreeSet<NodeId>,
) -> Result<MembershipChangePlan, MembershipChangeRefusal> {
    let mut demoted = current.voters.clone();
    demoted.retain(|node, _| !voters.contains(node));
    let mut planned = reconfigure(current, voters, &demoted.keys().copied().collect())?;
    if let MembershipChangePlan::Next(joint) = &mut planned {
        joint.learners.append(&mut demoted);
    }
    Ok(planned)
}

fn reconfigure(
    current: &Membership,
    promote: &BTreeSet<NodeId>,
    remove: &BTreeSet<NodeId>,
) -> Result<MembershipChangePlan, MembershipChangeRefusal> {
    let mut next = current.clone();
    for node in promote {
        if remove.contains(node) {
            return Err(MembershipChangeRefusal::Contradiction { node: *node });
        }
        if let Some(incarnation) = next.learners.remove(node) {
            next.voters.insert(*node, incarnation);
        } else if !next.voters.contains_key(node) {
            return Err(MembershipChangeRefusal::NotAMember { node: *node });
        }
    }
    for node in remove {
        if current.next_id() <= *node {
            return Err(MembershipChangeRefusal::NotAMember { node: *node });
        }
        next.voters.remove(node);
        next.learners.remove(node);
    }
    if next.voters.is_empty() {
        return Err(MembershipChangeRefusal::NoVoters);
    }
    if next.voters != current.voters {
        next.outgoing.clone_from(&current.voters);
    }
    if next == *current {
        return Ok(MembershipChangePlan::AlreadySo);
    }
    Ok(MembershipChangePlan::Next(record_removals(current, next)))
}

/// Returns the configuration that completes the change begun by `joint`: only the new voters vote.
pub(crate) fn left(joint: &Membership) -> Membership {
    let mut next = joint.clone();
    next.outgoing.clear();
    record_removals(joint, next)
}

/// Returns the configuration that reverts the change begun by `joint`: only the old voters vote, and nobody is promoted
/// or demoted.
pub(crate) fn reverted(joint: &Membership) -> Membership {
    let mut next = joint.clone();
    next.voters = core::mem::take(&mut next.outgoing);
    let promoted = joint.voters.iter().filter(|(node, _)| !joint.outgoing.contains_key(node));
    next.learners.extend(promoted);
    next.learners.retain(|node, _| !joint.outgoing.contains_key(node));
    next
}

/// Returns `after`, in which the members dropped since `before` are recorded as permanently removed.
fn record_removals(before: &Membership, mut after: Membership) -> Membership {
    let gone = before.members().map(|(node, _)| node).filter(|node| after.incarnation(*node).is_none());
    after.removed_through = gone.max().max(after.removed_through);
    let members: BTreeSet<NodeId> = after.members().map(|(node, _)| node).collect();
    after.addresses.retain(|node, _| members.contains(node));
    after
}

#[cfg(test)]
mod tests;
