//! Why a transport can't connect to a peer.

use core::fmt;

/// Why the last attempt to connect to a peer failed. It prints as a phrase in which "it" is the peer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The process at the peer's address has no node identity yet: it is waiting to be admitted to the cluster.
    NotAdmitted,
    /// Any other cause, as a short lower-case phrase such as "its name doesn't resolve".
    Other(String),
}

impl fmt::Display for ConnectFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotAdmitted => "it runs on an empty data directory, and waits for admission",
            Self::Other(text) => text,
        })
    }
}
