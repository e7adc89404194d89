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
/// Applying one of these commands has a bounded cost, whatever the size of the DAG. The exception is
/// [`RequestCommand`], whose cost is documented there.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagCommand {
    /// Create a gradual pin, which protects no blocks until it is advanced. The pin's id is derived from the log
    /// position of this command: see [`PinId`].
    ///
    /// If a pin with the same root, mode and name exists, the command changes no state and returns the existing pin.
    /// Repeating the command is therefore harmless until the pin is released.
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
    /// Run the next step of a gradual pin: protect more of its blocks, or release more of them if the pin is being
    /// removed.
    AdvancePin {
        /// The pin.
        pin: PinId,
    },
    /// Start removing a gradual pin. Its blocks are released by subsequent [`AdvancePin`](Self::AdvancePin) commands.
    ReleasePin {
        /// The pin.
        pin: PinId,
    },
    /// Set, move or delete a reference.
    MoveReference(ReferenceChange),
    /// Atomically end an import and move a reference, provided that a pin is complete.
    Publish {
        /// The import to end, if any.
        import: Option<ImportId>,
        /// The pin that must be complete for the command to take effect, if any.
        pin: Option<PinId>,
        /// The reference change to apply.
        reference: Option<ReferenceChange>,
    },
    /// Garbage-collect the blocks that no pin covers, except those that are too recent or that an open import needs.
    ///
    /// The first command of this kind changes how imports protect blocks: see [`imports`](crate::imports).
    CollectOlder {
        /// The multihashes of the blocks to collect.
        names: Names,
        /// A block is removed only if it was last put or renewed by a log entry with an index below this one.
        before: LogIndex,
    },
    /// Reset the age of blocks, as if they were put now, to protect them from garbage collection. A node proposes this
    /// before it reports the blocks as already present to a client that is putting them or has an import open.
    Renew {
        /// The multihashes of the blocks to renew.
        names: Names,
    },
    /// A command that represents an entire client request, such as adding or removing a pin.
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
    /// Whether executing the command twice is harmless, so that it may be retried while the first outcome is unknown.
    ///
    /// Moving a reference isn't idempotent: after the first execution the reference no longer has the expected value,
    /// so the second would report the wrong outcome.
    #[must_use]
    pub const fn is_idempotent(&self) -> bool {
        match self {
            Self::OpenPin { .. } | Self::AdvancePin { .. } | Self::ReleasePin { .. } => true,
            // Repeating a collection is safe: a block that was put between the two executions is newer than the
            // command's `before`, so it isn't removed.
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
    /// Whether executing the command twice is harmless: see [`Command::is_idempotent`] and
    /// [`DagCommand::is_idempotent`].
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
    /// Wraps a command in a request that belongs to no session.
    fn from(command: Command) -> Self {
        Self { request_id: None, command: AnyCommand::Basic(command) }
    }
}

impl From<DagCommand> for Request {
    /// Wraps a command in a request that belongs to no session.
    fn from(command: DagCommand) -> Self {
        Self { request_id: None, command: AnyCommand::Dag(command) }
    }
}
