//! The candidate role, which asks for votes: first for pre-votes, then for real votes.

use alloc::collections::BTreeMap;

use blockraft_types::message::{CampaignId, CampaignReason, ElectionPhase, RequestVote, RequestVoteReply, VoteVerdict};
use blockraft_types::{Message, NodeId, Role, Term};

use crate::election_clock::TickOutcome;
use crate::member::MemberState;
use crate::quorum::VoteTally;
use crate::transition::RoleTransition;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Candidate {
    ballot: ElectionPhase,
    /// The requested term: the current term in a vote, the next term in a pre-vote.
    term: Term,
    campaign: CampaignId,
    /// The first response received from each voter. The candidate's own vote is added once it is durable.
    verdicts: BTreeMap<NodeId, VoteVerdict>,
}

impl Candidate {
    /// Asks whether a vote in the next term could be won (thesis 9.6). Changes neither term nor vote, so the member's
    /// own pre-vote needs no disk write.
    pub(crate) fn begin_pre_vote(member: &mut MemberState, term: Term) -> Self {
        assert!(member.term() < term, "a pre-vote must be for a future term");
        let mut candidate = Self::begin(member, ElectionPhase::PreVote, term, CampaignReason::Timeout);
        member.asked_for_votes();
        candidate.verdicts.insert(member.id, VoteVerdict::Granted);
        candidate
    }

    /// Asks for votes in a new term, which the member has just entered (Raft paper, section 5.2).
    pub(crate) fn begin_vote(member: &mut MemberState, reason: CampaignReason) -> Self {
        member.vote_for_self();
        Self::begin(member, ElectionPhase::Vote, member.term(), reason)
    }

    fn begin(member: &mut MemberState, ballot: ElectionPhase, term: Term, reason: CampaignReason) -> Self {
        member.clock.redraw();
        let campaign = member.next_campaign();
        let last = member.log.last().position;
        let request = RequestVote { term, ballot, campaign, reason, last };
        let others = member.membership().members().map(|(node, _)| node).filter(|node| *node != member.id);
        for node in others.collect::<alloc::vec::Vec<_>>() {
            member.send(node, Message::RequestVote(request));
        }
        Self { ballot, term, campaign, verdicts: BTreeMap::new() }
    }

    pub(crate) const fn role(&self) -> Role {
        match self.ballot {
            ElectionPhase::PreVote => Role::PreCandidate,
            ElectionPhase::Vote => Role::Candidate,
        }
    }

    pub(crate) fn tick(&mut self, member: &mut MemberState) -> RoleTransition {
        // Don't run the election timer until the candidate's own vote is durable: the vote requests aren't sent before
        // then.
        if !self.verdicts.contains_key(&member.id) || member.clock.tick() == TickOutcome::Lasts {
            return RoleTransition::Stay;
        }
        member.campaign_failed(|node| !self.verdicts.contains_key(&node));
        if member.may_campaign() { RoleTransition::PreCampaign } else { RoleTransition::Follow { leader: None } }
    }

    /// Handles a response to a vote request. Only responses to the current campaign count.
    pub(crate) fn on_response(
        &mut self,
        member: &mut MemberState,
        from: NodeId,
        reply: RequestVoteReply,
    ) -> RoleTransition {
        let this_campaign = reply.ballot == self.ballot && reply.campaign == self.campaign;
        let granted_other_term = reply.verdict == VoteVerdict::Granted && reply.term != self.term;
        // Ignore replies that arrive before the candidate's own vote is durable: its vote requests haven't been sent
        // yet.
        let unasked = !self.verdicts.contains_key(&member.id);
        if !this_campaign || unasked || granted_other_term || !member.membership().is_voter(from) {
            return RoleTransition::Stay;
        }
        self.verdicts.entry(from).or_insert(reply.verdict);
        self.count(member)
    }

    /// Counts the votes so far. A candidate's own vote counts once it is durable.
    pub(crate) fn count(&mut self, member: &mut MemberState) -> RoleTransition {
        let own_counts = member.durability.hard_state_waits_for().is_none();
        if self.ballot == ElectionPhase::Vote && own_counts && !self.verdicts.contains_key(&member.id) {
            self.verdicts.insert(member.id, VoteVerdict::Granted);
            member.asked_for_votes();
        }
        match member.voter_set().tally(|node| self.verdicts.get(&node).copied()) {
            VoteTally::Open => RoleTransition::Stay,
            VoteTally::Lost => RoleTransition::Follow { leader: None },
            VoteTally::Won if self.ballot == ElectionPhase::Vote => RoleTransition::Lead,
            VoteTally::Won => RoleTransition::Campaign { reason: CampaignReason::Timeout },
        }
    }
}
