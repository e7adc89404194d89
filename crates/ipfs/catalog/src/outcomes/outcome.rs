//! The outcomes of basic commands, and their numbers.

use blockraft_types::Position;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::commands::batch::COMMANDS_MAX;

/// The outcome of one command, and the entry that carried the command out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecordedOutcome {
    /// The outcome.
    pub outcome: Outcome,
    /// The entry that carried the command out. For a repeated command of a session, the first entry with the command.
    pub position: Position,
}

/// The effect of one command, or the reason why it had none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
pub enum Outcome {
    /// The put made the block visible.
    Created,
    /// The block was visible before the put, and the row of the first put is unchanged.
    AlreadyPresent,
    /// The delete made the block invisible.
    Deleted,
    /// The block was not visible before.
    Absent,
    /// The command was a no-op.
    Nothing,
    /// A session begins.
    SessionOpened,
    /// No change: the session has expired, or never existed. Whether an earlier copy of the command was carried out
    /// before the session expired is unknown.
    SessionExpired,
    /// No change: the session has too many outcomes that the client hasn't acknowledged.
    SessionFull,
    /// No change: a later request declared that the client no longer needs the outcome of the command. The earlier
    /// outcome is forgotten.
    Overtaken,
    /// An import is open.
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
    /// All blocks that the pin covers are held.
    Pinned,
    /// The pin existed before.
    AlreadyPinned,
    /// No change: blocks, or their links, are missing in the DAG below the root.
    /// [`CatalogReader::reach`](crate::CatalogReader::reach) names the missing parts.
    Incomplete,
    /// No change: the pin would cover [too much](crate::pin::PinLimits).
    TooLarge,
    /// The pin is removed.
    Unpinned,
    /// The pin did not exist.
    NotPinned,
    /// The collector made the block invisible.
    Collected,
    /// No change: while an import is open, [`Collect`](crate::Command::Collect) removes no block.
    HeldByImport,
    /// No change: a pin covers the block.
    HeldByPin,
}

/// Why bytes are not a list of outcomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecodeOutcomesError {
    /// The bytes are empty: even the version is missing.
    #[error("the encoded list of command outcomes is empty")]
    Empty,
    /// This release does not read the version of the list.
    #[error("outcome list version {found} is not supported; the newest supported version is {supported}")]
    Version {
        /// The version of the list.
        found: u8,
        /// The newest version that this release reads.
        supported: u8,
    },
    /// The list ends inside an outcome.
    #[error("the outcome list is truncated after {outcomes} outcomes")]
    Short {
        /// The number of complete outcomes.
        outcomes: usize,
    },
    /// More outcomes than a batch has commands.
    #[error("{found} outcomes in one list, at most {COMMANDS_MAX} are allowed")]
    TooMany {
        /// The number of outcomes.
        found: usize,
    },
    /// A list with outcomes of gradual pins or references can't be read.
    #[error("decoding the outcomes of incremental pin or reference commands")]
    Malformed,
    /// An outcome's number is unknown.
    #[error("unknown command outcome code {found}")]
    Unknown {
        /// The number.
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
