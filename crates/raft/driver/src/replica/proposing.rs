//! Checks proposals against the log's limit and the gate, and passes them to the core.

use blockraft_core::{BodySizeAndDigest, ProposalTicket};
use blockraft_types::{Role, Term};
use bytes::Bytes;

use crate::effect::Effect;
use crate::gate::{AppendGate, LogEvent, ProposalAdmissionDecision};
use crate::proposal::ProposalRejection;
use crate::replica::{Proposal, ProposalBody, Replica};

impl<G: AppendGate> Replica<G> {
    pub(super) fn propose(&mut self, ticket: ProposalTicket, term: Option<Term>, body: Bytes) {
        if self.role.role != Role::Leader {
            return self.refuse(ticket, ProposalRejection::NotLeader);
        }
        if !self.has_space_for_proposals() {
            return self.refuse(ticket, ProposalRejection::Full);
        }
        // Hash the body before the `AppendGate` checks it. A follower that computes the same digest then has the very
        // bytes that were checked.
        let Some(head) = BodySizeAndDigest::of(&body) else {
            let bytes = body.len() as u64;
            let bytes_max = u64::from(u32::MAX);
            return self.refuse(ticket, ProposalRejection::TooLarge { bytes, bytes_max });
        };
        let proposal = Proposal { term, head, body };
        match self.gate.admit_proposal(ticket, &proposal.body) {
            ProposalAdmissionDecision::Enter => self.enter_proposal(ticket, proposal),
            ProposalAdmissionDecision::Wait => {
                self.waiting.insert(ticket, proposal);
            }
            ProposalAdmissionDecision::Refuse(refusal) => self.refuse(ticket, ProposalRejection::Gate(refusal)),
        }
    }

    pub(super) fn enter_proposal(&mut self, ticket: ProposalTicket, Proposal { term, head, body }: Proposal) {
        // Use the core's term: `self.role` is updated only when the core's output is processed, and may be outdated.
        let present = self.raft.term();
        if term.is_some_and(|term| term != present) {
            self.gate.observe(LogEvent::ProposalRefused { ticket });
            return self.refuse(ticket, ProposalRejection::OtherTerm { term: present });
        }
        self.entering.insert(ticket, ProposalBody { ticket, digest: head.digest, bytes: body });
        self.raft.propose(ticket, &[head]);
    }

    pub(super) fn refuse(&mut self, ticket: ProposalTicket, reason: ProposalRejection) {
        self.effects.push(Effect::Refused { ticket, reason, leader: self.role.leader });
    }
}
