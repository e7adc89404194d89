//! The library's part of the replicated state, which every snapshot and database stores with the application's part.
//!
//! It has the highest sequence number that was executed for each member. A replica skips batches whose number isn't higher,
//! and batches from removed members. The numbers belong to members, not clients, so no session expires and no reply is stored.

use std::collections::BTreeMap;
use std::io;

use blockraft_log::Anchor;
use blockraft_types::{
    ChainDigest, EntryKind, EntryMetadata, LogIndex, Membership, NodeId, Position, SessionSequenceNumber,
};
use serde::{Deserialize, Serialize};

use crate::batch::BatchId;
use crate::snapshot::{decode, encode};
use crate::storage::identity::birth;

/// The position of the last applied entry, with the membership and the executed batch numbers as of that entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AppliedState {
    pub(crate) position: Position,
    pub(crate) chain: ChainDigest,
    pub(crate) membership: Membership,
    pub(crate) membership_index: LogIndex,
    /// The sequence number of each member's last executed batch.
    executed: BTreeMap<NodeId, SessionSequenceNumber>,
    /// Whether the state was installed from a snapshot, with no entry applied since. Only then may the local log end
    /// before `position`.
    pub(crate) is_installed: bool,
}

impl AppliedState {
    /// Creates the state of a group that hasn't applied any entry yet.
    pub(crate) fn new(genesis: Membership) -> Self {
        let Anchor { position, chain } = birth(&genesis);
        let membership_index = LogIndex::ZERO;
        let executed = BTreeMap::new();
        Self { position, chain, membership: genesis, membership_index, executed, is_installed: false }
    }

    pub(crate) const fn anchor(&self) -> Anchor {
        Anchor { position: self.position, chain: self.chain }
    }

    pub(crate) fn advance(&mut self, head: &EntryMetadata) {
        self.position = head.position;
        self.chain = head.chain;
        self.is_installed = false;
        if let EntryKind::Membership(membership) = &head.kind {
            self.membership = (**membership).clone();
            self.membership_index = head.position.index;
            self.executed.retain(|node, _| membership.incarnation(*node).is_some());
        }
    }

    /// Returns whether `batch` should be executed, and if so records its sequence number. That number must exceed the
    /// proposer's last executed one, so a duplicate has no effect.
    ///
    /// Late batches from a removed member are refused, since its sequence number is no longer stored.
    pub(crate) fn admit(&mut self, batch: BatchId) -> bool {
        let is_new = self.executed(batch.node) < batch.sequence && self.membership.incarnation(batch.node).is_some();
        if is_new {
            self.executed.insert(batch.node, batch.sequence);
        }
        is_new
    }

    pub(crate) fn executed(&self, node: NodeId) -> SessionSequenceNumber {
        self.executed.get(&node).copied().unwrap_or_default()
    }

    /// Encodes this state for storage in the application's database.
    pub(crate) fn to_record(&self) -> io::Result<Vec<u8>> {
        encode(&(RECORD_VERSION, self))
    }

    pub(crate) fn of_record(record: &[u8]) -> io::Result<Self> {
        let unknown =
            || io::Error::other("the applied log position in the database is damaged, or a newer release wrote it");
        record.strip_prefix(&[RECORD_VERSION]).and_then(|bytes| decode(bytes).ok()).ok_or_else(unknown)
    }
}

const RECORD_VERSION: u8 = 1;
