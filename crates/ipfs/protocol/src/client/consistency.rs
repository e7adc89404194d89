//! The consistency levels of reads.

use serde::{Deserialize, Serialize};

/// How up to date a response about a block's presence must be. The bytes of blocks are always verified by their hash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Consistency {
    /// The node's local state, which may be stale.
    Local,
    /// A response that a block is absent is confirmed by a quorum. A response that it is present may miss a recent
    /// delete, but is never older than what the client has already seen.
    #[default]
    Confirmed,
    /// Every response is confirmed by a quorum, whether the block is present or absent.
    Linearizable,
}
