//! The outcomes of gradual pin commands, and an enum for the outcome of any command.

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
    /// A gradual pin was created. It protects no blocks yet.
    PinOpened {
        /// The id of the new pin.
        pin: PinId,
    },
    /// No change: a pin with this root, mode and name exists.
    PinExists {
        /// The existing pin.
        pin: PinId,
    },
    /// No change: the pin does not exist, or all its blocks were released.
    PinAbsent,
    /// The pin is complete: all of its blocks are protected.
    PinComplete,
    /// One step of the pin has run, and more steps are needed.
    PinGoesOn {
        /// The number of discovered DAG nodes that the pin has yet to protect or release.
        wanted: u64,
    },
    /// The pin can't progress until more blocks or links arrive: every remaining DAG node is missing one or the other.
    /// [`CatalogReader::lacking`](crate::CatalogReader::lacking) lists what is missing.
    PinStuck {
        /// The number of DAG nodes whose block or links are missing.
        lacking: u64,
    },
    /// The pin is being removed: further steps release its blocks.
    PinReleasing,
    /// All blocks of the pin were released, and the pin does not exist any more.
    PinReleased,
    /// No change: the command is a retry that its session has already executed.
    Repeated {
        /// The log entry in which the command was first executed.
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
    /// No change: the pin doesn't protect all its blocks yet, or is being released.
    PinIncomplete,
    /// The blocks that were eligible for garbage collection have been removed from the catalog.
    Collected {
        /// The number of removed blocks.
        blocks: u32,
        /// The total size of the removed blocks in bytes.
        bytes: u64,
    },
    /// No change: garbage collection removed nothing, because an import that began before the cluster's first
    /// `CollectOlder` command is still open. Such an import protects all blocks.
    CollectionHeld,
    /// The blocks that are in the catalog had their age reset, so they won't be garbage-collected until all currently
    /// open imports have ended.
    Renewed,
    /// The cluster version now allows all [request commands](crate::RequestCommand).
    Enabled,
    /// A new import was opened.
    ImportOpened {
        /// The id of the new import.
        import: ImportId,
    },
    /// No change: the maximum number of imports is open.
    ImportsFull,
    /// The root already had a complete pin with this mode and name. If that pin has another CID version, the returned
    /// `pin` is a different one and still has to be advanced.
    AlreadyPinned {
        /// The id of the pin whose root has the requested CID version.
        pin: PinId,
    },
    /// No change: the pin already exists with different metadata.
    OtherNotes,
    /// No change: a direct pin was to be added or removed, but the root is pinned recursively.
    PinnedRecursively,
    /// The selected pins are removed, or being released.
    PinsRemoved {
        /// `Recursive` if any removed pin was recursive, otherwise `Direct`; `None` if no pin matched.
        widest: Option<PinMode>,
    },
    /// A tiered storage command was executed.
    ColdDone {
        /// The position of the command in the log.
        stamp: CommandPosition,
    },
    /// No change: the tiered storage command isn't allowed in the current state of the cluster's bucket.
    ColdRefused,
    /// The command succeeded, and has no result to report.
    Done,
    /// No change: the owner does not exist.
    OwnerAbsent,
    /// The owner's quota has no free space for the upload, for another pin, or for the next block of a pin.
    OverQuota,
    /// No change: the owner lacks permission for the command, or the [owner change](crate::OwnerChange) is refused.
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
    /// Converts the outcome to the form that a session stores. The outcome of a [`DagCommand`](crate::DagCommand) is
    /// stored as [`Outcome::Nothing`] at `position`.
    #[must_use]
    pub const fn settled(self, position: Position) -> RecordedOutcome {
        match self {
            Self::Basic(settled) => settled,
            Self::Dag(_) => RecordedOutcome { outcome: Outcome::Nothing, position },
        }
    }
}
