//! Identifiers of nodes, clusters, groups, data directories and processes.

use core::fmt;
use core::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The permanent id of a cluster member. Ids are never reused, not even after a removal.
///
/// Zero is not a valid id; constructors that read configuration refuse it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

/// The id of a Raft group inside a cluster.
///
/// All groups of a node share the log store and the transport.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

/// The id of a cluster: 16 random bytes drawn by `init`, so that nodes of different clusters are never confused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId([u8; 16]);

/// The id of a formatted data directory: 16 random bytes drawn when the directory was created.
///
/// A node whose directory was wiped restarts with a different incarnation and isn't a member any more: the node has
/// forgotten its votes, and must not vote again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation([u8; 16]);

/// Identifies one run of a process: a random number drawn at boot, used to reject late responses to the requests of an
/// earlier run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BootNonce(pub u64);

/// Identifies a request to another node, so that only the process that sent the request accepts the response.
///
/// A counter alone isn't enough: a late response to request 5 of the process's previous run would be mistaken for the
/// response to request 5 of the current run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RemoteRequestId {
    /// The incarnation of the requester's data directory.
    pub incarnation: Incarnation,
    /// Identifies the current run of the requester's process.
    pub boot: BootNonce,
    /// The sequence number of the request within the current run of the requester's process.
    pub counter: u64,
}

/// The error for text other than 32 hexadecimal digits, for a [`ClusterId`] or an [`Incarnation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("expected 32 hexadecimal digits")]
pub struct ParseIdError;

macro_rules! number_id {
    ($name:ident, $prefix:literal) => {
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

number_id!(NodeId, "n");
number_id!(GroupId, "g");
number_id!(BootNonce, "boot");

macro_rules! random_id {
    ($name:ident) => {
        impl $name {
            /// Creates the id from 16 bytes drawn by the caller from the operating system's random source.
            #[must_use]
            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(bytes)
            }

            /// Returns the id as 16 bytes.
            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; 16] {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                let digits = text.as_bytes();
                if digits.len() != 32 {
                    return Err(ParseIdError);
                }
                let mut bytes = [0; 16];
                for (byte, pair) in bytes.iter_mut().zip(digits.chunks_exact(2)) {
                    *byte = pair.iter().try_fold(0, |high, &digit| Ok(high << 4 | nibble(digit)?))?;
                }
                Ok(Self(bytes))
            }
        }
    };
}

random_id!(ClusterId);
random_id!(Incarnation);

fn nibble(digit: u8) -> Result<u8, ParseIdError> {
    match digit {
        b'0'..=b'9' => Ok(digit - b'0'),
        b'a'..=b'f' => Ok(digit - b'a' + 10),
        b'A'..=b'F' => Ok(digit - b'A' + 10),
        _ => Err(ParseIdError),
    }
}
