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

/// The last applied entry, and what the entries up to there say about members and batches.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AppliedState {
    pub(crate) position: Position,
    pub(crate) chain: ChainDigest,
    pub(crate) membership: Membership,
    pub(crate) membership_index: LogIndex,
    /// The last executed batch of each member.
    executed: BTreeMap<NodeId, SessionSequenceNumber>,
    /// Whether the state came from another member. Only then may the local log end before `position`.
    pub(crate) is_installed: bool,
}

impl AppliedState {
    /// The state before the first entry.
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

    /// Whether to execute a batch. The numbers of a member's executed batches only rise, so a duplicate has no effect.
    ///
    /// A removed member has no number any more, and its late batches are refused.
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

    /// The record for a database.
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
