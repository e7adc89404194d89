//! A log position together with the digest of all entries up to it.

use blockraft_types::{ChainDigest, ClusterId, GroupId, Membership, Position};

/// The position of an entry and the entry's chain digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PositionWithDigest {
    /// Term and index.
    pub position: Position,
    /// The digest of the log up to and including this entry.
    pub chain: ChainDigest,
}

impl PositionWithDigest {
    /// Returns the position and digest that precede the first log entry of a group bootstrapped with `membership`.
    #[must_use]
    pub fn genesis(cluster: ClusterId, group: GroupId, membership: &Membership) -> Self {
        Self { position: Position::ZERO, chain: ChainDigest::genesis(cluster, group, membership) }
    }
}
