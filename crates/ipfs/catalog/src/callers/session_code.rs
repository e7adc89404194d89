//! The codes under which a session stores the outcomes of request commands.

use crate::outcomes::dag_outcome::DagOutcome;
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::PinMode;

/// The code under which a session stores the outcome of a [request command](crate::RequestCommand). Any pin id or
/// import id in the outcome is omitted.
///
/// A session has one byte for each command, so these codes use the same range of numbers as [`Outcome`]. They are part
/// of the stored format, and of the digest that members compare. The numbers 7 to 9 mean that the session refused the
/// command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoredOutcomeCode {
    PinGoesOn = 1,
    OverQuota = 2,
    OwnerAbsent = 3,
    PinAbsent = 4,
    /// The command succeeded. This code is also used for every outcome that has no code of its own.
    Done = 5,
    NotAllowed = 6,
    /// Stands for both `ImportOpened` and `PinKept`. They can share a code because no command can produce both.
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

impl StoredOutcomeCode {
    /// Returns the code under which a session stores `outcome`.
    pub(crate) fn of(outcome: DagOutcome) -> Self {
        match outcome {
            DagOutcome::ImportOpened { .. } => Self::ImportOpenedOrPinKept,
            DagOutcome::PinOpened { .. } | DagOutcome::PinExists { .. } => Self::PinAdded,
            DagOutcome::AlreadyPinned { .. } => Self::AlreadyPinned,
            outcome => ALL.into_iter().find(|code| code.outcome() == Some(outcome)).unwrap_or(Self::Done),
        }
    }

    /// Converts the `Outcome` stored in a session back to a code; `None` if no code has that number.
    pub(crate) fn from_stored(stored: Outcome) -> Option<Self> {
        ALL.into_iter().find(|code| *code as u8 == u8::from(stored))
    }

    /// Converts the code to the `Outcome` with the same number, which is the type that a session stores.
    pub(crate) fn stored(self) -> Outcome {
        Outcome::try_from(self as u8).expect("each code has the number of an outcome")
    }

    /// Returns the outcome that this code stands for; `None` if that outcome needs a pin id, which the code doesn't
    /// store.
    pub(crate) const fn outcome(self) -> Option<DagOutcome> {
        Some(match self {
            Self::PinAdded | Self::AlreadyPinned => return None,
            Self::PinGoesOn => DagOutcome::PinGoesOn { wanted: 0 },
            Self::OverQuota => DagOutcome::OverQuota,
            Self::OwnerAbsent => DagOutcome::OwnerAbsent,
            Self::PinAbsent => DagOutcome::PinAbsent,
            Self::Done => DagOutcome::Done,
            Self::NotAllowed => DagOutcome::NotAllowed,
            Self::ImportOpenedOrPinKept => DagOutcome::PinKept,
            Self::ImportsFull => DagOutcome::ImportsFull,
            Self::PinComplete => DagOutcome::PinComplete,
            Self::Published => DagOutcome::Published,
            Self::ImportExpired => DagOutcome::ImportExpired,
            Self::ReferenceMoved => DagOutcome::ReferenceMoved,
            Self::OtherNotes => DagOutcome::OtherNotes,
            Self::PinIncomplete => DagOutcome::PinIncomplete,
            Self::ReferenceDiffers => DagOutcome::ReferenceDiffers,
            Self::RecursivePinsRemoved => DagOutcome::PinsRemoved { widest: Some(PinMode::Recursive) },
            Self::NoPinsRemoved => DagOutcome::PinsRemoved { widest: None },
            Self::DirectPinsRemoved => DagOutcome::PinsRemoved { widest: Some(PinMode::Direct) },
            Self::PinReleasing => DagOutcome::PinReleasing,
            Self::PinnedRecursively => DagOutcome::PinnedRecursively,
        })
    }
}

const ALL: [StoredOutcomeCode; 22] = [
    StoredOutcomeCode::PinGoesOn,
    StoredOutcomeCode::OverQuota,
    StoredOutcomeCode::OwnerAbsent,
    StoredOutcomeCode::PinAbsent,
    StoredOutcomeCode::Done,
    StoredOutcomeCode::NotAllowed,
    StoredOutcomeCode::ImportOpenedOrPinKept,
    StoredOutcomeCode::ImportsFull,
    StoredOutcomeCode::PinComplete,
    StoredOutcomeCode::Published,
    StoredOutcomeCode::ImportExpired,
    StoredOutcomeCode::ReferenceMoved,
    StoredOutcomeCode::OtherNotes,
    StoredOutcomeCode::PinAdded,
    StoredOutcomeCode::AlreadyPinned,
    StoredOutcomeCode::PinIncomplete,
    StoredOutcomeCode::ReferenceDiffers,
    StoredOutcomeCode::RecursivePinsRemoved,
    StoredOutcomeCode::NoPinsRemoved,
    StoredOutcomeCode::DirectPinsRemoved,
    StoredOutcomeCode::PinReleasing,
    StoredOutcomeCode::PinnedRecursively,
];

#[cfg(test)]
mod tests {
    use blockraft_types::{ImportId, LogIndex};

    use super::StoredOutcomeCode;
    use crate::outcomes::dag_outcome::DagOutcome;
    use crate::outcomes::outcome::Outcome;
    use crate::pins::pin::PinMode;
    use crate::pins::pin_id::PinId;

    #[test]
    fn outcomes_keep_their_stored_numbers() {
        let pin = PinId { opened: LogIndex(2), number: 0 };
        let import = ImportId { opened: LogIndex(2), number: 0 };
        let numbers = [
            (DagOutcome::PinGoesOn { wanted: 0 }, 1),
            (DagOutcome::OverQuota, 2),
            (DagOutcome::OwnerAbsent, 3),
            (DagOutcome::PinAbsent, 4),
            (DagOutcome::Done, 5),
            (DagOutcome::Enabled, 5),
            (DagOutcome::PinGoesOn { wanted: 1 }, 5),
            (DagOutcome::PinReleased, 5),
            (DagOutcome::NotAllowed, 6),
            (DagOutcome::ImportOpened { import }, 10),
            (DagOutcome::PinKept, 10),
            (DagOutcome::ImportsFull, 11),
            (DagOutcome::PinComplete, 12),
            (DagOutcome::Published, 13),
            (DagOutcome::ImportExpired, 14),
            (DagOutcome::ReferenceMoved, 15),
            (DagOutcome::OtherNotes, 16),
            (DagOutcome::PinOpened { pin }, 17),
            (DagOutcome::PinExists { pin }, 17),
            (DagOutcome::AlreadyPinned { pin }, 18),
            (DagOutcome::PinIncomplete, 19),
            (DagOutcome::ReferenceDiffers, 20),
            (DagOutcome::PinsRemoved { widest: Some(PinMode::Recursive) }, 21),
            (DagOutcome::PinsRemoved { widest: None }, 22),
            (DagOutcome::PinsRemoved { widest: Some(PinMode::Direct) }, 23),
            (DagOutcome::PinReleasing, 24),
            (DagOutcome::PinnedRecursively, 25),
        ];
        for (outcome, number) in numbers {
            let code = StoredOutcomeCode::of(outcome);
            assert_eq!(u8::from(code.stored()), number, "{outcome:?}");
            assert_eq!(StoredOutcomeCode::from_stored(code.stored()), Some(code));
        }
        assert_eq!(StoredOutcomeCode::from_stored(Outcome::SessionExpired), None);
    }
}
