//! Refusals of a client's request, sorted by what the client can do next.

use core::fmt;
use core::net::SocketAddr;

use blockraft_types::NodeId;
use serde::{Deserialize, Serialize};

/// The response of a node that refuses a request, or doesn't know the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// Nothing was done; another node may accept the request now.
    RetryElsewhere {
        /// Why this node refused the request.
        reason: RetryElsewhereReason,
        /// The leader, as far as the node knows.
        leader: Option<LeaderHint>,
    },
    /// Nothing was done; the same request may succeed a little later, here or at another node.
    RetryLater {
        /// Why the request can't succeed right now.
        reason: RetryLaterReason,
    },
    /// The request may have been carried out, or may still be.
    ///
    /// In a session, a retry returns the outcome. Otherwise the client decides: a repeated put is harmless unless
    /// another client deleted the block in between.
    OutcomeUnknown,
    /// Nothing was done, and the same request will never succeed.
    GiveUp {
        /// Why the request will never succeed.
        reason: GiveUpReason,
    },
}

/// The leader and its address for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeaderHint {
    /// The leader.
    pub node: NodeId,
    /// The address for clients, if known.
    pub address: Option<SocketAddr>,
}

/// Why another node may accept a request that the responding node refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RetryElsewhereReason {
    /// The node can't reach a leader.
    NoLeader,
    /// No quorum responded to the node in time.
    NoQuorum,
    /// The node lags too far behind the leader to respond in time.
    Behind,
    /// The node is stopping, its block store has failed, or another cluster has replaced its cluster.
    Stopping,
    /// The node's copy of a block is damaged or hasn't arrived yet.
    Unreadable,
}

/// Why the same request may succeed a little later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RetryLaterReason {
    /// Too many requests are in flight.
    Overloaded,
    /// The cluster is electing or switching to a new leader.
    NoLeader,
    /// A disk that the request needs is full.
    DiskFull,
    /// Not enough members have made the block durable yet.
    NotEnoughCopies,
}

/// Why the same request will never succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GiveUpReason {
    /// A block's bytes don't match its multihash.
    HashMismatch {
        /// The zero-based index of the refused block in the request.
        number: u32,
    },
    /// A block is longer than the cluster accepts.
    BlockTooLong {
        /// The zero-based index of the refused block in the request.
        number: u32,
        /// The length of the block in bytes.
        bytes: u64,
        /// The maximum block size that the cluster accepts, in bytes.
        bytes_max: u64,
    },
    /// The request could not be decoded.
    Malformed,
    /// The node doesn't support the request's protocol version.
    Version {
        /// The protocol version that the node supports.
        supported: u8,
    },
    /// The client may not make the request.
    Forbidden,
    /// The session has expired. An earlier request with the same request id whose response was lost may have been
    /// carried out.
    SessionExpired,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RetryElsewhere { reason, leader: None } => write!(f, "{reason}; try another node"),
            Self::RetryElsewhere { reason, leader: Some(leader) } => {
                write!(f, "{reason}; try another node: node {} is the leader", leader.node)
            }
            Self::RetryLater { reason } => write!(f, "{reason}; retry later"),
            Self::OutcomeUnknown => {
                f.write_str("the outcome is unknown: the request may have taken effect, or still may")
            }
            Self::GiveUp { reason } => write!(f, "{reason}"),
        }
    }
}

impl fmt::Display for RetryElsewhereReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoLeader => "no leader is reachable from the node",
            Self::NoQuorum => "no quorum confirmed the request in time",
            Self::Behind => "the node is too far behind",
            Self::Stopping => "the node is stopping, or accepts no writes for a reason that `blockraft status` shows",
            Self::Unreadable => "the node's copy of the block can't be read",
        })
    }
}

impl fmt::Display for RetryLaterReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Overloaded => "too many requests are in progress",
            Self::NoLeader => "the cluster has no leader at the moment",
            Self::DiskFull => "a disk is full",
            Self::NotEnoughCopies => "not enough members have made the block durable",
        })
    }
}

impl fmt::Display for GiveUpReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HashMismatch { number } => write!(f, "the bytes of block {number} do not match its multihash"),
            Self::BlockTooLong { number, bytes, bytes_max } => {
                write!(f, "block {number} of {bytes} bytes is over the limit of {bytes_max}")
            }
            Self::Malformed => f.write_str("the request could not be read"),
            Self::Version { supported } => {
                write!(f, "the request's version is not supported, only version {supported} is")
            }
            Self::Forbidden => f.write_str("the client is not authorized to send this request"),
            Self::SessionExpired => f.write_str("the session has expired"),
        }
    }
}
