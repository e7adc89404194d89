//! The first message on each connection between nodes: identity, boot nonce and supported versions.
//!
//! A version byte, then postcard. A Hello is decoded before the sender is trusted, so decoding never panics: any bytes
//! give a Hello or an error, without allocation, and trailing bytes are an error.

use core::ops::RangeInclusive;

use blockraft_transport::Peer;
use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The first message from either end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    magic: [u8; 4],
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The sender.
    pub node: NodeId,
    /// Identifies the sender's data directory.
    pub incarnation: Incarnation,
    /// Identifies the current run of the sender's process.
    pub boot: BootNonce,
    /// The lane of the connection.
    pub lane: ConnectionLane,
    /// A random id of the connection attempt. The control and bulk connections send the same id, so that the accepting
    /// node can pair them.
    pub dial: u64,
    /// The oldest version of the application protocol (the messages sent over this transport) that the sender supports.
    pub wire_version_min: u16,
    /// The newest version of the application protocol that the sender supports.
    pub wire_version_max: u16,
}

/// A lane between two nodes, with its own connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ConnectionLane {
    /// Carries frames, the transport's ordinary messages, on a single stream.
    Control,
    /// Carries bulk transfers, each on its own stream. The lane has its own connection, because unread streams use up a
    /// connection's flow control window whatever their priority.
    Bulk,
}

/// Why bytes are not a Hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HelloError {
    /// The version byte has an unknown value.
    #[error("the peer's handshake message has the unknown version {version}")]
    UnknownVersion {
        /// The version byte that was received.
        version: u8,
    },
    /// The input is truncated, has trailing bytes, or is not a Hello.
    #[error("malformed hello")]
    Malformed,
}

impl Hello {
    /// Builds the Hello that `peer`, a node of `cluster`, sends on one connection.
    #[must_use]
    pub fn new(
        cluster: ClusterId,
        peer: Peer,
        lane: ConnectionLane,
        dial: u64,
        wire_versions: &RangeInclusive<u16>,
    ) -> Self {
        let Peer { node, incarnation, boot } = peer;
        let wire_version_min = *wire_versions.start();
        let wire_version_max = *wire_versions.end();
        Self { magic: MAGIC, cluster, node, incarnation, boot, lane, dial, wire_version_min, wire_version_max }
    }

    /// The sender's identity.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        Peer { node: self.node, incarnation: self.incarnation, boot: self.boot }
    }

    /// Whether sender and receiver have a version in common.
    #[must_use]
    pub fn shares_version(&self, ours: &RangeInclusive<u16>) -> bool {
        self.wire_version_min <= *ours.end() && *ours.start() <= self.wire_version_max
    }

    /// Encodes the Hello in at most [`HELLO_BYTES_MAX`] bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let body = postcard::to_vec(self).expect("plain integers and arrays always encode");
        let mut bytes = vec![VERSION];
        bytes.extend(body);
        bytes
    }

    /// Reads the output of [`encode`](Self::encode).
    ///
    /// # Errors
    ///
    /// [`HelloError`] for all other bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, HelloError> {
        let (&version, body) = bytes.split_first().ok_or(HelloError::Malformed)?;
        if version != VERSION {
            return Err(HelloError::UnknownVersion { version });
        }
        match postcard::take_from_bytes::<Self>(body) {
            Ok((hello, [])) if hello.magic == MAGIC => Ok(hello),
            _ => Err(HelloError::Malformed),
        }
    }
}

/// The largest accepted Hello in bytes; the current version needs at most 89.
pub const HELLO_BYTES_MAX: usize = 256;

const VERSION: u8 = 1;
const MAGIC: [u8; 4] = *b"brft";

#[cfg(test)]
mod tests;
