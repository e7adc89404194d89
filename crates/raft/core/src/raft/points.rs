//! Looks up the terms and digests of single log entries.

use blockraft_types::{LogIndex, Position, Term};

use crate::log_point::PositionWithDigest;
use crate::raft::Raft;

impl Raft {
    /// Returns the position and digest just before the first entry; the log is compacted up to there.
    #[must_use]
    pub const fn anchor(&self) -> PositionWithDigest {
        self.member.log.anchor()
    }

    /// The term of the entry at `index`; `None` if the entry is compacted or missing.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.member.log.term_at(index)
    }

    /// The position and digest of the entry at `index`. `None` if the digest isn't in memory: the core keeps digests
    /// only from about the commit index onwards.
    #[must_use]
    pub fn point_at(&self, index: LogIndex) -> Option<PositionWithDigest> {
        let position = Position { term: self.term_at(index)?, index };
        Some(PositionWithDigest { position, chain: self.member.log.chain_at(index)? })
    }
}
