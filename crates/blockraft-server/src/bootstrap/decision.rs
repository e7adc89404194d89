//! Decides the next bootstrap step of a member with an empty volume, from the other members' responses. Does no I/O.

use std::collections::BTreeMap;

use blockraft_peers::bootstrap::{Bootstrap, BootstrapDecision, BootstrapResponse};
use blockraft_types::{Incarnation, NodeId};

use crate::address::listening_for;
use crate::address_file::MemberAddresses;
use crate::bootstrap::inquiry::{BootstrapInquiryResponse, RunningMember};
use crate::bootstrap::plan::ClusterPlan;
use crate::data_dir::{FORMAT, MemberEntry, NodeFile};

/// The result of asking every other member for its state once: by member name, the response or the reason why there is
/// none.
pub(crate) type InquiryRound = BTreeMap<String, Result<BootstrapInquiryResponse, String>>;

/// The next step of a member with an empty volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapStep {
    /// Format the data directory with this identity and these member addresses.
    Format(NodeFile, MemberAddresses),
    /// The cluster already exists, and this volume isn't a member. Wait for an operator to admit it.
    AwaitAdmission(RunningMember),
    /// Ask the other members again. The text says which of them delay the bootstrap, if any.
    AwaitMembers(String),
}

/// The bootstrap state machine of a member with an empty volume.
#[derive(Debug)]
pub(crate) struct BootstrapDecider<'a> {
    plan: &'a ClusterPlan,
    incarnation: Incarnation,
    bootstrap: Bootstrap<String>,
    /// Why this member must not take part in a bootstrap, if there is a reason.
    pub(crate) veto: Option<String>,
}

impl<'a> BootstrapDecider<'a> {
    pub(crate) fn new(plan: &'a ClusterPlan, incarnation: Incarnation) -> Self {
        let bootstrap = Bootstrap::new(plan.name.clone(), incarnation, plan.members.keys().cloned().collect());
        Self { plan, incarnation, bootstrap, veto: None }
    }

    /// Decides the next bootstrap step from the members' responses to one round of inquiries. The round must have
    /// started after the previous round ended.
    pub(crate) fn decide(&mut self, round: &InquiryRound) -> BootstrapStep {
        let running = |name: &String| round.get(name)?.as_ref().ok()?.running();
        let found = |name: &String| match running(name) {
            Some(running) => Some(BootstrapResponse::Running { names_us: self.identity_in(running).is_some() }),
            None => self.incarnation_of(name, round).ok().map(BootstrapResponse::Empty),
        };
        let found = round.keys().filter_map(|name| Some((name.clone(), found(name)?))).collect();
        match self.bootstrap.decide(&found) {
            BootstrapDecision::Join(name) => {
                running(&name).and_then(|running| self.identity_in(running)).expect("that response names this volume")
            }
            BootstrapDecision::AwaitAdmission => {
                let newest = round.keys().filter_map(running).max_by_key(|running| running.index);
                BootstrapStep::AwaitAdmission(newest.expect("a member runs").clone())
            }
            BootstrapDecision::Found(initial_members) if self.has_usual_size() && self.veto.is_none() => {
                let addresses: MemberAddresses = (1..).map(NodeId).zip(self.plan.members.values().cloned()).collect();
                let genesis =
                    addresses.iter().zip(initial_members.into_values()).map(|((node, address), incarnation)| {
                        MemberEntry { node: *node, incarnation, address: listening_for(address) }
                    });
                self.format(NodeId(1), genesis.collect(), addresses)
            }
            BootstrapDecision::Found(_) => BootstrapStep::AwaitMembers(self.obstacles(round, &[])),
            BootstrapDecision::AwaitMembers { copies } => BootstrapStep::AwaitMembers(self.obstacles(round, &copies)),
        }
    }

    /// Returns the step that formats the data directory, if the cluster's first configuration or a committed one
    /// includes this volume's incarnation.
    pub(crate) fn identity_in(&self, running: &RunningMember) -> Option<BootstrapStep> {
        let initial_member =
            running.genesis.iter().find(|member| member.incarnation == self.incarnation).map(|member| member.node);
        let node = initial_member.or(running.member(self.incarnation).map(|member| member.node))?;
        Some(self.format(node, running.genesis.clone(), running.addresses()))
    }

    fn format(&self, node: NodeId, mut members: Vec<MemberEntry>, mut addresses: MemberAddresses) -> BootstrapStep {
        let listen = listening_for(&self.plan.address);
        let mut joined = Some(listen);
        if let Some(initial_member) = members.iter_mut().find(|member| member.node == node) {
            initial_member.address = listen;
            joined = None;
        }
        addresses.insert(node, self.plan.address.clone());
        let cluster = self.plan.secret.cluster();
        let incarnation = self.incarnation;
        BootstrapStep::Format(NodeFile { format: FORMAT, cluster, node, incarnation, joined, members }, addresses)
    }

    fn has_usual_size(&self) -> bool {
        matches!(self.plan.members.len(), 1 | 3 | 5 | 7)
    }

    /// Describes what delays the bootstrap.
    fn obstacles(&self, round: &InquiryRound, copies: &[String]) -> String {
        let mut obstacles = Vec::new();
        for name in self.plan.members.keys() {
            if copies.contains(name) {
                obstacles.push(format!("{name}: has a copy of another member's volume; empty the copy"));
            } else if let Err(obstacle) = self.incarnation_of(name, round) {
                obstacles.push(format!("{name}: {obstacle}"));
            }
        }
        if !self.has_usual_size() {
            obstacles.push(format!("a new cluster has 1, 3, 5 or 7 members, not {}", self.plan.members.len()));
        }
        obstacles.join("; ")
    }

    fn incarnation_of(&self, name: &str, round: &InquiryRound) -> Result<Incarnation, String> {
        match round.get(name) {
            _ if name == self.plan.name => self.veto.clone().map_or(Ok(self.incarnation), Err),
            Some(Ok(BootstrapInquiryResponse::Empty(empty))) if empty.name != name => {
                Err(format!("{} responds at that address", empty.name))
            }
            Some(Ok(BootstrapInquiryResponse::Empty(empty))) if empty.listed != self.plan.listed() => {
                let listed: Vec<String> =
                    empty.listed.iter().map(|(name, address)| format!("{name}={address}")).collect();
                Err(format!("has another list of members ({})", listed.join(",")))
            }
            Some(Ok(BootstrapInquiryResponse::Empty(empty))) => empty.veto.clone().map_or(Ok(empty.incarnation), Err),
            Some(Err(problem)) => Err(problem.clone()),
            Some(Ok(BootstrapInquiryResponse::Running(_))) | None => Err("is not known to be empty".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests;
