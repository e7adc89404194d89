//! The wall clocks that voters have reported.

use std::collections::BTreeMap;

use blockraft_types::{NodeId, Position, Term};
use serde::{Deserialize, Serialize};

/// The wall clock times that the voters have reported in one round of reporting, in milliseconds since 1970.
///
/// A round ends when the Raft term ends, when the membership changes, or on the leader's command. Wrong clock readings
/// from different days therefore can't add up to a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReports {
    pub(crate) round: Position,
    pub(crate) times: BTreeMap<NodeId, u64>,
}

impl ClockReports {
    /// The log position of the round's first report, which identifies the round.
    #[must_use]
    pub const fn round(&self) -> Position {
        self.round
    }

    /// The time that `node` last reported; `None` if it hasn't reported, or if the reports aren't from `term`.
    #[must_use]
    pub fn of(&self, node: NodeId, term: Term) -> Option<u64> {
        self.times.get(&node).copied().filter(|_| self.round.term == term)
    }

    /// The latest time that a majority of the voters' clocks have reached. During a membership change, a majority of
    /// the outgoing voters must have reached it too.
    #[must_use]
    pub fn agreed(&self, [voters, outgoing]: &[Vec<NodeId>; 2]) -> Option<u64> {
        let of_majority = |half: &[NodeId]| {
            let mut times = Vec::from_iter(half.iter().filter_map(|node| self.times.get(node).copied()));
            times.sort_unstable();
            times.into_iter().nth_back(half.len() / 2)
        };
        if outgoing.is_empty() { of_majority(voters) } else { of_majority(voters).min(of_majority(outgoing)) }
    }
}
