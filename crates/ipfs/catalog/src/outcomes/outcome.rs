//! The outcomes of basic commands, and their numeric codes.

use blockraft_types::Position;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::commands::batch::COMMANDS_MAX;

/// The outcome of one command, and the log entry in which the command was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecordedOutcome {
    /// The effect of the command, or the reason why it had none.
    pub outcome: Outcome,
    /// The log entry in which the command was executed. For a retried command of a session, the first entry that
    /// contained it.
    pub position: Position,
}

/// The effect of one command, or the reason why it had none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
pub enum Outcome {
    /// The put added the block to the catalog.
    Created,
    /// The block was already in the catalog, so the put added no new record.
    AlreadyPresent,
    /// The delete removed the block from the catalog.
    Deleted,
    /// The block wasn't in the catalog.
    Absent,
    /// The command was a no-op.
    Nothing,
    /// A new session was opened.
    SessionOpened,
    /// No change: the session has expired, or never existed. Whether an earlier copy of the command was carried out
    /// before the session expired is unknown.
    SessionExpired,
    /// No change: the session has too many outcomes that the client hasn't acknowledged.
    SessionFull,
    /// No change: a later request of the session declared that the client no longer needs this command's outcome, so
    /// the session has discarded it.
    Overtaken,
    /// A new import was opened.
    ImportOpened,
    /// No change: the maximum number of imports is open.
    ImportsFull,
    /// The import is still open.
    ImportKept,
    /// The import isn't open any more.
    ImportEnded,
    /// No change: the import was ended before, has expired, or never existed.
    ImportExpired,
    /// The links of the block are recorded.
    Linked,
    /// No change: a block may have links and pins under only [a few](crate::block_refs::CODECS_MAX) codecs.
    TooManyCodecs,
    /// The pin was added, and all of its blocks are protected.
    Pinned,
    /// No change: the pin already existed.
    AlreadyPinned,
    /// No change: blocks, or their links, are missing in the DAG below the root.
    /// [`CatalogReader::reach`](crate::CatalogReader::reach) lists what is missing.
    Incomplete,
    /// No change: the DAG exceeds the [size limits](crate::pin::PinLimits) of an immediate pin.
    TooLarge,
    /// The pin is removed.
    Unpinned,
    /// The pin did not exist.
    NotPinned,
    /// Garbage collection removed the block from the catalog.
    Collected,
    /// No change: while an import is open, [`Collect`](crate::Command::Collect) removes no block.
    HeldByImport,
    /// No change: a pin covers the block.
    HeldByPin,
}

/// Why a list of command outcomes couldn't be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeOutcomesError {
    /// The bytes are empty: even the version is missing.
    #[error("the encoded list of command outcomes is empty")]
    Empty,
    /// The list has a format version that this release doesn't support.
    #[error("outcome list version {found} is not supported; the newest supported version is {supported}")]
    Version {
        /// The format version of the outcome list.
        found: u8,
        /// The newest version that this release reads.
        supported: u8,
    },
    /// The list is truncated in the middle of an outcome.
    #[error("the outcome list is truncated after {outcomes} outcomes")]
    Short {
        /// The number of outcomes that were decoded before the list ended.
        outcomes: usize,
    },
    /// The list has more outcomes than a batch can have commands.
    #[error("{found} outcomes in one list, at most {COMMANDS_MAX} are allowed")]
    TooMany {
        /// The number of outcomes in the rejected list.
        found: usize,
    },
    /// A list with outcomes of gradual pin or reference commands is malformed.
    #[error("decoding the outcomes of incremental pin or reference commands")]
    Malformed,
    /// An outcome has an unknown numeric code.
    #[error("unknown command outcome code {found}")]
    Unknown {
        /// The unknown code.
        found: u8,
    },
}

impl From<Outcome> for u8 {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Created => 1,
            Outcome::AlreadyPresent => 2,
            Outcome::Deleted => 3,
            Outcome::Absent => 4,
            Outcome::Nothing => 5,
            Outcome::SessionOpened => 6,
            Outcome::SessionExpired => 7,
            Outcome::SessionFull => 8,
            Outcome::Overtaken => 9,
            Outcome::ImportOpened => 10,
            Outcome::ImportsFull => 11,
            Outcome::ImportKept => 12,
            Outcome::ImportEnded => 13,
            Outcome::ImportExpired => 14,
            Outcome::Linked => 15,
            Outcome::TooManyCodecs => 16,
            Outcome::Pinned => 17,
            Outcome::AlreadyPinned => 18,
            Outcome::Incomplete => 19,
            Outcome::TooLarge => 20,
            Outcome::Unpinned => 21,
            Outcome::NotPinned => 22,
            Outcome::Collected => 23,
            Outcome::HeldByImport => 24,
            Outcome::HeldByPin => 25,
        }
    }
}

impl TryFrom<u8> for Outcome {
    type Error = DecodeOutcomesError;

    fn try_from(number: u8) -> Result<Self, DecodeOutcomesError> {
        Ok(match number {
            1 => Self::Created,
            2 => Self::AlreadyPresent,
            3 => Self::Deleted,
            4 => Self::Absent,
            5 => Self::Nothing,
            6 => Self::SessionOpened,
            7 => Self::SessionExpired,
            8 => Self::SessionFull,
            9 => Self::Overtaken,
            10 => Self::ImportOpened,
            11 => Self::ImportsFull,
            12 => Self::ImportKept,
            13 => Self::ImportEnded,
            14 => Self::ImportExpired,
            15 => Self::Linked,
            16 => Self::TooManyCodecs,
            17 => Self::Pinned,
            18 => Self::AlreadyPinned,
            19 => Self::Incomplete,
            20 => Self::TooLarge,
            21 => Self::Unpinned,
            22 => Self::NotPinned,
            23 => Self::Collected,
            24 => Self::HeldByImport,
            25 => Self::HeldByPin,
            found => return Err(DecodeOutcomesError::Unknown { found }),
        })
    }
}
