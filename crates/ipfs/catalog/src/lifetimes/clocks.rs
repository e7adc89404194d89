//! The wall clocks that voters have reported.

use std::collections::BTreeMap;

use blockraft_types::{NodeId, Position, Term};
use serde::{Deserialize, Serialize};

/// A round of reports, in milliseconds since 1970.
///
/// A round ends with its term, with a change of members, or by the leader's command. So the wrong clocks of different
/// days add up to no majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReports {
    pub(crate) round: Position,
    pub(crate) times: BTreeMap<NodeId, u64>,
}

impl ClockReports {
    /// The entry with the first report.
    #[must_use]
    pub const fn round(&self) -> Position {
        self.round
    }

    /// The last report of a member, if the round belongs to `term`.
    #[must_use]
    pub fn of(&self, node: NodeId, term: Term) -> Option<u64> {
        self.times.get(&node).copied().filter(|_| self.round.term == term)
    }

    /// The latest time that has come for a majority of the voters, and of the outgoing voters if there are any.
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
