//! Why a membership change wasn't made.

use core::time::Duration;

use blockraft_peers::MemberChangeBlocker;
use blockraft_types::MembershipChangeRefusal;
use thiserror::Error;

/// Why a membership change isn't known to be complete.
///
/// Repeating the request is always safe.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MembersError {
    /// Refused permanently: the request itself is invalid.
    #[error("refused: {0}")]
    Refused(MembershipChangeRefusal),
    /// Nothing was changed, because a removed member may have the last copy of a block or an IPNS key. Let the
    /// remaining members copy the block or key, or call
    /// [`change_members_accepting_data_loss`](crate::Node::change_members_accepting_data_loss).
    #[error("refused: {reason}")]
    LastCopy {
        /// A description of the data that would be lost.
        reason: String,
    },
    /// Nothing was changed, because no remaining member has shown in time that it has all blocks and IPNS keys.
    /// Repeat the request.
    #[error("no remaining member has confirmed within {within:?} that it has all blocks and IPNS keys")]
    CopiesUnconfirmed {
        /// How long the node waited for a remaining member to confirm its copies.
        within: Duration,
    },
    /// The change isn't finished. A change that has begun continues by itself; repeat the request.
    #[error("not done within {within:?}: {reason}")]
    NotYet {
        /// How long the node tried to complete the membership change.
        within: Duration,
        /// The last reason why the change couldn't proceed.
        reason: MemberChangeBlocker,
    },
    /// This node is stopping or has stopped.
    #[error("this node is stopping")]
    Stopping,
}
