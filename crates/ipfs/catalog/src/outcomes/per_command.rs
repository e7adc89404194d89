//! The possible outcomes of each command, as one enum per command.
//!
//! A replica stores and sends outcomes as the single enum [`Outcome`], because its encoding is part of the storage and
//! wire formats. The caller of a command converts the outcome into the enum of the command. A
//! [`MismatchedCommandOutcome`] reports an outcome that belongs to another command.

use thiserror::Error;

use crate::commands::command::Command;
use crate::outcomes::outcome::Outcome;

/// The error for an outcome that the issued command can't produce.
///
/// If a request id is reused, the session returns the outcome of the command that used the id first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Error)]
#[error("the outcome {outcome:?} doesn't match the submitted command")]
pub struct MismatchedCommandOutcome {
    /// The outcome that was returned, and that doesn't match the command.
    pub outcome: Outcome,
}

/// Why a command of a session was not carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SessionRejection {
    /// The session has expired, or never existed.
    SessionExpired,
    /// The session has too many outcomes that the client hasn't acknowledged.
    SessionFull,
    /// A later request declared that the client no longer needs the outcome of the command.
    Overtaken,
}

macro_rules! command_outcomes {
    ($(#[$about:meta])* $Answer:ident { $($(#[$what:meta])* $name:ident = $outcome:ident,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $Answer {
            $($(#[$what])* $name,)+
        }

        impl TryFrom<Outcome> for $Answer {
            type Error = MismatchedCommandOutcome;

            fn try_from(outcome: Outcome) -> Result<Self, MismatchedCommandOutcome> {
                $(if outcome == Outcome::$outcome {
                    return Ok(Self::$name);
                })+
                Err(MismatchedCommandOutcome { outcome })
            }
        }

        impl From<$Answer> for Outcome {
            fn from(answer: $Answer) -> Self {
                match answer {
                    $($Answer::$name => Self::$outcome,)+
                }
            }
        }
    };
}

command_outcomes! {
    /// The outcome of a [`Put`](Command::Put).
    PutOutcome {
        /// The block was added to the catalog.
        Created = Created,
        /// The block was already in the catalog.
        AlreadyPresent = AlreadyPresent,
    }
}

command_outcomes! {
    /// The outcome of a [`Delete`](Command::Delete).
    DeleteOutcome {
        /// The block was removed from the catalog.
        Deleted = Deleted,
        /// The block wasn't in the catalog.
        Absent = Absent,
        /// No change: a pin covers the block.
        HeldByPin = HeldByPin,
    }
}

command_outcomes! {
    /// The outcome of a [`Noop`](Command::Noop).
    NoopOutcome {
        /// No change.
        Nothing = Nothing,
    }
}

command_outcomes! {
    /// The outcome of an [`OpenSession`](Command::OpenSession).
    OpenSessionOutcome {
        /// A new session was opened.
        Opened = SessionOpened,
    }
}

command_outcomes! {
    /// The outcome of an [`OpenImport`](Command::OpenImport).
    OpenImportOutcome {
        /// A new import was opened.
        Opened = ImportOpened,
        /// No change: the maximum number of imports is open.
        TooMany = ImportsFull,
    }
}

command_outcomes! {
    /// The outcome of a [`KeepImport`](Command::KeepImport).
    KeepImportOutcome {
        /// The import is still open.
        Kept = ImportKept,
        /// No change: the import isn't open any more.
        Expired = ImportExpired,
    }
}

command_outcomes! {
    /// The outcome of an [`EndImport`](Command::EndImport).
    EndImportOutcome {
        /// The import isn't open any more.
        Ended = ImportEnded,
        /// No change: the import wasn't open any more.
        Expired = ImportExpired,
    }
}

command_outcomes! {
    /// The outcome of an [`ExpireImport`](Command::ExpireImport).
    ExpireImportOutcome {
        /// The import isn't open any more.
        Ended = ImportEnded,
        /// No change: the import received a keep-alive in the meantime.
        Kept = ImportKept,
        /// No change: the import wasn't open any more.
        Expired = ImportExpired,
    }
}

command_outcomes! {
    /// The outcome of a [`Link`](Command::Link).
    LinkOutcome {
        /// The links of the block are recorded.
        Linked = Linked,
        /// No change: the block's links were already recorded.
        AlreadyLinked = AlreadyPresent,
        /// No change: the block isn't in the catalog.
        Absent = Absent,
        /// No change: the block already has links or pins under the maximum number of other codecs.
        TooManyCodecs = TooManyCodecs,
    }
}

command_outcomes! {
    /// The outcome of a [`Pin`](Command::Pin).
    PinOutcome {
        /// The pin was added, and all of its blocks are protected.
        Pinned = Pinned,
        /// No change: the pin already existed.
        AlreadyPinned = AlreadyPinned,
        /// No change: blocks, or their links, are missing.
        Incomplete = Incomplete,
        /// No change: the DAG exceeds the size limits of an immediate pin.
        TooLarge = TooLarge,
        /// No change: the root already has links or pins under the maximum number of other codecs.
        TooManyCodecs = TooManyCodecs,
    }
}

command_outcomes! {
    /// The outcome of an [`Unpin`](Command::Unpin).
    UnpinOutcome {
        /// The pin is removed.
        Unpinned = Unpinned,
        /// The pin did not exist.
        NotPinned = NotPinned,
    }
}

command_outcomes! {
    /// The outcome of a [`Collect`](Command::Collect).
    CollectOutcome {
        /// The block was removed from the catalog.
        Collected = Collected,
        /// The block wasn't in the catalog.
        Absent = Absent,
        /// No change: an import is open.
        HeldByImport = HeldByImport,
        /// No change: a pin covers the block.
        HeldByPin = HeldByPin,
    }
}

impl Command {
    /// Whether `outcome` is a possible outcome of the command when it is carried out.
    #[must_use]
    pub fn may_come_to(&self, outcome: Outcome) -> bool {
        match self {
            Self::Put { .. } => PutOutcome::try_from(outcome).is_ok(),
            Self::Delete { .. } => DeleteOutcome::try_from(outcome).is_ok(),
            Self::Noop => NoopOutcome::try_from(outcome).is_ok(),
            Self::OpenSession => OpenSessionOutcome::try_from(outcome).is_ok(),
            Self::OpenImport => OpenImportOutcome::try_from(outcome).is_ok(),
            Self::KeepImport { .. } => KeepImportOutcome::try_from(outcome).is_ok(),
            Self::EndImport { .. } => EndImportOutcome::try_from(outcome).is_ok(),
            Self::ExpireImport { .. } => ExpireImportOutcome::try_from(outcome).is_ok(),
            Self::Link { .. } => LinkOutcome::try_from(outcome).is_ok(),
            Self::Pin { .. } => PinOutcome::try_from(outcome).is_ok(),
            Self::Unpin { .. } => UnpinOutcome::try_from(outcome).is_ok(),
            Self::Collect { .. } => CollectOutcome::try_from(outcome).is_ok(),
        }
    }

    /// Whether the command is idempotent, so that a later repetition does no harm.
    ///
    /// An unused session or import expires; recording links again, or keeping an import alive again, is harmless.
    #[must_use]
    pub(crate) const fn is_idempotent(&self) -> bool {
        match self {
            Self::OpenSession
            | Self::OpenImport
            | Self::KeepImport { .. }
            | Self::ExpireImport { .. }
            | Self::Link { .. }
            | Self::Noop => true,
            Self::Put { .. }
            | Self::Delete { .. }
            | Self::EndImport { .. }
            | Self::Pin { .. }
            | Self::Unpin { .. }
            | Self::Collect { .. } => false,
        }
    }
}

impl Outcome {
    /// Why the session rejected the command; `None` if this outcome isn't a session rejection.
    #[must_use]
    pub const fn session_rejection(self) -> Option<SessionRejection> {
        match self {
            Self::SessionExpired => Some(SessionRejection::SessionExpired),
            Self::SessionFull => Some(SessionRejection::SessionFull),
            Self::Overtaken => Some(SessionRejection::Overtaken),
            Self::Created
            | Self::AlreadyPresent
            | Self::Deleted
            | Self::Absent
            | Self::Nothing
            | Self::SessionOpened
            | Self::ImportOpened
            | Self::ImportsFull
            | Self::ImportKept
            | Self::ImportEnded
            | Self::ImportExpired
            | Self::Linked
            | Self::TooManyCodecs
            | Self::Pinned
            | Self::AlreadyPinned
            | Self::Incomplete
            | Self::TooLarge
            | Self::Unpinned
            | Self::NotPinned
            | Self::Collected
            | Self::HeldByImport
            | Self::HeldByPin => None,
        }
    }
}

#[cfg(test)]
mod tests;
