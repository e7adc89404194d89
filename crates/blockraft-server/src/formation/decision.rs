//! What an empty member concludes from the answers of the others, without I/O.

use std::collections::BTreeMap;

use blockraft_types::{Incarnation, NodeId};

use crate::address::listening_for;
use crate::data_dir::{FORMAT, MemberEntry, NodeFile};
use crate::formation::inquiry::{Answer, Running};
use crate::formation::plan::ClusterPlan;
use crate::whereabouts::Whereabouts;

/// The answers of the other members in one round, by name, or the reason for a missing answer.
pub(crate) type Round = BTreeMap<String, Result<Answer, String>>;

/// The next step of an empty member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Format the data directory.
    Format(NodeFile, Whereabouts),
    /// The cluster exists without this volume. Wait for an operator.
    AwaitAdmission(Running),
    /// Ask again. The text names the members that hold up a new cluster, if any.
    AwaitMembers(String),
}

/// The state of an empty member.
#[derive(Debug)]
pub(crate) struct Decider<'a> {
    plan: &'a ClusterPlan,
    incarnation: Incarnation,
    /// The members of the previous round, if all were empty.
    all_empty: Option<Vec<MemberEntry>>,
}

impl<'a> Decider<'a> {
    pub(crate) const fn new(plan: &'a ClusterPlan, incarnation: Incarnation) -> Self {
        Self { plan, incarnation, all_empty: None }
    }

    /// Takes a round, which must have begun after the end of the previous round.
    pub(crate) fn decide(&mut self, round: &Round) -> Step {
        let before = self.all_empty.take();
        let running = || round.values().filter_map(|answer| answer.as_ref().ok()?.running());
        if let Some(step) = running().find_map(|running| self.identity_in(running)) {
            return step;
        }
        if let Some(newest) = running().max_by_key(|running| running.index) {
            return Step::AwaitAdmission(newest.clone());
        }
        let genesis = match self.empty_members(round) {
            Ok(genesis) => genesis,
            Err(obstacles) => return Step::AwaitMembers(obstacles),
        };
        // The answers of one round come at different times, and a volume may be formatted or wiped in between. Two equal
        // rounds show a moment at which all volumes were empty.
        if self.plan.members.keys().next() == Some(&self.plan.name) && before.as_ref() == Some(&genesis) {
            let addresses = (1..).map(NodeId).zip(self.plan.members.values().cloned()).collect();
            return self.format(NodeId(1), genesis, addresses);
        }
        self.all_empty = Some(genesis);
        Step::AwaitMembers(String::new())
    }

    /// The identity that the first configuration, or a committed one, has for this volume.
    pub(crate) fn identity_in(&self, running: &Running) -> Option<Step> {
        let founder =
            running.genesis.iter().find(|member| member.incarnation == self.incarnation).map(|member| member.node);
        let node = founder.or(running.member(self.incarnation).map(|member| member.node))?;
        Some(self.format(node, running.genesis.clone(), running.addresses()))
    }

    fn format(&self, node: NodeId, mut members: Vec<MemberEntry>, mut addresses: Whereabouts) -> Step {
        let listen = listening_for(&self.plan.address);
        let mut joined = Some(listen);
        if let Some(founder) = members.iter_mut().find(|member| member.node == node) {
            (founder.address, joined) = (listen, None);
        }
        addresses.insert(node, self.plan.address.clone());
        let (cluster, incarnation) = (self.plan.secret.cluster(), self.incarnation);
        Step::Format(NodeFile { format: FORMAT, cluster, node, incarnation, joined, members }, addresses)
    }

    /// The first configuration, if all members are empty and have the same list.
    fn empty_members(&self, round: &Round) -> Result<Vec<MemberEntry>, String> {
        let (mut genesis, mut obstacles) = (Vec::new(), Vec::new());
        for ((name, address), node) in self.plan.members.iter().zip((1..).map(NodeId)) {
            match self.incarnation_of(name, round) {
                Ok(incarnation) if genesis.iter().any(|other: &MemberEntry| other.incarnation == incarnation) => {
                    obstacles.push(format!("{name}: has a copy of another member's volume; empty the copy"));
                }
                Ok(incarnation) => genesis.push(MemberEntry { node, incarnation, address: listening_for(address) }),
                Err(obstacle) => obstacles.push(format!("{name}: {obstacle}")),
            }
        }
        let count = self.plan.members.len();
        if !matches!(count, 1 | 3 | 5 | 7) {
            obstacles.push(format!("a new cluster has 1, 3, 5 or 7 members, not {count}"));
        }
        if obstacles.is_empty() { Ok(genesis) } else { Err(obstacles.join("; ")) }
    }

    fn incarnation_of(&self, name: &str, round: &Round) -> Result<Incarnation, String> {
        match round.get(name) {
            _ if name == self.plan.name => Ok(self.incarnation),
            Some(Ok(Answer::Empty(empty))) if empty.name != name => {
                Err(format!("{} answers at that address", empty.name))
            }
            Some(Ok(Answer::Empty(empty))) if empty.listed != self.plan.listed() => {
                let listed: Vec<String> =
                    empty.listed.iter().map(|(name, address)| format!("{name}={address}")).collect();
                Err(format!("has another list of members ({})", listed.join(",")))
            }
            Some(Ok(Answer::Empty(empty))) => Ok(empty.incarnation),
            Some(Err(trouble)) => Err(trouble.clone()),
            Some(Ok(Answer::Running(_))) | None => Err("is not known to be empty".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests;
