//! A point of the log, with the digest of all entries up to there.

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
    /// The point before the first entry of a group that is bootstrapped with `membership`.
    #[must_use]
    pub fn genesis(cluster: ClusterId, group: GroupId, membership: &Membership) -> Self {
        Self { position: Position::ZERO, chain: ChainDigest::genesis(cluster, group, membership) }
    }
}
