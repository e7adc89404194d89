//! The consistency levels of reads.

use serde::{Deserialize, Serialize};

/// How up to date a response about a block's presence must be. The bytes of blocks are always verified by their hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Consistency {
    /// The node's local state, which may be stale.
    Local,
    /// "Absent" is confirmed by a quorum. "Present" may be stale, but only by missing a delete, and is never older than
    /// what the client has already seen.
    #[default]
    Confirmed,
    /// Confirmed by a quorum, always.
    Linearizable,
}
