//! The state kept by a member across a restart, besides the log.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;
use crate::position::Term;

/// The persistent state of the Raft paper's figure 2, without the log: durable before any reply that depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HardState {
    /// The latest term seen by the member; never decreases.
    pub term: Term,
    /// The candidate that the member voted for in `term`; cleared only when the term increases.
    pub voted_for: Option<NodeId>,
}
