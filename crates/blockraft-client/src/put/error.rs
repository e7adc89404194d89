//! Why a block wasn't put.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_protocol::client::GiveUpReason;
use blockraft_types::NodeId;
use blockraft_types::frames::EncodeError;
use thiserror::Error;

use crate::unavailable::Unavailable;

/// Why a block wasn't put, or may not have been.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum PutError {
    /// The put was not carried out. Try again later.
    #[error("the block was not put")]
    Unavailable(#[source] Unavailable),
    /// No response came: the block may be visible, or become visible later.
    ///
    /// [`stat`](crate::Client::stat) reports only the current state. Another put is harmless unless a client deletes
    /// the block in between.
    #[error("whether the block was put is unknown: node {node} took it, and no outcome came back")]
    Unknown {
        /// The member that got the request.
        node: NodeId,
    },
    /// The block is longer than the cluster accepts, and was not put.
    #[error("block {multihash} of {bytes} bytes is over the limit of {bytes_max}")]
    BlockTooLong {
        /// The multihash of the block that is too long.
        multihash: Multihash,
        /// The length of the block in bytes.
        bytes: u64,
        /// The length of the longest accepted block in bytes.
        bytes_max: u64,
    },
    /// The cluster permanently refuses the put, and nothing was done.
    #[error("node {node} refuses the put: {reason}")]
    Refused {
        /// The member that got the request.
        node: NodeId,
        /// The reason.
        reason: GiveUpReason,
    },
    /// The request is over the limits of the protocol, and was not sent.
    #[error("the put can't be sent")]
    TooLarge(#[source] Arc<EncodeError>),
}
