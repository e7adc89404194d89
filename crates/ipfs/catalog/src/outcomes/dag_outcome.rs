//! The outcomes of commands for gradual pins, and the type for the outcomes of all commands.

use blockraft_types::{ImportId, Position};
use serde::{Deserialize, Serialize};

use crate::outcomes::outcome::{Outcome, RecordedOutcome};
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::tiering::command_position::CommandPosition;

/// The effect of one [`DagCommand`](crate::DagCommand), or the reason why it had none.
///
/// The order of the variants is part of the outcome format: add new variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagOutcome {
    /// A pin is open, and holds no block yet.
    PinOpened {
        /// The pin.
        pin: PinId,
    },
    /// No change: a pin with this root, mode and name exists.
    PinExists {
        /// The existing pin.
        pin: PinId,
    },
    /// No change: the pin does not exist, or all its blocks were released.
    PinAbsent,
    /// All blocks that the pin covers are held.
    PinComplete,
    /// The step is done, and further steps have work to do.
    PinGoesOn {
        /// The number of known DAG nodes that the pin does not hold yet, or has yet to release.
        wanted: u64,
    },
    /// No DAG node can be held until blocks or links arrive: each wanted DAG node was examined without success.
    /// [`CatalogReader::lacking`](crate::CatalogReader::lacking) names the missing parts.
    PinStuck {
        /// The number of DAG nodes without a block or without links.
        lacking: u64,
    },
    /// The pin is being released: further steps drop its holds.
    PinReleasing,
    /// All blocks of the pin were released, and the pin does not exist any more.
    PinReleased,
    /// No change: the session of the command has already carried the command out.
    Repeated {
        /// The entry that carried the command out.
        position: Position,
    },
    /// No change: the session rejects the command, or has used its request id for another command. The
    /// [outcome](Outcome::session_rejection) says why.
    Refused {
        /// The outcome that the session returned.
        outcome: Outcome,
    },
    /// The reference is set, moved or deleted.
    ReferenceMoved,
    /// No change: the reference doesn't have the expected value.
    ReferenceDiffers,
    /// The import is ended, the pin is complete, and the reference is moved.
    Published,
    /// No change: the import was ended before, has expired, or never existed.
    ImportExpired,
    /// No change: the pin does not hold all its blocks yet, or is being released.
    PinIncomplete,
    /// The blocks that could be collected are invisible.
    Collected {
        /// The number of these blocks.
        blocks: u32,
        /// The total length of these blocks in bytes.
        bytes: u64,
    },
    /// No change: an open import began before the first `CollectOlder`, and therefore protects all blocks.
    CollectionHeld,
    /// The blocks that are visible stay until all open imports have ended.
    Renewed,
    /// All [request commands](crate::RequestCommand) may be proposed.
    Enabled,
    /// An import is open.
    ImportOpened {
        /// The import.
        import: ImportId,
    },
    /// No change: the maximum number of imports is open.
    ImportsFull,
    /// The root had a complete pin with this mode and name. If that pin has another CID version, `pin` needs steps.
    AlreadyPinned {
        /// The pin with the requested CID version.
        pin: PinId,
    },
    /// No change: the pin exists with other notes.
    OtherNotes,
    /// No change: the request concerns direct pins, and the root has a recursive pin.
    PinnedRecursively,
    /// The selected pins are removed, or being released.
    PinsRemoved {
        /// The widest mode among the pins; `None` if there was no such pin.
        widest: Option<PinMode>,
    },
    /// A tiered storage command was executed.
    ColdDone {
        /// The position of the command in the log.
        stamp: CommandPosition,
    },
    /// No change: the state of the bucket doesn't allow the command.
    ColdRefused,
    /// The command is carried out, and has no further result.
    Done,
    /// No change: the owner does not exist.
    OwnerAbsent,
    /// The owner's quota has no free space for the upload, for another pin, or for the next block of a pin.
    OverQuota,
    /// No change: the owner lacks the right, or the [change of the owner](crate::OwnerChange) is refused.
    NotAllowed,
    /// No change: a reference keeps the selected pins as its [versions](crate::ReferenceRetention).
    PinKept,
}

/// The outcome of any command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AnyOutcome {
    /// The outcome of a [`Command`](crate::Command).
    Basic(RecordedOutcome),
    /// The outcome of a [`DagCommand`](crate::DagCommand).
    Dag(DagOutcome),
}

impl AnyOutcome {
    /// The outcome as a session records it: [`Outcome::Nothing`] for a [`DagCommand`](crate::DagCommand) of the
    /// entry at `position`.
    #[must_use]
    pub const fn settled(self, position: Position) -> RecordedOutcome {
        match self {
            Self::Basic(settled) => settled,
            Self::Dag(_) => RecordedOutcome { outcome: Outcome::Nothing, position },
        }
    }
}
