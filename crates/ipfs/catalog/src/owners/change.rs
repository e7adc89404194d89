//! The commands that change an owner's record.

use blockraft_blocks::Multihash;
use blockraft_types::{ImportId, LogIndex, SessionId};
use serde::{Deserialize, Serialize};

use crate::commands::names::{NAMES_MAX, Names, TooManyNames};
use crate::pins::label::Label;

/// A change to an owner's record. The outcome is `Done`, `OwnerAbsent`, or the rejection documented on the variant.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OwnerChange {
    /// Create or change the owner. The outcome is `NotAllowed` for granting more than [`GRANTS_MAX`](crate::GRANTS_MAX)
    /// references, for granting a reference under `blockraft/`, and for revoking the right to share while the owner has
    /// shared pins.
    Set(OwnerUpdate),
    /// Remove the owner. `NotAllowed` while the owner has pins or uploads.
    Remove,
    /// Charge blocks to the owner's quota before they are put. The outcome is `OverQuota` unless all of them fit.
    /// Pinned blocks, and those that the owner is already charged for, are free. Needs no request id. These charges
    /// can't be discarded, so the command also serves to acknowledge the blocks of an [`Upload`](Self::Upload), making
    /// its charges final.
    Charge(Uploads),
    /// Like [`Charge`](Self::Charge), for an upload that can be [discarded](Self::Discard).
    Upload {
        /// The upload's id, unique among the owner's uploads. It is odd if the upload keeps an import open until its
        /// blocks are pinned or acknowledged: see [`abandoned_uploads`](crate::CatalogReader::abandoned_uploads).
        upload: u64,
        /// The session in which the blocks will be put. Every put in that session must first be charged with this
        /// command.
        session: SessionId,
        /// The blocks to charge for, with their lengths.
        blocks: Uploads,
    },
    /// Refund the quota charges of a failed upload, except for blocks that are also part of another upload by the
    /// owner.
    Discard {
        /// The id of the failed upload.
        upload: u64,
        /// The blocks to refund: see [`blocks_of_upload`](crate::CatalogReader::blocks_of_upload).
        names: Names,
    },
}

impl OwnerChange {
    /// Derives the id of the upload that keeps `import` open. The id is always odd.
    #[must_use]
    pub fn upload_of(import: ImportId) -> u64 {
        (import.opened.0 << IMPORT_NUMBER_BITS) | (u64::from(import.number) % (1 << IMPORT_NUMBER_BITS)) | 1
    }
}

/// Whether `import` may belong to `upload`, which must have an odd id. `announced` is the log index at which one of the
/// upload's blocks was last charged.
pub(crate) fn may_keep(import: ImportId, upload: u64, announced: LogIndex) -> bool {
    // If the upload id was derived from an import id, its high bits are a log index, and only that import matches.
    // Release 0.4.0 logged random upload ids instead, whose high bits are almost never the index of an earlier entry;
    // for those, any import opened by `announced` may match.
    let names_import = (1..=announced.0).contains(&(upload >> IMPORT_NUMBER_BITS));
    if names_import { OwnerChange::upload_of(import) == upload } else { import.opened <= announced }
}

/// The number of low bits of an upload id that are taken from its `ImportId::number`. All releases must agree on this.
const IMPORT_NUMBER_BITS: u32 = 24;

/// The parts of an [`OwnerRecord`](crate::OwnerRecord) to change. The default changes none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerUpdate {
    /// The new quota in bytes, or `Some(None)` for no limit. Setting a quota below the current usage removes no pins.
    pub quota: Option<Option<u64>>,
    /// Whether the owner may create public pins, whose names begin with `public/`.
    pub may_share: Option<bool>,
    /// The references to add to those that the owner may change.
    pub grant: Vec<Label>,
    /// The references to remove from those that the owner may change.
    pub revoke: Vec<Label>,
}

/// At most [`NAMES_MAX`] blocks with their lengths.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<(Multihash, u32)>")]
pub struct Uploads(Vec<(Multihash, u32)>);

impl Uploads {
    /// Splits the blocks into lists of at most [`NAMES_MAX`].
    pub fn lists(blocks: &[(Multihash, u32)]) -> impl Iterator<Item = Self> {
        blocks.chunks(NAMES_MAX).map(|blocks| Self(blocks.to_vec()))
    }

    /// All blocks.
    #[must_use]
    pub fn as_slice(&self) -> &[(Multihash, u32)] {
        &self.0
    }
}

impl TryFrom<Vec<(Multihash, u32)>> for Uploads {
    type Error = TooManyNames;

    fn try_from(blocks: Vec<(Multihash, u32)>) -> Result<Self, TooManyNames> {
        if blocks.len() > NAMES_MAX { Err(TooManyNames) } else { Ok(Self(blocks)) }
    }
}
