//! The commands for gradual pins, references and garbage collection, and the enum of all commands in a batch.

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
use crate::tiering::command::TieringCommand;

/// A command that changes gradual pins or references, or collects garbage.
///
/// Applying one of these commands has a bounded cost, whatever the size of the DAG. [`RequestCommand`] states its own
/// cost.
///
/// The order of the variants is part of the batch format: add new variants at the end.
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
        /// Whether the pin is direct or recursive.
        mode: PinMode,
        /// The name, chosen by the user.
        name: Label,
        /// Metadata, chosen by the user.
        notes: Notes,
    },
    /// Do the next step of a pin: hold further blocks, or release blocks if the pin is being released.
    AdvancePin {
        /// The pin.
        pin: PinId,
    },
    /// Begin to release all blocks of a pin. [`AdvancePin`](Self::AdvancePin) does the steps.
    ReleasePin {
        /// The pin.
        pin: PinId,
    },
    /// Set, move or delete a reference.
    MoveReference(ReferenceChange),
    /// Atomically end an import and move a reference, provided that a pin is complete.
    Publish {
        /// The import to end.
        import: Option<ImportId>,
        /// The pin that must be complete.
        pin: Option<PinId>,
        /// The change of a reference.
        reference: Option<ReferenceChange>,
    },
    /// Garbage-collect the blocks that no pin covers, except those that are too recent or that an open import needs.
    ///
    /// The first command of this kind changes how imports protect blocks: see [`imports`](crate::imports).
    CollectOlder {
        /// The blocks.
        names: Names,
        /// A block is removed only if it was last put or renewed by an entry before this one.
        before: LogIndex,
    },
    /// Reset the age of blocks, as if they were put now. A node does this before it reports them as present to a client
    /// that puts them, or that has an import open.
    Renew {
        /// The blocks.
        names: Names,
    },
    /// A command that carries a client's whole request.
    Request(RequestCommand),
    /// A command for tiered storage.
    Cold(TieringCommand),
}

/// Any command of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AnyCommand {
    /// A command for blocks, links, sessions, imports or immediate pins.
    Basic(Command),
    /// A command for gradual pins, references or garbage collection.
    Dag(DagCommand),
}

/// A command as recorded in the log.
///
/// The body of an entry is a [batch](crate::batch) of requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The request id of a command that belongs to a session: the command is carried out at most once, however often
    /// the log contains it. Without a request id, every occurrence is carried out.
    pub request_id: Option<RequestId>,
    /// The command.
    pub command: AnyCommand,
}

impl DagCommand {
    /// Whether a second execution does no harm, so that the command may be repeated while the first outcome is unknown.
    ///
    /// Moving a reference isn't idempotent: after the first execution the reference no longer has the expected value,
    /// so the second would report the wrong outcome.
    #[must_use]
    pub const fn is_idempotent(&self) -> bool {
        match self {
            Self::OpenPin { .. } | Self::AdvancePin { .. } | Self::ReleasePin { .. } => true,
            // A block that was put between the two executions is newer than the command's `before`.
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
