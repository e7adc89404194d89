//! The commands for the record of an owner.

use blockraft_blocks::Multihash;
use blockraft_types::{ImportId, LogIndex, SessionId};
use serde::{Deserialize, Serialize};

use crate::commands::names::{NAMES_MAX, Names, TooManyNames};
use crate::pins::label::Label;

/// A change of an owner. The outcome is `Done`, `OwnerAbsent`, or the refusal that the variant names.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OwnerChange {
    /// Create or change the owner. `NotAllowed` for more than [`GRANTS_MAX`](crate::GRANTS_MAX) references, for a
    /// reference below `blockraft/`, and for revoking the right to share while the owner has shared pins.
    Set(OwnerUpdate),
    /// Remove the owner. `NotAllowed` while the owner has pins or uploads.
    Remove,
    /// Count blocks as uploads, before they are put. `OverQuota` unless all fit. Pinned blocks, and those that the
    /// owner is already charged for, are free. Needs no request id. The charges can't be discarded, so the command also
    /// acknowledges the blocks of an [`Upload`](Self::Upload).
    Charge(Uploads),
    /// Like [`Charge`](Self::Charge), for an upload that can be [discarded](Self::Discard).
    Upload {
        /// A number that tells the owner's uploads apart. It is odd if the upload keeps an import open until its blocks are
        /// pinned or acknowledged: see [`abandoned_uploads`](crate::CatalogReader::abandoned_uploads).
        upload: u64,
        /// The session of the puts. Each put in it must be announced by this command.
        session: SessionId,
        /// The blocks.
        blocks: Uploads,
    },
    /// Drop the charges of a failed upload, except for blocks that another upload of the owner has too.
    Discard {
        /// The number of the upload.
        upload: u64,
        /// The blocks: see [`blocks_of_upload`](crate::CatalogReader::blocks_of_upload).
        names: Names,
    },
}

impl OwnerChange {
    /// The number of the upload that keeps `import` open.
    #[must_use]
    pub fn upload_of(import: ImportId) -> u64 {
        (import.opened.0 << IMPORT_NUMBER_BITS) | (u64::from(import.number) % (1 << IMPORT_NUMBER_BITS)) | 1
    }
}

/// Whether `import` may belong to an upload with an odd number, whose block was last charged at `announced`.
pub(crate) fn may_keep(import: ImportId, upload: u64, announced: LogIndex) -> bool {
    // Uploads that release 0.4.0 logged have random numbers, which almost never name an earlier entry.
    let names_import = (1..=announced.0).contains(&(upload >> IMPORT_NUMBER_BITS));
    if names_import { OwnerChange::upload_of(import) == upload } else { import.opened <= announced }
}

/// The number of low bits of an upload's number that come from its import's number. All releases must agree on this.
const IMPORT_NUMBER_BITS: u32 = 24;

/// The parts of an [`OwnerRecord`](crate::OwnerRecord) to change. The default changes none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OwnerUpdate {
    /// The new quota, or `Some(None)` for no limit. A quota below the usage removes no pin.
    pub quota: Option<Option<u64>>,
    /// Whether the owner may share pins.
    pub may_share: Option<bool>,
    /// Further references that the owner may change.
    pub grant: Vec<Label>,
    /// References that the owner may no longer change.
    pub revoke: Vec<Label>,
}

/// At most [`NAMES_MAX`] blocks with their lengths.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Vec<(Multihash, u32)>")]
pub struct Uploads(Vec<(Multihash, u32)>);

impl Uploads {
    /// The blocks, in lists of at most [`NAMES_MAX`].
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
