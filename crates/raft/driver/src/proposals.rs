//! Proposals with an open outcome, and the callers that wait for them.

use blockraft_types::{LogIndex, NodeId, Position, Term};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::proposal::{CommittedProposal, NotProposed, ProposeError, Unknown};
use crate::sorted_queue_map::SortedQueueMap;

/// The answer for a waiting caller, with the caller's share of the queue. The share is given back with the answer,
/// whether or not the caller still listens.
#[derive(Debug)]
pub(crate) struct ProposalResponder<O> {
    pub(crate) response: oneshot::Sender<Result<CommittedProposal<O>, ProposeError>>,
    /// `None` once given back.
    pub(crate) permits: Option<[OwnedSemaphorePermit; 2]>,
    /// The output for a caller that waits only for the commit.
    pub(crate) at_commit: Option<O>,
}

impl<O> ProposalResponder<O> {
    /// Answers the caller, who may have dropped the future.
    pub(crate) fn respond(self, result: Result<CommittedProposal<O>, ProposeError>) {
        drop(self.permits);
        let _ = self.response.send(result);
    }

    /// Gives back the shares of several callers at once: each return locks the queue of the callers without room.
    pub(crate) fn give_back<'a>(responders: impl Iterator<Item = &'a mut Self>)
    where
        O: 'a,
    {
        let shares = responders.filter_map(|responder| responder.permits.take());
        drop(shares.reduce(|[mut proposals, mut bytes], [proposal, body]| {
            proposals.merge(proposal);
            bytes.merge(body);
            [proposals, bytes]
        }));
    }
}

/// Accepted proposals by position, with the caller (`W`) that waits for the outcome.
///
/// The owner bounds the number of proposals.
#[derive(Debug)]
pub struct PendingProposals<W> {
    /// An index may have proposals of several terms: an older leader's entry isn't lost before another entry is
    /// applied.
    open: SortedQueueMap<(LogIndex, Term), PendingProposal<W>>,
    applied_term: Term,
}

/// A caller and the answer.
pub type SettledProposal<W, O> = (W, Result<CommittedProposal<O>, ProposeError>);

#[derive(Debug)]
struct PendingProposal<W> {
    waiter: W,
    position: Position,
    /// The tick at which the answer becomes `Unknown`; set when leadership is lost.
    deadline: Option<u64>,
}

impl<W> PendingProposals<W> {
    /// An empty table.
    #[must_use]
    pub const fn new() -> Self {
        Self { open: SortedQueueMap::new(), applied_term: Term(0) }
    }

    /// The core put a proposal at `position`.
    pub fn accept(&mut self, position: Position, waiter: W) {
        self.open.insert((position.index, position.term), PendingProposal { waiter, position, deadline: None });
    }

    /// Entries were applied: returns the callers whose proposals are decided now.
    #[must_use = "the waiting callers must get a response"]
    pub fn resolve<O>(&mut self, applied: Vec<(Position, O)>, leader: Option<NodeId>) -> Vec<SettledProposal<W, O>> {
        let mut settled = Vec::new();
        if self.open.len() == 0 {
            return settled;
        }
        let last_term = applied.last().map_or(self.applied_term, |(position, _)| position.term);
        let overwritten = || {
            tracing::trace!("proposal_overwritten");
            ProposeError::NotProposed { reason: NotProposed::Overwritten, leader }
        };
        let mut lose = |lost: Vec<W>| settled.extend(lost.into_iter().map(|waiter| (waiter, Err(overwritten()))));
        let mut kept = Vec::with_capacity(applied.len().min(self.open.len()));
        for (position, output) in applied {
            let open = self.open.remove((position.index, position.term));
            lose(self.overwrite(|index, _| index == position.index, position.index));
            if let Some(PendingProposal { waiter, .. }) = open {
                kept.push((waiter, Ok(CommittedProposal { position, output })));
            }
        }
        // Terms never fall along a log: behind an applied entry no entry of an older term can ever be committed.
        if self.applied_term < last_term {
            self.applied_term = last_term;
            lose(self.overwrite(|_, term| term < last_term, LogIndex(u64::MAX)));
        }
        if settled.is_empty() {
            return kept;
        }
        settled.append(&mut kept);
        settled
    }

    /// Leadership was lost: proposals without an outcome at `deadline` will be answered as unknown.
    pub fn set_deadline(&mut self, deadline: u64) {
        for open in self.open.values_mut() {
            open.deadline.get_or_insert(deadline);
        }
    }

    /// Returns the callers whose deadline has come, with the answers.
    #[must_use = "the waiting callers must get a response"]
    pub fn expire(&mut self, now: u64) -> Vec<(W, ProposeError)> {
        let due = |_, open: &PendingProposal<W>| open.deadline.is_some_and(|deadline| now >= deadline);
        let expired = self.open.extract((LogIndex(u64::MAX), Term(u64::MAX)), due).into_iter();
        expired.map(|open| (open.waiter, ProposeError::Unknown { reason: Unknown::LeadershipLost })).collect()
    }

    /// A snapshot replaced all entries up to `through`: the outcome of proposals up to there is unknown on this member.
    ///
    /// Call `skip` before any later entry is applied.
    #[must_use = "the waiting callers must get a response"]
    pub fn skip(&mut self, through: LogIndex) -> Vec<(W, ProposeError)> {
        let covered = self.open.extract((through, Term(u64::MAX)), |_, _| true).into_iter();
        covered.map(|open| (open.waiter, ProposeError::Unknown { reason: Unknown::LeadershipLost })).collect()
    }

    /// The driver stops: this member will not learn the outcome of the remaining proposals.
    #[must_use = "the waiting callers must get a response"]
    pub fn stop(&mut self) -> Vec<(W, ProposeError)> {
        let open = self.open.drain_from((LogIndex::ZERO, Term(0)));
        open.map(|open| (open.waiter, ProposeError::Unknown { reason: Unknown::Stopped })).collect()
    }

    fn overwrite(&mut self, lost: impl Fn(LogIndex, Term) -> bool, last: LogIndex) -> Vec<W> {
        let lost = self.open.extract((last, Term(u64::MAX)), |(index, term), _| lost(index, term)).into_iter();
        lost.map(|open| open.waiter).collect()
    }
}

impl<O> PendingProposals<ProposalResponder<O>> {
    /// The entries up to `last` are committed: answers the callers that wait for no more than that.
    ///
    /// A proposal of an earlier term may have been overwritten, which only its apply tells.
    pub(crate) fn respond_to_committed(&mut self, last: Position) {
        let is_due = |(_, term), open: &PendingProposal<ProposalResponder<O>>| {
            term == last.term && open.waiter.at_commit.is_some()
        };
        for PendingProposal { mut waiter, position, .. } in self.open.extract((last.index, last.term), is_due) {
            if let Some(output) = waiter.at_commit.take() {
                waiter.respond(Ok(CommittedProposal { position, output }));
            }
        }
    }
}

impl<W> Default for PendingProposals<W> {
    fn default() -> Self {
        Self::new()
    }
}
