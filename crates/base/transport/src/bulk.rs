//! Bulk transfers, and why they fail.

use blockraft_types::NodeId;
use bytes::Bytes;
use thiserror::Error;

use crate::limits::{BULK_BODY_BYTES_MAX, BULK_HEADER_BYTES_MAX};

/// A transfer on the bulk lane: a short header, which the caller encodes, and a body of raw bytes, which is sent
/// without being serialised or copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bulk {
    /// The caller's description of the body; at most [`BULK_HEADER_BYTES_MAX`] bytes.
    pub header: Bytes,
    /// The raw data; at most [`BULK_BODY_BYTES_MAX`] bytes.
    pub body: Bytes,
}

/// Why a bulk transfer failed, or isn't known to have reached the peer.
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
    /// The connection closed during the transfer. The peer has received either all of the transfer or none of it.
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
    /// The total size of the transfer's header and body, in bytes.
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
