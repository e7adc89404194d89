//! The commands and replies. Their encodings are stored data: append variants, and change none.

use std::collections::BTreeMap;

use blockraft_raft_blocks::{AttachedBlock, Transaction};
use bytes::Bytes;
use cid::Cid;
use serde::{Deserialize, Serialize};

use crate::chunks::HashedPage;
use crate::editor::BlobEditor;
use crate::error::{BlobError, BlobRefusal};
use crate::info::UploadId;
use crate::options::Condition;
use crate::records::{BlobHeader, Timestamp};

/// A command of [`Blobs`](crate::Blobs), which a [`BlobLogic`](crate::BlobLogic) embeds in its own command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BlobCommand(pub(crate) BlobAction);

impl BlobCommand {
    /// Applies the command. Pass it all blocks that were attached to yours.
    pub fn apply(self, transaction: &mut Transaction<'_>, blocks: Vec<AttachedBlock>) -> BlobReply {
        let outcome = BlobEditor::run(transaction, |editor| match self.0 {
            BlobAction::Change { call: Some(call), change } => {
                editor.once(call, |editor| editor.change(change, blocks))
            }
            BlobAction::Change { call: None, change } => editor.change(change, blocks),
            BlobAction::Open(purpose) => editor.open_lease(purpose).map(Outcome::Opened),
            BlobAction::Page { content, index } => editor.add_page(content, index, blocks).map(|()| Outcome::Done),
            BlobAction::Seal { upload, size, time } => editor.seal(upload, size, time).map(|()| Outcome::Done),
            BlobAction::Maintain { renew, close } => {
                renew.into_iter().for_each(|lease| editor.renew_lease(lease));
                close.into_iter().for_each(|lease| editor.close_lease(lease));
                Ok(Outcome::Done)
            }
            BlobAction::Suspect { voter, leases } => {
                leases.into_iter().for_each(|(lease, renewals)| editor.suspect_lease(lease, renewals, voter));
                Ok(Outcome::Done)
            }
            BlobAction::Sweep => {
                editor.sweep();
                Ok(Outcome::Done)
            }
        });
        BlobReply(outcome.unwrap_or_else(Outcome::Refused))
    }

    /// A put of at most 1 MiB, with the blocks to attach, for the simulation of `blockraft-testkit`. A larger put has no effect.
    #[must_use]
    pub fn put(name: &str, bytes: impl Into<Bytes>) -> (Self, Vec<(Cid, Bytes)>) {
        let page = HashedPage::of_bytes(&bytes.into());
        let header = BlobHeader {
            size: page.size(),
            version: page.version(),
            modified: Timestamp(0),
            metadata: BTreeMap::new(),
        };
        let change = NameChange::Put { name: name.to_owned(), condition: Condition::Always, header };
        let blocks = page.0.iter().map(|chunk| (*chunk.cid(), chunk.bytes().clone()));
        (Self(BlobAction::Change { call: None, change }), blocks.collect())
    }

    /// A delete, for the simulation of `blockraft-testkit`.
    #[must_use]
    pub fn delete(name: &str) -> Self {
        let change = NameChange::Delete { name: name.to_owned(), condition: Condition::Always };
        Self(BlobAction::Change { call: None, change })
    }
}

/// The reply to a [`BlobCommand`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobReply(pub(crate) Outcome);

/// All of these may be applied twice or late, except a `Change` without a `call`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum BlobAction {
    Change {
        call: Option<CallId>,
        change: NameChange,
    },
    /// Opens a lease. A duplicate opens another, which expires.
    Open(LeasePurpose),
    /// Adds the attached chunks to a content.
    Page {
        content: u64,
        index: u32,
    },
    Seal {
        upload: UploadId,
        size: u64,
        time: Timestamp,
    },
    /// Renews and closes leases.
    Maintain {
        renew: Vec<u64>,
        close: Vec<u64>,
    },
    /// Says that these leases have had these numbers of renewals for too long.
    Suspect {
        voter: Voter,
        leases: Vec<(u64, u64)>,
    },
    /// Frees some pages of contents without references.
    Sweep,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum NameChange {
    /// Writes the attached chunks.
    Put {
        name: String,
        condition: Condition,
        header: BlobHeader,
    },
    Commit {
        name: String,
        condition: Condition,
        header: BlobHeader,
        content: u64,
    },
    Delete {
        name: String,
        condition: Condition,
    },
    Copy {
        from: String,
        to: String,
        condition: Condition,
        time: Timestamp,
    },
    Rename {
        from: String,
        to: String,
        condition: Condition,
    },
}

/// Identifies one call among its repetitions.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct CallId {
    pub(crate) lease: u64,
    pub(crate) sequence: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeasePurpose {
    Calls,
    /// The lease begins a content with its own id.
    Upload,
    /// The lease refers to this content.
    Download(u64),
}

/// A member's place among the voters. A logic can't see the membership, so the member tells it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Voter {
    pub(crate) position: u8,
    pub(crate) count: u8,
    /// Positions are comparable only between members that agree on the voters.
    pub(crate) fingerprint: u64,
}

impl Voter {
    pub(crate) fn bit(self) -> u64 {
        1_u64.checked_shl(self.position.into()).unwrap_or(0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    #[default]
    Done,
    Refused(BlobRefusal),
    Opened(u64),
    /// The result of a copy or a rename.
    Named(Box<BlobHeader>),
    /// The call's lease is closed, or has been used for a later call. The state no longer knows whether the call took effect.
    Forgotten,
}

impl Outcome {
    /// Fails unless the change of the blob `name` has taken effect.
    pub(crate) fn check(&self, name: &str) -> Result<(), BlobError> {
        match self {
            Self::Done | Self::Opened(_) | Self::Named(_) => Ok(()),
            Self::Refused(refusal) => Err(refusal.about(name)),
            Self::Forgotten => Err(BlobError::Expired),
        }
    }
}
