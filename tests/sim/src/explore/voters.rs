//! The invariants of `set_voters`, and the counts that show which of its situations an exploration reached.

use std::collections::BTreeSet;

use blockraft_types::{LogIndex, Membership, NodeId, Role};

use crate::explore::invariant::Broken;
use crate::explore::member::Member;

/// How many steps of an exploration led to each situation of `set_voters`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct VoterCoverage {
    /// A leader committed the demotion of another member.
    pub demoted_followers: u64,
    /// A leader committed its own demotion, and became a learner.
    pub demoted_leaders: u64,
    /// A leader committed a change that both promoted and demoted members.
    pub swaps: u64,
    /// A leader committed a demotion that was begun in an earlier term.
    pub inherited_demotions: u64,
    /// A leader refused a request as outdated.
    pub outdated_requests: u64,
}

impl VoterCoverage {
    /// Counts the demotion that `member` has just completed, if any. `committed` is the last entry that any member had
    /// committed before the step.
    pub(crate) fn count(&mut self, member: &Member, committed: LogIndex) {
        let index = member.membership_index();
        let now = member.raft.membership();
        if index <= committed || member.raft.commit_index() < index || now.is_joint() {
            return;
        }
        let Some((begun, joint)) = member.view.membership_at(LogIndex(index.0 - 1)) else { return };
        let demoted: Vec<&NodeId> = joint.outgoing.keys().filter(|node| now.learners.contains_key(node)).collect();
        if demoted.is_empty() {
            return;
        }
        self.demoted_followers += u64::from(demoted.iter().any(|node| **node != member.id));
        self.demoted_leaders += u64::from(member.raft.role() == Role::Learner);
        self.swaps += u64::from(now.voters.keys().any(|node| !joint.outgoing.contains_key(node)));
        self.inherited_demotions += u64::from(member.raft.term_at(begun) != Some(member.raft.term()));
    }
}

/// Checks a request that `member` didn't refuse: it named the configuration at `in_force`, and has taken effect.
pub(crate) fn check_accepted(
    member: &Member,
    voters: &BTreeSet<NodeId>,
    based_on: LogIndex,
    in_force: LogIndex,
) -> Result<(), Broken> {
    if based_on != in_force {
        let what = format!("{:?} applied a request based on entry {based_on} to entry {in_force}", member.id);
        return Err(Broken::new("stale requests are refused", what));
    }
    let membership = member.raft.membership();
    if !membership.voters.keys().eq(voters) {
        let what = format!("{:?} was asked for {voters:?}, and has {membership:?} in force", member.id);
        return Err(Broken::new("the requested members vote", what));
    }
    Ok(())
}

/// Checks `member` in a group that began as `initial`, and has changed only by `set_voters` and reverts.
pub(crate) fn check_roles(member: &Member, initial: &Membership) -> Result<(), Broken> {
    let raft = &member.raft;
    let membership = member.raft.membership();
    let has_one_role = |node| membership.voters.contains_key(&node) != membership.learners.contains_key(&node);
    if !initial.members().all(|(node, _)| has_one_role(node)) {
        let what = format!("{:?} has {membership:?} in force", member.id);
        return Err(Broken::new("every member is a voter or a learner", what));
    }
    // Until then the leader may be the only member that can commit its demotion (Raft thesis 4.2.2).
    let is_committed = member.membership_index() <= raft.commit_index();
    if is_committed && raft.role() == Role::Leader && !membership.is_voter(member.id) {
        let what = format!("{:?} leads under the committed {membership:?}", member.id);
        return Err(Broken::new("a demoted leader steps down", what));
    }
    Ok(())
}
