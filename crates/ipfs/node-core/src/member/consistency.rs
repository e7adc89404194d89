//! How up to date the response to a read must be.

use blockraft_types::{LogIndex, Position};

/// What a read guarantees about the *presence* of a block.
///
/// The bytes are never in doubt: the name of a block is their hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// The applied state of this replica, however old, without waiting for another node. The position of the response
    /// shows its age.
    Local,
    /// A present block may be stale only with respect to recent deletes, and absence is never stale. The default.
    ///
    /// An up-to-date replica serves a present block at once. Up to date means that the replica has applied a read index
    /// that it requested less than the shortest election timeout ago. The response therefore reflects every delete
    /// acknowledged before that time, even on a node that was paused in between or is partitioned without knowing.
    /// "Absent" is returned only after a read index taken for this request was applied here.
    Confirmed {
        /// The oldest acceptable position: pass the position of your last response, from any node.
        at_least: Position,
    },
    /// The state at a moment between request and response: always takes a read index first.
    Linearizable,
}

impl Consistency {
    /// The index that must be applied here, besides a read index younger than the request, before a batch of blocks is
    /// looked up; `None` if any applied state will do.
    #[must_use]
    pub fn must_apply(self) -> Option<LogIndex> {
        match self {
            Self::Local => None,
            Self::Confirmed { at_least } => Some(at_least.index),
            Self::Linearizable => Some(LogIndex::ZERO),
        }
    }
}

impl Default for Consistency {
    fn default() -> Self {
        Self::Confirmed { at_least: Position::ZERO }
    }
}
