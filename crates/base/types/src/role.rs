//! The current role of a member, for status and traces.

use core::fmt;

use serde::{Deserialize, Serialize};

/// A member's role (Raft paper, figure 4; pre-candidate: thesis 9.6; learner: thesis 4.2.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[doc(alias = "NodeState")]
pub enum Role {
    /// A member that receives the log but doesn't count towards a quorum.
    Learner,
    /// A voter that accepts entries from a leader.
    Follower,
    /// A voter that checks whether it could win before it starts a disruptive election.
    PreCandidate,
    /// A voter that asks for votes in a new term.
    Candidate,
    /// The member that orders the entries of its term.
    Leader,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Learner => "learner",
            Self::Follower => "follower",
            Self::PreCandidate => "pre-candidate",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
        })
    }
}
