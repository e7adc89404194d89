//! The invariants of every state: the properties of the Raft paper's figure 3, and their foundations.

use std::collections::BTreeMap;

use blockraft_core::{PositionWithDigest, ReadTicket};
use blockraft_types::{ChainDigest, LogIndex, Membership, NodeId, Position, Term};
use thiserror::Error;

use crate::explore::configuration::quorums_meet;

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{invariant}: {what}")]
pub struct Broken {
    /// The invariant's name.
    pub invariant: &'static str,
    /// A description of the violation.
    pub what: String,
}

/// The history so far, kept outside of the members.
///
/// The history is part of a state, because the same step may be valid after one history and invalid after another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct History {
    leaders: BTreeMap<Term, NodeId>,
    /// Committed entries from index 1 on, with the term of the leader that committed the entry.
    committed: Vec<(Position, ChainDigest, Term)>,
    /// The number of entries committed before each read was requested.
    reads: BTreeMap<ReadTicket, LogIndex>,
    /// All durable votes.
    votes: BTreeMap<(NodeId, Term), NodeId>,
    /// The newest committed configuration, except for the initial configuration.
    configuration: Option<(LogIndex, Membership)>,
    /// The indexes of all committed configurations, except for the initial configuration.
    configuration_indexes: Vec<LogIndex>,
}

impl Broken {
    pub(crate) fn new(invariant: &'static str, what: impl Into<String>) -> Self {
        Self { invariant, what: what.into() }
    }
}

impl History {
    pub(crate) fn committed_through(&self) -> LogIndex {
        LogIndex(self.committed.len() as u64)
    }

    /// The digest of a committed entry.
    pub(crate) fn committed(&self, index: LogIndex) -> Option<ChainDigest> {
        let at = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.committed.get(at).map(|(_, chain, _)| *chain)
    }

    /// The last entry committed by a leader before `term`.
    pub(crate) fn committed_before(&self, term: Term) -> Option<(LogIndex, ChainDigest)> {
        let count = self.committed.partition_point(|(.., by)| *by < term);
        self.committed.get(count.checked_sub(1)?).map(|(position, chain, _)| (position.index, *chain))
    }

    pub(crate) fn commit(&mut self, position: Position, chain: ChainDigest, by: Term) {
        self.committed.push((position, chain, by));
    }

    pub(crate) fn commit_configuration(&mut self, index: LogIndex, membership: &Membership) {
        if self.configuration.as_ref().is_none_or(|(newest, _)| *newest < index) {
            self.configuration = Some((index, membership.clone()));
            self.configuration_indexes.push(index);
        }
    }

    /// The index of every configuration that a client may have seen committed, oldest first.
    pub(crate) fn configuration_indexes(&self) -> impl Iterator<Item = LogIndex> {
        core::iter::once(LogIndex::ZERO).chain(self.configuration_indexes.iter().copied())
    }

    /// Demands that the quorums of a leader's configuration meet all quorums that may have decided already.
    pub(crate) fn leads_under(&self, term: Term, leader: NodeId, own: &Membership) -> Result<(), Broken> {
        let newest_term = self.leaders.keys().next_back() == Some(&term);
        match &self.configuration {
            Some((index, committed)) if newest_term && !quorums_meet(own, committed) => {
                let what = format!("{leader:?} leads {term:?} under {own:?}, entry {index} brought {committed:?}");
                Err(Broken::new("quorums meet", what))
            }
            _ => Ok(()),
        }
    }

    /// Demands that a joint configuration is reverted only by the leader that began it, and before that leader
    /// committed it.
    ///
    /// Any other leader may already have completed the change. Entries appended by a leader whose time is over are
    /// lost.
    pub(crate) fn gives_up(&self, joint: PositionWithDigest, term: Term) -> Result<(), Broken> {
        let PositionWithDigest { position, chain } = joint;
        let is_own = position.term == term;
        let is_open = self.committed_before(term.next()).is_none_or(|(last, _)| last < position.index);
        if is_own && is_open {
            return Ok(());
        }
        let what = format!("the leader of {term:?} goes back to before {position} ({chain:?}), which isn't open");
        Err(Broken::new("reverts only what is open", what))
    }

    /// Election Safety: at most one leader in a term.
    pub(crate) fn leads(&mut self, term: Term, leader: NodeId) -> Result<(), Broken> {
        let known = *self.leaders.entry(term).or_insert(leader);
        if known == leader {
            return Ok(());
        }
        Err(Broken::new("election safety", format!("{known:?} and {leader:?} both lead {term:?}")))
    }

    pub(crate) fn asked(&mut self, ticket: ReadTicket) {
        let committed = self.committed_through();
        self.reads.insert(ticket, committed);
    }

    /// Reads are linearizable: a read's index covers all entries committed before the request (thesis 6.4).
    pub(crate) fn confirmed(&self, ticket: ReadTicket, index: LogIndex) -> Result<(), Broken> {
        match self.reads.get(&ticket) {
            Some(committed) if *committed <= index => Ok(()),
            Some(committed) => {
                let what = format!("a read was confirmed at {index} after {committed} was committed");
                Err(Broken::new("linearizable reads", what))
            }
            None => Err(Broken::new("linearizable reads", "a read was confirmed that nobody asked for")),
        }
    }

    pub(crate) fn voted(&mut self, voter: NodeId, term: Term, candidate: NodeId) -> Result<(), Broken> {
        let known = *self.votes.entry((voter, term)).or_insert(candidate);
        if known == candidate {
            return Ok(());
        }
        Err(Broken::new("one vote per term", format!("{voter:?} voted for {known:?} and {candidate:?} in {term:?}")))
    }

    pub(crate) fn has_voted(&self, voter: NodeId, term: Term, candidate: NodeId) -> bool {
        self.votes.get(&(voter, term)) == Some(&candidate)
    }
}
