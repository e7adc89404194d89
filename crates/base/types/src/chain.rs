//! The digest that links each entry to its predecessor, and so covers the whole log.

use core::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use crate::digest::BodyDigest;
use crate::id::{ClusterId, GroupId};
use crate::kind::EntryKind;
use crate::membership::Membership;
use crate::position::Position;

/// XXH3-128 over the predecessor's chain digest, an entry's position, kind and size, and its [`BodyDigest`].
///
/// Logs with equal chain digests at a position hold the same entries up to the position. Different digests mean that a
/// log is damaged or belongs to another cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChainDigest([u8; 16]);

impl ChainDigest {
    /// The digest before the first entry.
    ///
    /// It covers the cluster, the group and the initial members, so logs of different clusters differ from the first
    /// entry on.
    #[must_use]
    pub fn genesis(cluster: ClusterId, group: GroupId, membership: &Membership) -> Self {
        let mut hash = Xxh3::new();
        hash.update(b"blockraft genesis 1");
        hash.update(cluster.as_bytes());
        hash.update(&group.0.to_le_bytes());
        hash.update(membership.digest().as_bytes());
        Self(hash.digest128().to_le_bytes())
    }

    /// Computes the chain digest of the entry that follows the one with this digest.
    #[inline(always)]
    #[must_use]
    pub fn extended(self, position: Position, kind: &EntryKind, body_bytes: u32, body_digest: BodyDigest) -> Self {
        Self(self.next(position, kind, body_bytes, body_digest).to_le_bytes())
    }

    /// Computes the next entry's chain digest. It returns a `u128` for speed, because that stays in registers: an array
    /// would be written to memory in two halves, and reading it back in one load stalls the processor.
    #[inline]
    fn next(self, position: Position, kind: &EntryKind, body_bytes: u32, body_digest: BodyDigest) -> u128 {
        let tag = match kind {
            EntryKind::Blank => 0,
            EntryKind::Command => 1,
            EntryKind::Membership(membership) => {
                return self.extended_by_membership(position, membership, body_bytes, body_digest);
            }
        };
        // Hash one fixed-size buffer, so that the compiler can remove the hash function's branches on length. This is a
        // hot path: every entry is hashed several times.
        let mut input = [0; 53];
        input[..16].copy_from_slice(&self.0);
        input[16..24].copy_from_slice(&position.term.0.to_le_bytes());
        input[24..32].copy_from_slice(&position.index.0.to_le_bytes());
        input[32] = tag;
        input[33..37].copy_from_slice(&body_bytes.to_le_bytes());
        input[37..].copy_from_slice(body_digest.as_bytes());
        xxh3_128(&input)
    }

    #[cold]
    fn extended_by_membership(
        self,
        position: Position,
        membership: &Membership,
        body_bytes: u32,
        body_digest: BodyDigest,
    ) -> u128 {
        let mut hash = Xxh3::new();
        hash.update(&self.0);
        hash.update(&position.term.0.to_le_bytes());
        hash.update(&position.index.0.to_le_bytes());
        hash.update(&[2]);
        hash.update(membership.digest().as_bytes());
        hash.update(&body_bytes.to_le_bytes());
        hash.update(body_digest.as_bytes());
        hash.digest128()
    }

    /// Returns the digest as 16 bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Restores a digest from the bytes returned by [`as_bytes`](Self::as_bytes), when reading a disk format.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

impl fmt::Debug for ChainDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(f, "chain:{:08x}", u32::from_be_bytes([a, b, c, d]))
    }
}
