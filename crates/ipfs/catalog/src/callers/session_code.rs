//! The codes under which a session stores the outcomes of request commands.

use crate::outcomes::graph_outcome::GraphOutcome;
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::PinMode;

/// The stored outcome of a [request command](crate::RequestCommand), without any id.
///
/// A session has one byte for each command, so the numbers are among those of [`Outcome`]. They are part of the stored
/// format, and of the digest that members compare. The numbers 7 to 9 mean that the session refused the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionCode {
    PinGoesOn = 1,
    OverQuota = 2,
    OwnerAbsent = 3,
    PinAbsent = 4,
    /// Also stands for each outcome without a code of its own.
    Done = 5,
    NotAllowed = 6,
    /// No command has both outcomes.
    ImportOpenedOrPinKept = 10,
    ImportsFull = 11,
    PinComplete = 12,
    Published = 13,
    ImportExpired = 14,
    ReferenceMoved = 15,
    OtherNotes = 16,
    PinAdded = 17,
    AlreadyPinned = 18,
    PinIncomplete = 19,
    ReferenceDiffers = 20,
    RecursivePinsRemoved = 21,
    NoPinsRemoved = 22,
    DirectPinsRemoved = 23,
    PinReleasing = 24,
    PinnedRecursively = 25,
}

impl SessionCode {
    /// The code for an outcome.
    pub(crate) fn of(outcome: GraphOutcome) -> Self {
        match outcome {
            GraphOutcome::ImportOpened { .. } => Self::ImportOpenedOrPinKept,
            GraphOutcome::PinOpened { .. } | GraphOutcome::PinExists { .. } => Self::PinAdded,
            GraphOutcome::AlreadyPinned { .. } => Self::AlreadyPinned,
            outcome => ALL.into_iter().find(|code| code.outcome() == Some(outcome)).unwrap_or(Self::Done),
        }
    }

    /// The code in the record of a session; `None` if no request command has that number.
    pub(crate) fn from_stored(stored: Outcome) -> Option<Self> {
        ALL.into_iter().find(|code| *code as u8 == u8::from(stored))
    }

    /// The code as the record of a session holds it.
    pub(crate) fn stored(self) -> Outcome {
        Outcome::try_from(self as u8).expect("each code has the number of an outcome")
    }

    /// The outcome for the code; `None` if the outcome names a pin.
    pub(crate) const fn outcome(self) -> Option<GraphOutcome> {
        Some(match self {
            Self::PinAdded | Self::AlreadyPinned => return None,
            Self::PinGoesOn => GraphOutcome::PinGoesOn { wanted: 0 },
            Self::OverQuota => GraphOutcome::OverQuota,
            Self::OwnerAbsent => GraphOutcome::OwnerAbsent,
            Self::PinAbsent => GraphOutcome::PinAbsent,
            Self::Done => GraphOutcome::Done,
            Self::NotAllowed => GraphOutcome::NotAllowed,
            Self::ImportOpenedOrPinKept => GraphOutcome::PinKept,
            Self::ImportsFull => GraphOutcome::ImportsFull,
            Self::PinComplete => GraphOutcome::PinComplete,
            Self::Published => GraphOutcome::Published,
            Self::ImportExpired => GraphOutcome::ImportExpired,
            Self::ReferenceMoved => GraphOutcome::ReferenceMoved,
            Self::OtherNotes => GraphOutcome::OtherNotes,
            Self::PinIncomplete => GraphOutcome::PinIncomplete,
            Self::ReferenceDiffers => GraphOutcome::ReferenceDiffers,
            Self::RecursivePinsRemoved => GraphOutcome::PinsRemoved { widest: Some(PinMode::Recursive) },
            Self::NoPinsRemoved => GraphOutcome::PinsRemoved { widest: None },
            Self::DirectPinsRemoved => GraphOutcome::PinsRemoved { widest: Some(PinMode::Direct) },
            Self::PinReleasing => GraphOutcome::PinReleasing,
            Self::PinnedRecursively => GraphOutcome::PinnedRecursively,
        })
    }
}

const ALL: [SessionCode; 22] = [
    SessionCode::PinGoesOn,
    SessionCode::OverQuota,
    SessionCode::OwnerAbsent,
    SessionCode::PinAbsent,
    SessionCode::Done,
    SessionCode::NotAllowed,
    SessionCode::ImportOpenedOrPinKept,
    SessionCode::ImportsFull,
    SessionCode::PinComplete,
    SessionCode::Published,
    SessionCode::ImportExpired,
    SessionCode::ReferenceMoved,
    SessionCode::OtherNotes,
    SessionCode::PinAdded,
    SessionCode::AlreadyPinned,
    SessionCode::PinIncomplete,
    SessionCode::ReferenceDiffers,
    SessionCode::RecursivePinsRemoved,
    SessionCode::NoPinsRemoved,
    SessionCode::DirectPinsRemoved,
    SessionCode::PinReleasing,
    SessionCode::PinnedRecursively,
];

#[cfg(test)]
mod tests {
    use blockraft_types::{ImportId, LogIndex};

    use super::SessionCode;
    use crate::outcomes::graph_outcome::GraphOutcome;
    use crate::outcomes::outcome::Outcome;
    use crate::pins::pin::PinMode;
    use crate::pins::pin_id::PinId;

    #[test]
    fn outcomes_keep_their_stored_numbers() {
        let pin = PinId { opened: LogIndex(2), number: 0 };
        let import = ImportId { opened: LogIndex(2), number: 0 };
        let numbers = [
            (GraphOutcome::PinGoesOn { wanted: 0 }, 1),
            (GraphOutcome::OverQuota, 2),
            (GraphOutcome::OwnerAbsent, 3),
            (GraphOutcome::PinAbsent, 4),
            (GraphOutcome::Done, 5),
            (GraphOutcome::Enabled, 5),
            (GraphOutcome::PinGoesOn { wanted: 1 }, 5),
            (GraphOutcome::PinReleased, 5),
            (GraphOutcome::NotAllowed, 6),
            (GraphOutcome::ImportOpened { import }, 10),
            (GraphOutcome::PinKept, 10),
            (GraphOutcome::ImportsFull, 11),
            (GraphOutcome::PinComplete, 12),
            (GraphOutcome::Published, 13),
            (GraphOutcome::ImportExpired, 14),
            (GraphOutcome::ReferenceMoved, 15),
            (GraphOutcome::OtherNotes, 16),
            (GraphOutcome::PinOpened { pin }, 17),
            (GraphOutcome::PinExists { pin }, 17),
            (GraphOutcome::AlreadyPinned { pin }, 18),
            (GraphOutcome::PinIncomplete, 19),
            (GraphOutcome::ReferenceDiffers, 20),
            (GraphOutcome::PinsRemoved { widest: Some(PinMode::Recursive) }, 21),
            (GraphOutcome::PinsRemoved { widest: None }, 22),
            (GraphOutcome::PinsRemoved { widest: Some(PinMode::Direct) }, 23),
            (GraphOutcome::PinReleasing, 24),
            (GraphOutcome::PinnedRecursively, 25),
        ];
        for (outcome, number) in numbers {
            let code = SessionCode::of(outcome);
            assert_eq!(u8::from(code.stored()), number, "{outcome:?}");
            assert_eq!(SessionCode::from_stored(code.stored()), Some(code));
        }
        assert_eq!(SessionCode::from_stored(Outcome::SessionExpired), None);
    }
}
