//! Makes membership changes during the faults, one at a time.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_raft::{Error, ErrorKind, NodeId};
use tokio::time::timeout_at;

use crate::addresses::placeholder;
use crate::simulation::checked_app::SimulatedNode;
use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::process::SimulatedProcess;
use crate::simulation::run_state::{FAULT_TIME, SimulationRunState};

pub(crate) struct SimulatedOperator<'a> {
    run_state: &'a Arc<SimulationRunState>,
    /// The voters to which the operator sends its membership changes.
    voters: BTreeSet<NodeId>,
    newest: NodeId,
}

impl<'a> SimulatedOperator<'a> {
    /// Bootstraps the group, and then changes its members. Returns after the faults, once the last change is finished.
    pub(crate) async fn run(run_state: &'a Arc<SimulationRunState>) -> Result<(), InvariantViolation> {
        let size = [1, 1, 2, 3, 3, 3, 3, 5][run_state.draw(0..8) as usize];
        let mut operator = Self { run_state, voters: (1..=size).map(NodeId).collect(), newest: NodeId(size) };
        run_state.members.lock().clone_from(&operator.voters);
        operator.voters.iter().for_each(|id| SimulatedProcess::spawn(run_state, *id));
        operator.retry_until_done("bootstrapping the group", async |node| node.members().await.map(drop)).await?;
        loop {
            run_state.outage().await;
            run_state.outage().await;
            if !run_state.has_faults() {
                return Ok(());
            }
            let size = operator.voters.len() as u64;
            if size > 1 && run_state.one_in(3) {
                operator.change_roles().await?;
            } else if size <= run_state.draw(1..5) {
                operator.add().await?;
            } else {
                operator.remove(run_state.victim()).await?;
            }
        }
    }

    /// Adds a voter, or a learner that is later promoted or removed.
    async fn add(&mut self) -> Result<(), InvariantViolation> {
        self.newest.0 += 1;
        let Self { run_state, newest: id, .. } = *self;
        run_state.members.lock().insert(id);
        SimulatedProcess::spawn(run_state, id);
        if run_state.one_in(2) {
            self.retry_until_done(&format!("adding learner {id}"), async |node| {
                node.add_learner(id, placeholder(id)).await
            })
            .await?;
            run_state.report().added_learners += 1;
            run_state.outage().await;
            let members = self.retry_until_done("listing the members", async |node| node.members().await).await?;
            if members.voters.contains_key(&id) || members.incarnation(id).is_none() {
                return Err(Invariant::Runs.broken(format_args!("member {id} didn't remain a learner: {members:?}")));
            }
            if run_state.one_in(4) {
                run_state.members.lock().remove(&id);
                run_state.removed_learners.lock().insert(id);
                return self
                    .retry_until_done(&format!("removing learner {id}"), async |node| node.remove_member(id).await)
                    .await;
            }
            run_state.report().promoted_learners += 1;
        }
        self.retry_until_done(&format!("adding member {id}"), async |node| node.add_member(id, placeholder(id)).await)
            .await?;
        run_state.report().added_members += 1;
        run_state.report().growths_from_one += u64::from(self.voters.len() == 1);
        self.voters.insert(id);
        Ok(())
    }

    /// Removes member `id`. If the other voters form a majority, it is sometimes wiped first, and a replacement is
    /// added.
    async fn remove(&mut self, id: NodeId) -> Result<(), InvariantViolation> {
        let run_state = self.run_state;
        run_state.members.lock().remove(&id);
        run_state.report().removed_leaders += u64::from(run_state.leads(id));
        if self.voters.len() >= 3 && run_state.one_in(2) {
            run_state.report().wiped_members += 1;
            self.voters.remove(&id);
            SimulatedProcess::spawn(run_state, id);
            self.add().await?;
        }
        self.retry_until_done(&format!("removing member {id}"), async |node| node.remove_member(id).await).await?;
        run_state.report().removed_members += 1;
        self.voters.remove(&id);
        if run_state.one_in(2) {
            run_state.processes.lock().remove(&id);
        }
        Ok(())
    }

    /// Demotes a voter, sometimes switches to a random set of voters, and finally makes all members voters again.
    async fn change_roles(&self) -> Result<(), InvariantViolation> {
        let run_state = self.run_state;
        let id = self.run_state.victim();
        self.retry_until_done(&format!("demoting member {id}"), async |node| node.demote_member(id).await).await?;
        run_state.report().demoted_members += 1;
        let others = &self.voters - &[id].into();
        self.expect_voters(&others).await?;
        if run_state.one_in(3) {
            let promote = async |node: SimulatedNode| node.add_member(id, placeholder(id)).await;
            return self.retry_until_done(&format!("promoting member {id} again"), promote).await;
        }
        let chosen = others.iter().copied().filter(|_| run_state.one_in(2)).chain([id]).collect();
        self.set_voters(&others, &chosen).await?;
        self.expect_voters(&chosen).await?;
        self.set_voters(&chosen, &self.voters).await
    }

    async fn set_voters(&self, old: &BTreeSet<NodeId>, new: &BTreeSet<NodeId>) -> Result<(), InvariantViolation> {
        self.retry_until_done(&format!("setting the voters {new:?}"), async |node| node.set_voters(new.clone()).await)
            .await?;
        let mut report = self.run_state.report();
        report.demoted_members += old.difference(new).count() as u64;
        report.multi_voter_changes += u64::from(old.symmetric_difference(new).count() > 1);
        Ok(())
    }

    /// Waits for a while, and then checks that the voters are exactly `voters`: no late request has undone a membership
    /// change, and no member was removed.
    async fn expect_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), InvariantViolation> {
        self.run_state.outage().await;
        let members = self.retry_until_done("listing the members", async |node| node.members().await).await?;
        if members.voters.keys().eq(voters) && members.learners.keys().eq(self.voters.difference(voters)) {
            return Ok(());
        }
        Err(Invariant::Runs.broken(format_args!("the voters aren't {voters:?}: {members:?}")))
    }

    /// Sends `request` to random voters until it succeeds. Only errors that the injected faults can cause are retried.
    async fn retry_until_done<T>(
        &self,
        what: &str,
        request: impl AsyncFn(SimulatedNode) -> Result<T, Error>,
    ) -> Result<T, InvariantViolation> {
        let run_state = self.run_state;
        let mut last = "no answer".to_owned();
        let attempts = async {
            loop {
                run_state.wait(1..50).await;
                let Some(node) = run_state.pick(self.voters.iter()).and_then(|id| run_state.node(*id)) else {
                    continue;
                };
                let error = match request(node).await {
                    Ok(value) => return Some(value),
                    Err(error) => error,
                };
                last = format!("{error:?}");
                let may_pass = [ErrorKind::Unavailable, ErrorKind::Stopped, ErrorKind::Failed, ErrorKind::StorageFull];
                if !may_pass.contains(&error.kind()) {
                    return None;
                }
            }
        };
        let value = timeout_at(run_state.began + FAULT_TIME + CHANGE_TIMEOUT, attempts).await.ok().flatten();
        value.ok_or_else(|| Invariant::Recovers.broken(format_args!("{what} failed: {last}")))
    }
}

/// The maximum time after the fault phase within which a membership change must complete.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
