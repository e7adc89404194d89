//! Tracks the leader's proposals while they wait for their payloads to be durable, and keeps those payloads leased
//! until the entry is in the log.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;

use crate::payloads::effect::ProposalRefusal;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::payload::{BlockDescriptor, Payload};
use crate::payloads::ticket::PendingProposalId;

#[derive(Debug, Default)]
pub(crate) struct PendingProposals {
    open: BTreeMap<PendingProposalId, PendingProposal>,
    waiting: BTreeMap<Multihash, BTreeSet<PendingProposalId>>,
    waiting_count: usize,
}

#[derive(Debug)]
struct PendingProposal {
    names: Vec<BlockDescriptor>,
    /// The blocks that weren't durable when the proposal was opened, once for each length that the proposal declares
    /// for them.
    claims: BTreeSet<BlockDescriptor>,
    missing: BTreeSet<Multihash>,
    deadline: u64,
}

/// The outcome for a proposal that was waiting for its payloads.
#[derive(Debug)]
pub(crate) enum FinishedProposal {
    Ready(PendingProposalId),
    Refused(PendingProposalId, ProposalRefusal),
}

impl PendingProposals {
    pub(crate) const fn waiting_count(&self) -> usize {
        self.waiting_count
    }

    /// Registers a proposal and leases its payloads. Returns those that aren't durable yet.
    pub(crate) fn open<P: Payload>(
        &mut self,
        ticket: PendingProposalId,
        names: &[BlockDescriptor],
        deadline: u64,
        ledger: &mut BlockLedger<P>,
    ) -> Vec<BlockDescriptor> {
        for named in names {
            ledger.lease(named.name, LeaseHolder::Proposer);
        }
        let claims: BTreeSet<BlockDescriptor> =
            names.iter().filter(|named| ledger.durable_length(named.name).is_none()).copied().collect();
        let missing: BTreeSet<Multihash> = claims.iter().map(|named| named.name).collect();
        for name in &missing {
            self.waiting.entry(*name).or_default().insert(ticket);
        }
        self.waiting_count += usize::from(!missing.is_empty());
        let lacking = claims.iter().copied().collect();
        self.open.insert(ticket, PendingProposal { names: names.to_vec(), claims, missing, deadline });
        lacking
    }

    pub(crate) fn is_open(&self, ticket: PendingProposalId) -> bool {
        self.open.contains_key(&ticket)
    }

    /// Records that a payload is now durable, and returns the proposals that are ready or refused as a result. The
    /// caller closes the refused ones.
    pub(crate) fn durable(&mut self, durable: BlockDescriptor) -> Vec<FinishedProposal> {
        let mut settled = Vec::new();
        for ticket in self.waiting.remove(&durable.name).unwrap_or_default() {
            let Some(proposal) = self.open.get_mut(&ticket) else { continue };
            proposal.missing.remove(&durable.name);
            let any_length = BlockDescriptor { length: 0, ..durable }..=BlockDescriptor { length: u32::MAX, ..durable };
            if proposal.claims.range(any_length).any(|claim| claim.length != durable.length) {
                settled.push(FinishedProposal::Refused(ticket, ProposalRefusal::Length));
                self.waiting_count -= usize::from(proposal.missing.is_empty());
            } else if proposal.missing.is_empty() {
                self.waiting_count -= 1;
                settled.push(FinishedProposal::Ready(ticket));
            }
        }
        settled
    }

    /// Removes a proposal and releases its leases. Returns the payloads that it was still waiting for.
    pub(crate) fn close<P: Payload>(
        &mut self,
        ticket: PendingProposalId,
        ledger: &mut BlockLedger<P>,
    ) -> BTreeSet<Multihash> {
        let Some(proposal) = self.open.remove(&ticket) else { return BTreeSet::new() };
        for named in &proposal.names {
            ledger.release(named.name, LeaseHolder::Proposer);
        }
        self.waiting_count -= usize::from(!proposal.missing.is_empty());
        for name in &proposal.missing {
            if let Some(tickets) = self.waiting.get_mut(name) {
                tickets.remove(&ticket);
                if tickets.is_empty() {
                    self.waiting.remove(name);
                }
            }
        }
        proposal.missing
    }

    /// The number of proposals waiting for the payload.
    pub(crate) fn waiting_for(&self, name: Multihash) -> usize {
        self.waiting.get(&name).map_or(0, BTreeSet::len)
    }

    /// Proposals past their deadline.
    pub(crate) fn overdue(&self, now: u64) -> Vec<PendingProposalId> {
        if self.waiting_count == 0 {
            return Vec::new();
        }
        let is_overdue = |proposal: &PendingProposal| !proposal.missing.is_empty() && now >= proposal.deadline;
        self.open.iter().filter(|(_, proposal)| is_overdue(proposal)).map(|(ticket, _)| *ticket).collect()
    }

    /// All waiting proposals.
    pub(crate) fn all_waiting(&self) -> Vec<PendingProposalId> {
        self.open.iter().filter(|(_, proposal)| !proposal.missing.is_empty()).map(|(ticket, _)| *ticket).collect()
    }
}
