//! The commands for gradual pins, references and collections, and the type for all commands of a batch.

use blockraft_types::{ImportId, LogIndex, RequestId};
use serde::{Deserialize, Serialize};

use crate::commands::command::Command;
use crate::commands::names::Names;
use crate::commands::request_command::RequestCommand;
use crate::dag::node_id::DagNodeId;
use crate::lifetimes::command::LifetimeCommand;
use crate::owners::change::OwnerChange;
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::references::reference::ReferenceChange;
use crate::tiering::command::ColdCommand;

/// A change of gradual pins or references, or a collection.
///
/// Applying one of these commands costs a bounded amount, whatever the size of the graph. [`RequestCommand`] states its
/// own cost.
///
/// The order of the variants belongs to the format of a batch: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagCommand {
    /// Open a gradual pin, which holds no block yet. The id of the pin follows from the position of this command: see
    /// [`PinId`].
    ///
    /// If a pin with the same root, mode and name exists, the command changes no state and returns the existing pin. A
    /// repetition therefore does no harm until the pin is released.
    OpenPin {
        /// The root of the pin.
        root: DagNodeId,
        /// The extent of the pin.
        mode: PinMode,
        /// The name, chosen by the user.
        name: Label,
        /// Metadata, chosen by the user.
        notes: Notes,
    },
    /// Do the next step of a pin: hold further blocks, or give blocks back when the pin is being released.
    AdvancePin {
        /// The pin.
        pin: PinId,
    },
    /// Begin to give back all blocks of a pin. [`AdvancePin`](Self::AdvancePin) does the steps.
    ReleasePin {
        /// The pin.
        pin: PinId,
    },
    /// Set, move or delete a reference.
    MoveReference(ReferenceChange),
    /// End an import and move a reference, if a pin is complete: either all of it or nothing.
    Publish {
        /// The import to end.
        import: Option<ImportId>,
        /// The pin that must be complete.
        pin: Option<PinId>,
        /// The change of a reference.
        reference: Option<ReferenceChange>,
    },
    /// Make blocks invisible that no pin covers, unless a block is young or an open import needs the block.
    ///
    /// The first command of this kind changes how imports protect blocks: see [`imports`](crate::imports).
    CollectOlder {
        /// The blocks.
        names: Names,
        /// Only blocks go that were put, or renewed, by an entry before this one.
        before: LogIndex,
    },
    /// Give blocks the age of new ones, as if the blocks were put now: a node is about to report their presence to a
    /// client that puts them, or that has an import open.
    Renew {
        /// The blocks.
        names: Names,
    },
    /// A command that carries a client's whole request.
    Request(RequestCommand),
    /// A command for a bucket.
    Cold(ColdCommand),
}

/// Any command of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AnyCommand {
    /// A command for blocks, links, sessions, imports or immediate pins.
    Basic(Command),
    /// A command for gradual pins, references or collections.
    Dag(DagCommand),
}

/// A command as recorded in the log.
///
/// The body of an entry is a [batch](crate::batch) of requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The turn of a command that belongs to a session: the command is carried out at most once, however often the log
    /// contains it. Without a turn, every occurrence is carried out.
    pub request_id: Option<RequestId>,
    /// The command.
    pub command: AnyCommand,
}

impl DagCommand {
    /// Whether a second execution does no harm, so that the command may be repeated while the first outcome is unknown.
    ///
    /// A reference that the first execution moved differs from the expectation of the second, so the second outcome
    /// would be wrong.
    #[must_use]
    pub const fn is_idempotent(&self) -> bool {
        match self {
            Self::OpenPin { .. } | Self::AdvancePin { .. } | Self::ReleasePin { .. } => true,
            // A block that was put in between is younger than the command's limit.
            Self::CollectOlder { .. } | Self::Renew { .. } => true,
            Self::Request(RequestCommand::Enable | RequestCommand::AbandonPin { .. }) => true,
            Self::Request(RequestCommand::ConvertPin(_) | RequestCommand::SetPinSize { .. }) => true,
            Self::Request(RequestCommand::FinishReplacement { .. }) => true,
            Self::Request(RequestCommand::IndexPins { .. }) => true,
            Self::Request(RequestCommand::RaiseVersion(_)) | Self::Cold(_) => true,
            Self::Request(RequestCommand::Owner(_, OwnerChange::Charge(_)) | RequestCommand::Refund { .. }) => true,
            Self::Request(RequestCommand::ReleasePin(_)) => true,
            Self::Request(RequestCommand::Authored(command)) => command.is_idempotent(),
            Self::MoveReference(_) | Self::Publish { .. } | Self::Request(_) => false,
        }
    }
}

impl AnyCommand {
    /// As [`Command::is_idempotent`] and [`DagCommand::is_idempotent`].
    #[must_use]
    pub const fn is_idempotent(&self) -> bool {
        match self {
            Self::Basic(command) => command.is_idempotent(),
            Self::Dag(command) => command.is_idempotent(),
        }
    }
}

impl From<Command> for AnyCommand {
    fn from(command: Command) -> Self {
        Self::Basic(command)
    }
}

impl From<LifetimeCommand> for DagCommand {
    fn from(command: LifetimeCommand) -> Self {
        Self::Request(RequestCommand::Lifetime(command))
    }
}

impl From<DagCommand> for AnyCommand {
    fn from(command: DagCommand) -> Self {
        Self::Dag(command)
    }
}

impl From<RequestCommand> for AnyCommand {
    fn from(command: RequestCommand) -> Self {
        Self::Dag(DagCommand::Request(command))
    }
}

impl From<Command> for Request {
    /// A command without a session.
    fn from(command: Command) -> Self {
        Self { request_id: None, command: AnyCommand::Basic(command) }
    }
}

impl From<DagCommand> for Request {
    /// A command without a session.
    fn from(command: DagCommand) -> Self {
        Self { request_id: None, command: AnyCommand::Dag(command) }
    }
}
