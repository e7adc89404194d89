//! Bulk transfers, and why they fail.

use blockraft_types::NodeId;
use bytes::Bytes;
use thiserror::Error;

use crate::limits::{BULK_BODY_BYTES_MAX, BULK_HEADER_BYTES_MAX};

/// A transfer: a short header, encoded by the layer above, and raw bytes, which are never copied into an encoding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bulk {
    /// The description of the body; at most [`BULK_HEADER_BYTES_MAX`].
    pub header: Bytes,
    /// The bytes; at most [`BULK_BODY_BYTES_MAX`].
    pub body: Bytes,
}

/// Why a transfer wasn't confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BulkError {
    /// The peer isn't connected, and no byte was sent; wait for `Connected`, or ask another peer.
    #[error("no connection to node {peer}")]
    NotConnected {
        /// The destination peer.
        peer: NodeId,
    },
    /// The peer's receive buffer for this node's transfers is full, so it refused the transfer; try later.
    #[error("node {peer} has no capacity for another transfer")]
    Refused {
        /// The destination peer.
        peer: NodeId,
    },
    /// The connection ended meanwhile: the peer has received the transfer whole or not at all.
    #[error("the connection to node {peer} ended during a transfer")]
    Lost {
        /// The destination peer.
        peer: NodeId,
    },
    /// The header is too large for any transport: a bug in the caller.
    #[error("a bulk header of {bytes} bytes is over the limit of {BULK_HEADER_BYTES_MAX}")]
    HeaderTooLarge {
        /// The size of the header.
        bytes: usize,
    },
    /// The body is too large for any transport: a bug in the caller.
    #[error("a bulk body of {bytes} bytes is over the limit of {BULK_BODY_BYTES_MAX}")]
    BodyTooLarge {
        /// The size of the body.
        bytes: usize,
    },
    /// The transport was closed; give up.
    #[error("the transport is closed")]
    Closed,
}

impl Bulk {
    /// Header and body together, in bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.header.len() + self.body.len()
    }

    /// Refuses a transfer that is too large for any transport.
    ///
    /// # Errors
    ///
    /// [`BulkError::HeaderTooLarge`] and [`BulkError::BodyTooLarge`]. Every implementation makes this check before any
    /// other.
    pub const fn check_size(&self) -> Result<(), BulkError> {
        if self.header.len() > BULK_HEADER_BYTES_MAX {
            return Err(BulkError::HeaderTooLarge { bytes: self.header.len() });
        }
        if self.body.len() > BULK_BODY_BYTES_MAX {
            return Err(BulkError::BodyTooLarge { bytes: self.body.len() });
        }
        Ok(())
    }
}
