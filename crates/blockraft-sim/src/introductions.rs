//! The rollback check of a node, its memory of other nodes, and whether it takes part yet.

use std::collections::BTreeSet;

use blockraft_exchange::Named;
use blockraft_log::LogState;
use blockraft_member::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_member::rollback_check::RollbackCheck;
use blockraft_types::{Membership, NodeId};

/// The rollback check of a life, and its memory of other nodes.
#[derive(Debug)]
pub(crate) struct Introductions {
    pub(crate) recollection: RollbackCheck,
    pub(crate) high_water: HighWaterMarks,
    /// The configuration in force on the node.
    pub(crate) members: Membership,
    pub(crate) course: Course,
}

/// The rollback check for a node with `log`, and the node's newest configuration.
///
/// `applied` is the catalog's newest configuration, for a log without any.
pub(crate) fn rollback_check(node: NodeId, log: &LogState, applied: &Membership) -> (RollbackCheck, Membership) {
    let members = log.memberships.last().map_or(applied, |(_, newest)| newest).clone();
    let others = members.members().map(|(other, _)| other).filter(|other| *other != node).collect();
    (RollbackCheck::new(node, HighWaterMark::of_log(log), others), members)
}

/// Whether a life takes part in consensus yet.
#[derive(Debug)]
pub(crate) enum Course {
    /// Waits for answers of peers, for at most `ticks`.
    Starting {
        ticks: u64,
        connected: BTreeSet<NodeId>,
        /// Blocks that the log names and the store has lost.
        lost: Vec<Named>,
    },
    TakingPart,
}
