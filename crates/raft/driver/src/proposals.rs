//! Proposals with an undecided outcome, and the callers that wait for them.

use blockraft_types::{LogIndex, NodeId, Position, Term};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::proposal::{CommittedProposal, ProposalRejection, ProposeError, Unknown};
use crate::sorted_queue_map::SortedQueueMap;

/// Sends the response to a waiting caller, and holds the caller's queue permits. The permits are released with the
/// response, even if the caller no longer waits.
#[derive(Debug)]
pub(crate) struct ProposalResponder<O> {
    pub(crate) response: oneshot::Sender<Result<CommittedProposal<O>, ProposeError>>,
    /// The proposal's count and byte permits; `None` once released.
    pub(crate) permits: Option<[OwnedSemaphorePermit; 2]>,
    /// Set for a caller that waits only for the commit, not for the state machine: the output to respond with.
    pub(crate) at_commit: Option<O>,
}

impl<O> ProposalResponder<O> {
    /// Responds to the caller, who may have dropped the future.
    pub(crate) fn respond(self, result: Result<CommittedProposal<O>, ProposeError>) {
        drop(self.permits);
        let _ = self.response.send(result);
    }

    /// Releases the permits of several callers at once, because each release locks the queue of callers that wait for
    /// capacity.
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
/// The table has no size limit: its user must limit the number of proposals.
#[derive(Debug)]
pub struct PendingProposals<W> {
    /// Keyed by index and term, because one index can have proposals of several terms: an overwritten proposal stays
    /// undecided until another entry is applied at its index.
    open: SortedQueueMap<(LogIndex, Term), PendingProposal<W>>,
    applied_term: Term,
}

/// A waiting caller and the outcome of its proposal.
pub type SettledProposal<W, O> = (W, Result<CommittedProposal<O>, ProposeError>);

#[derive(Debug)]
struct PendingProposal<W> {
    waiter: W,
    position: Position,
    /// The tick at which the outcome becomes `Unknown`; set when leadership is lost.
    deadline: Option<u64>,
}

impl<W> PendingProposals<W> {
    /// Creates a table without any pending proposals.
    #[must_use]
    pub const fn new() -> Self {
        Self { open: SortedQueueMap::new(), applied_term: Term(0) }
    }

    /// Records that the core appended a proposal at `position`.
    pub fn accept(&mut self, position: Position, waiter: W) {
        self.open.insert((position.index, position.term), PendingProposal { waiter, position, deadline: None });
    }

    /// Records that the entries `applied` were applied, and returns the callers whose proposals that decides, each with
    /// its outcome.
    #[must_use = "the waiting callers must get a response"]
    pub fn resolve<O>(&mut self, applied: Vec<(Position, O)>, leader: Option<NodeId>) -> Vec<SettledProposal<W, O>> {
        let mut settled = Vec::new();
        if self.open.len() == 0 {
            return settled;
        }
        let last_term = applied.last().map_or(self.applied_term, |(position, _)| position.term);
        let overwritten = || {
            tracing::trace!("proposal_overwritten");
            ProposeError::NotProposed { reason: ProposalRejection::Overwritten, leader }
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
        // Fail the pending proposals of earlier terms: terms never decrease along a log, so they can no longer be
        // committed after the applied entries.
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

    /// Sets the tick at which the pending proposals are reported as unknown, unless they have a deadline already.
    /// Called when leadership is lost.
    pub fn set_deadline(&mut self, deadline: u64) {
        for open in self.open.values_mut() {
            open.deadline.get_or_insert(deadline);
        }
    }

    /// Returns the callers whose deadline has passed, with their errors.
    #[must_use = "the waiting callers must get a response"]
    pub fn expire(&mut self, now: u64) -> Vec<(W, ProposeError)> {
        let due = |_, open: &PendingProposal<W>| open.deadline.is_some_and(|deadline| now >= deadline);
        let expired = self.open.extract((LogIndex(u64::MAX), Term(u64::MAX)), due).into_iter();
        expired.map(|open| (open.waiter, ProposeError::Unknown { reason: Unknown::LeadershipLost })).collect()
    }

    /// Removes the proposals up to `through`, whose outcome is unknown because a snapshot replaced those entries.
    /// Returns their callers with the errors.
    ///
    /// Call `skip` before any later entry is applied.
    #[must_use = "the waiting callers must get a response"]
    pub fn skip(&mut self, through: LogIndex) -> Vec<(W, ProposeError)> {
        let covered = self.open.extract((through, Term(u64::MAX)), |_, _| true).into_iter();
        covered.map(|open| (open.waiter, ProposeError::Unknown { reason: Unknown::LeadershipLost })).collect()
    }

    /// Removes all remaining proposals when the driver stops, and returns their callers with an `Unknown` error.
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
    /// Responds to the callers that wait only for a commit, now that the entries up to `last` are committed.
    ///
    /// Proposals of earlier terms are left pending: they may have been overwritten, which is known only when their
    /// index is applied.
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
