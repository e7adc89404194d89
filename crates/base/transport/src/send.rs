//! Why the control lane drops a frame.

use blockraft_types::NodeId;
use thiserror::Error;

use crate::limits::FRAME_BYTES_MAX;

/// Why a frame was dropped.
///
/// No part of the frame was sent; the protocol above the transport resends messages that still matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The peer isn't connected; wait for `Connected`.
    #[error("no connection to node {peer}")]
    NotConnected {
        /// The destination peer.
        peer: NodeId,
    },
    /// The peer takes frames more slowly than the caller sends; send less, later.
    #[error("the control queue to node {peer} is full")]
    QueueFull {
        /// The destination peer.
        peer: NodeId,
    },
    /// The frame is too large for any transport: a bug in the caller.
    #[error("a control frame of {bytes} bytes is over the limit of {FRAME_BYTES_MAX}")]
    TooLarge {
        /// The size of the frame.
        bytes: usize,
    },
    /// The transport was closed; give up.
    #[error("the transport is closed")]
    Closed,
}

impl SendError {
    /// Refuses a frame over [`FRAME_BYTES_MAX`].
    ///
    /// # Errors
    ///
    /// [`TooLarge`](Self::TooLarge). Every implementation makes this check before any other.
    pub const fn check_size(frame: &[u8]) -> Result<(), Self> {
        if frame.len() > FRAME_BYTES_MAX {
            return Err(Self::TooLarge { bytes: frame.len() });
        }
        Ok(())
    }
}
