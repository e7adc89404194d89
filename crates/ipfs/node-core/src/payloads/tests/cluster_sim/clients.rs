//! Requests of clients, and their way to the leader.

use rand::RngExt;

use super::SimulatedCluster;
use super::event::{Event, What};
use super::log::{Command, Entry};
use crate::payloads::{BlockDescriptor, ExchangeInput, PendingProposalId, ProposalAdmissionDecision, PutId};

impl SimulatedCluster {
    pub(super) fn client_put(&mut self) -> Result<(), String> {
        let Some(node) = self.any_up() else { return Ok(()) };
        let named = self.blocks[self.rng.random_range(0..self.blocks.len())];
        if !self.life(node).exchange.has_capacity_for_put(named.length) {
            return Ok(());
        }
        let op = PutId(self.number());
        let closes = self.life(node).ticks + self.rng.random_range(5..80);
        self.life(node).puts.insert(op, (named, closes));
        self.step(node, ExchangeInput::Put { op, payload: named })
    }

    pub(super) fn client_inline(&mut self) -> Result<(), String> {
        let named = self.blocks[self.rng.random_range(0..self.blocks.len())];
        self.propose(Command::PutInline(named))
    }

    pub(super) fn client_delete(&mut self) -> Result<(), String> {
        let named = self.blocks[self.rng.random_range(0..self.blocks.len())];
        self.propose(Command::Delete(named.name))
    }

    fn propose(&mut self, command: Command) -> Result<(), String> {
        match self.leader.filter(|leader| self.nodes[*leader].life.is_some()) {
            Some(leader) => self.append_at(leader, Entry { term: self.term, command }),
            None => Ok(()),
        }
    }

    pub(super) fn forwarded(
        &mut self,
        node: usize,
        named: BlockDescriptor,
        origin: Option<usize>,
    ) -> Result<(), String> {
        if !self.life(node).believes_leader {
            return Ok(());
        }
        let ticket = PendingProposalId(self.number());
        let origin = origin.map(|origin| self.nodes[origin].id);
        match self.life(node).exchange.reserve_proposal(ticket, &[named], origin) {
            ProposalAdmissionDecision::Enter => self.enter_later(node, ticket, vec![named]),
            ProposalAdmissionDecision::Wait => {
                self.life(node).proposals.insert(ticket, vec![named]);
            }
            ProposalAdmissionDecision::Refuse(_) => {}
        }
        self.perform(node)
    }

    /// Delays a proposal on its way to the core; meanwhile only the leases protect the payloads.
    pub(super) fn enter_later(&mut self, node: usize, ticket: PendingProposalId, names: Vec<BlockDescriptor>) {
        let boot = self.nodes[node].boot;
        self.pending.push(Event { node, boot, what: What::Enter(ticket, names) });
    }

    /// Appends an admitted proposal at the proposer's core; a former leader appends to its own log in its own term.
    pub(super) fn enter(
        &mut self,
        node: usize,
        ticket: PendingProposalId,
        names: Vec<BlockDescriptor>,
    ) -> Result<(), String> {
        if self.life(node).believes_leader {
            let term = if self.leader == Some(node) { self.term } else { self.life(node).log.last().0 };
            self.append_at(node, Entry { term, command: Command::Put(names) })?;
        }
        self.step(node, ExchangeInput::ProposalClosed { ticket })
    }
}
