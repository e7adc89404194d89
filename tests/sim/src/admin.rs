//! Changes a group's members, and knows how many disks the group can lose.

use std::collections::BTreeSet;

use blockraft_types::{Membership, MembershipChange, NodeId};

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::fault::Fault;
use crate::member::{Disks, Member};
use crate::node_index::{incarnation, index_of, node_at};
use crate::rng::SeededRng;
use crate::shadow::is_quorum;

/// Adds, promotes, replaces and removes nodes, and wipes as many disks as every configuration can bear.
#[derive(Debug)]
pub(crate) struct Admin {
    /// The configurations after the requested changes.
    asked: Vec<Membership>,
}

impl Admin {
    pub(crate) const fn new() -> Self {
        Self { asked: Vec::new() }
    }

    /// Whether the nodes with `holds` are a quorum of every configuration that is or may come into force on any node.
    pub(crate) fn is_quorum(&self, env: &Environment, members: &[Member], holds: impl Fn(usize) -> bool) -> bool {
        let living = (0..members.len()).filter(|node_index| members[*node_index].is_living());
        let in_force = living.map(|node_index| env.shadows.configuration(node_index));
        in_force.chain(&self.asked).all(|membership| is_quorum(membership, |node| holds(index_of(node))))
    }

    /// Asks `leader` for a drawn change that leaves a quorum without the nodes in `bad`.
    pub(crate) fn change(
        &mut self,
        env: &mut Environment,
        members: &mut [Member],
        (rng, leader): (&mut SeededRng, usize),
        bad: &BTreeSet<usize>,
    ) {
        let current = env.shadows.configuration(leader).clone();
        let Some(change) = draw(env, members, rng, &current) else { return };
        let after = after(&current, &change);
        if after.voters.is_empty() || !is_quorum(&after, |node| !bad.contains(&index_of(node))) {
            return;
        }
        if let MembershipChange::AddLearner { node, .. } = &change {
            let joining = &mut members[index_of(*node)];
            joining.format();
            joining.start_after(env, rng.between(0, 100_000));
        }
        if !self.asked.contains(&after) {
            self.asked.push(after);
        }
        let now = env.now;
        env.trace.say(now, format_args!("node {} is asked for {change:?}", leader + 1));
        env.strike(Fault::Members);
        members[leader].change(env, change);
    }

    /// Wipes the disks of a member, if the other nodes without `bad` are a quorum.
    pub(crate) fn wipe(&self, env: &mut Environment, members: &mut [Member], node: usize, bad: &BTreeSet<usize>) {
        let is_left = |node_index: usize| node_index != node && !bad.contains(&node_index);
        if !members[node].is_living() || !self.is_quorum(env, members, is_left) {
            return;
        }
        env.strike(Fault::Wipe);
        env.meet(CoveragePoint::Wiped);
        members[node].wipe(env);
    }
}

/// Draws a change for a group with the configuration `current`.
fn draw(env: &Environment, members: &[Member], rng: &mut SeededRng, current: &Membership) -> Option<MembershipChange> {
    let learners: Vec<NodeId> = current.learners.keys().copied().collect();
    let voters: Vec<NodeId> = current.voters.keys().copied().collect();
    // Voters with lost disks are replaced first.
    let lost: Vec<NodeId> = voters.iter().copied().filter(|node| members[index_of(*node)].disks.are_lost()).collect();
    let leaving = if lost.is_empty() { &voters } else { &lost };
    let kind = rng.below(1_000);
    let learner = rng.pick(&learners);
    let voter = rng.pick(leaving);
    let one = |node: Option<NodeId>| node.map(|node| BTreeSet::from([node]));
    match kind {
        0..300 => {
            // Ids are assigned in ascending order.
            let node_index = (env.parameters.nodes..members.len()).find(|node_index| {
                let node = node_at(*node_index);
                current.next_id() <= node && matches!(members[*node_index].disks, Disks::Unformatted | Disks::Formatted)
            })?;
            let node = node_at(node_index);
            Some(MembershipChange::AddLearner { node, incarnation: incarnation(node_index), address: None })
        }
        300..550 => Some(MembershipChange::Reconfigure { promote: one(learner)?, remove: BTreeSet::new() }),
        550..750 => Some(MembershipChange::Reconfigure { promote: one(learner)?, remove: one(voter)? }),
        750..850 => Some(MembershipChange::Reconfigure { promote: BTreeSet::new(), remove: one(voter)? }),
        850..900 => Some(MembershipChange::Reconfigure { promote: BTreeSet::new(), remove: one(learner)? }),
        _ => Some(MembershipChange::Revert),
    }
}

/// The voters after `change`, with the current voters as the outgoing half of a joint configuration.
fn after(current: &Membership, change: &MembershipChange) -> Membership {
    let mut after = Membership { voters: current.voters.clone(), ..Membership::default() };
    match change {
        MembershipChange::AddLearner { .. } => {}
        MembershipChange::Reconfigure { promote, remove } => {
            let promoted = current.learners.iter().filter(|(node, _)| promote.contains(node));
            after.voters.extend(promoted);
            after.voters.retain(|node, _| !remove.contains(node));
            after.outgoing.clone_from(&current.voters);
        }
        MembershipChange::Revert if current.is_joint() => after.voters.clone_from(&current.outgoing),
        MembershipChange::Revert => {}
    }
    after
}
