//! Log entries, split into a head for consensus and a body that consensus never reads.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::chain::ChainDigest;
use crate::digest::BodyDigest;
use crate::kind::EntryKind;
use crate::position::Position;

/// The metadata (or "head") of a log entry: all that consensus sees. It has the size and digest of the body, but not
/// the body itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EntryMetadata {
    /// The entry's term and index.
    pub position: Position,
    /// The purpose of the entry.
    pub kind: EntryKind,
    /// Size of the body in bytes.
    pub body_bytes: u32,
    /// Digest of the body.
    pub body_digest: BodyDigest,
    /// Digest over the whole log up to and including this entry.
    pub chain: ChainDigest,
}

/// A complete log entry, with metadata and body, as it is stored and sent to peers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(alias = "LogEntry")]
pub struct Entry {
    /// The entry's metadata, which is all that consensus reads.
    pub head: EntryMetadata,
    /// The command bytes, which only the state machine reads. Empty unless `head.kind` is [`EntryKind::Command`].
    pub body: Bytes,
}

impl EntryMetadata {
    /// Creates the metadata of a new entry. `previous` is the chain digest of the preceding entry.
    #[inline]
    #[must_use]
    pub fn chained(
        previous: ChainDigest,
        position: Position,
        kind: EntryKind,
        body_bytes: u32,
        body_digest: BodyDigest,
    ) -> Self {
        let chain = previous.extended(position, &kind, body_bytes, body_digest);
        Self { position, kind, body_bytes, body_digest, chain }
    }

    /// Whether this entry's chain digest is valid, given the chain digest `previous` of the preceding entry.
    #[inline]
    #[must_use]
    pub fn follows(&self, previous: ChainDigest) -> bool {
        self.chain == previous.extended(self.position, &self.kind, self.body_bytes, self.body_digest)
    }
}

impl Entry {
    /// Whether the body matches the size and digest in the head.
    #[inline]
    #[must_use]
    pub fn body_matches_head(&self) -> bool {
        self.body.len() as u64 == u64::from(self.head.body_bytes) && BodyDigest::of(&self.body) == self.head.body_digest
    }
}
