//! The outcomes of a delete.

use blockraft_protocol::client::GiveUpReason;
use blockraft_types::NodeId;
use thiserror::Error;

use crate::unavailable::Unavailable;

/// The effect of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeleteOutcome {
    /// The block existed and was deleted: reads no longer see it.
    Deleted,
    /// The block was already absent.
    Absent,
}

/// Why a block wasn't deleted, or may not have been.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum DeleteError {
    /// The delete was not carried out. Try again later.
    #[error("the block was not deleted")]
    Unavailable(#[source] Unavailable),
    /// No attempt got a response. The delete may still be carried out, until a later write of the same block by this
    /// client is done.
    #[error("whether the block was deleted is unknown: node {node} took the request, and no outcome came back")]
    Unknown {
        /// The member that got the request.
        node: NodeId,
    },
    /// An identity CID contains its bytes, so no stored block can be deleted.
    #[error("an identity CID contains its data inline, so there is no block to delete")]
    Inline,
    /// A pin covers the block, which was not deleted. Remove the pin first.
    #[error("a pin holds the block")]
    HeldByPin,
    /// The cluster permanently refuses the delete, and nothing was done.
    #[error("node {node} refuses the delete: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
}
