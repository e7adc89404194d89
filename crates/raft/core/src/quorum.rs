//! Quorum calculations for simple and joint configurations. The value that a majority has reached is the median of the
//! voters' values.
//!
//! Learners and non-members never count. A joint configuration needs a majority of both halves, the old and the new
//! voters (Raft paper, section 6).

use alloc::vec::Vec;

use blockraft_types::message::VoteVerdict;
use blockraft_types::{Membership, NodeId};

/// The voters of a configuration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VoterSet<'a> {
    membership: &'a Membership,
}

/// The state of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteTally {
    Won,
    Lost,
    Open,
}

impl<'a> VoterSet<'a> {
    pub(crate) const fn new(membership: &'a Membership) -> Self {
        Self { membership }
    }

    /// Returns the greatest value that a majority of the voters has reached, in a joint configuration both of the old
    /// and of the new voters; `None` without voters.
    pub(crate) fn reached<T: Ord + Copy>(&self, value: impl Fn(NodeId) -> T) -> Option<T> {
        let incoming = middle(self.membership.voters.keys().map(|&node| value(node)))?;
        let outgoing = middle(self.membership.outgoing.keys().map(|&node| value(node)));
        Some(outgoing.map_or(incoming, |outgoing| incoming.min(outgoing)))
    }

    /// Whether `says_yes` is true for a majority of the voters; in a joint configuration, both of the old and of the
    /// new voters.
    pub(crate) fn agrees(&self, says_yes: impl Fn(NodeId) -> bool) -> bool {
        self.reached(says_yes) == Some(true)
    }

    /// Returns whether an election is won, lost or still open. `verdict` gives each voter's response, or `None` if it
    /// hasn't responded yet.
    pub(crate) fn tally(&self, verdict: impl Fn(NodeId) -> Option<VoteVerdict>) -> VoteTally {
        if self.agrees(|node| verdict(node) == Some(VoteVerdict::Granted)) {
            return VoteTally::Won;
        }
        if self.agrees(|node| verdict(node) != Some(VoteVerdict::Refused)) { VoteTally::Open } else { VoteTally::Lost }
    }
}

/// Returns the greatest value that more than half of `values` equal or exceed.
fn middle<T: Ord + Copy>(values: impl ExactSizeIterator<Item = T>) -> Option<T> {
    // Of n values in ascending order, n / 2 + 1 (a majority) are at least as large as the one at index (n - 1) / 2.
    let at = values.len().checked_sub(1)? / 2;
    // The leader computes a majority for every follower response, so avoid an allocation for small groups.
    let mut few = [None; VOTERS_WITHOUT_ALLOCATION];
    let mut many = Vec::new();
    let sorted = match few.get_mut(..values.len()) {
        Some(few) => {
            few.iter_mut().zip(values).for_each(|(slot, value)| *slot = Some(value));
            few
        }
        None => {
            many.extend(values.map(Some));
            many.as_mut_slice()
        }
    };
    sorted.sort_unstable();
    *sorted.get(at)?
}

/// The maximum number of voters for which a majority is computed without a heap allocation. A group seldom has more.
const VOTERS_WITHOUT_ALLOCATION: usize = 8;

#[cfg(test)]
mod tests;
