//! Records a group's most recent deletes, so that every member can tell whether a block was deleted while it was being
//! adopted.
//!
//! The adopting member reads the [mark](RecentDeletes::mark), which is the sequence number of the next delete, then
//! checks its store, and includes the mark in its adoption command. The deletes are part of the replicated state, since
//! a member may receive a snapshot between the delete's entry and the adoption's.
//!
//! Deletes are recorded from the first adoption with a mark on. An adoption has no effect if its block was deleted
//! since its mark, or if those deletes are no longer known.

use std::collections::VecDeque;

use blockraft_blocks::{HashCode, Multihash};
use serde::{Deserialize, Serialize};

use crate::key::Key;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecentDeletes {
    /// The sequence number of the oldest remembered delete, which is the first one in `fingerprints`.
    pub(crate) first: u64,
    /// The [`fingerprint`] of each deleted key, oldest first.
    pub(crate) fingerprints: VecDeque<u64>,
}

impl RecentDeletes {
    /// Creates an empty record. Numbering starts at 1, because 0 stands for the time before deletes were recorded,
    /// about which nothing is known.
    pub(crate) const fn new() -> Self {
        Self { first: 1, fingerprints: VecDeque::new() }
    }

    /// Returns the sequence number that the next delete will get.
    pub(crate) fn mark(&self) -> u64 {
        self.first.saturating_add(self.fingerprints.len() as u64)
    }

    pub(crate) fn push(&mut self, key: &Key) {
        if self.fingerprints.len() >= DELETES_MAX {
            self.fingerprints.pop_front();
            self.first = self.first.saturating_add(1);
        }
        self.fingerprints.push_back(fingerprint(key));
    }

    /// Whether any recorded delete with a sequence number of at least `mark` had the multihash of `key`.
    pub(crate) fn has_since(&self, mark: u64, key: &Key) -> bool {
        let earlier = usize::try_from(mark.saturating_sub(self.first)).unwrap_or(usize::MAX);
        if self.fingerprints.len() <= earlier {
            return false;
        }
        let wanted = fingerprint(key);
        self.fingerprints.range(earlier..).any(|found| *found == wanted)
    }

    /// Whether it is certain that no delete with a sequence number of at least `mark` had the multihash of `key`. False
    /// if some of those deletes have been forgotten.
    pub(crate) fn is_untouched_since(&self, mark: u64, key: &Key) -> bool {
        self.first <= mark && !self.has_since(mark, key)
    }
}

/// The last eight bytes of the SHA2-256 of the key's multihash, as a little-endian number.
fn fingerprint(key: &Key) -> u64 {
    let hash = Multihash::of(HashCode::Sha2_256, key.split().1);
    hash.as_bytes().last_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

/// The maximum number of recorded deletes: twice what one `delete_many` call has in flight. It is part of the
/// replicated format, since all members must forget the same deletes.
pub(crate) const DELETES_MAX: usize = 1 << 14;
