//! How up to date the response to a read must be.

use blockraft_types::{LogIndex, Position};

/// What a read guarantees about the *presence* of a block.
///
/// The block's content is correct at every level, because a block is addressed by its hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// Reads this replica's applied state, however old, without waiting for another node. The log position in the
    /// response shows how old the state is.
    Local,
    /// A present block may be stale only with respect to recent deletes, and absence is never stale. The default.
    ///
    /// An up-to-date replica serves a present block at once. Up to date means that the replica has applied a read index
    /// that it requested less than the shortest election timeout ago. The response therefore reflects every delete
    /// acknowledged before that time, even on a node that was paused in between or is partitioned without knowing.
    /// "Absent" is returned only after a read index taken for this request was applied here.
    Confirmed {
        /// The oldest log position that the read may reflect. Pass the position of the last response that you got from
        /// any node.
        at_least: Position,
    },
    /// Reads the state as of some moment between request and response. Always obtains a read index first.
    Linearizable,
}

impl Consistency {
    /// Returns the log index that this node must apply before it looks up a batch of blocks, in addition to a read
    /// index obtained after the request arrived. `None` if any applied state will do.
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
