//! The operations that clients and tasks ask of a node.

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{Command, DagCommand, RequestCommand};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::RequestId;

/// An operation requested by a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientOperation {
    /// With a request id if the client writes in a session.
    Put(Block, Option<RequestId>),
    Delete(Multihash, Option<RequestId>),
    OpenSession,
    /// A command without session and payload.
    Command(Command),
    /// A command for gradual pins or references, without a session.
    Dag(DagCommand),
    /// A whole request, whose outcome a session records.
    Request(RequestCommand, Option<RequestId>),
    Read(Multihash, Consistency),
    /// Several blocks together.
    Batch(Vec<Multihash>, Consistency),
    /// A page of the listing.
    List {
        after: Option<Multihash>,
        limit: usize,
        consistency: Consistency,
    },
    /// The number of blocks.
    Count(Consistency),
}

impl ClientOperation {
    /// Whether the operation must happen at most once although no session ensures it.
    pub(crate) const fn is_once(&self) -> bool {
        match self {
            Self::Put(_, request_id) | Self::Delete(_, request_id) | Self::Request(_, request_id) => {
                request_id.is_none()
            }
            Self::Command(command) => matches!(
                command,
                Command::EndImport { .. } | Command::Pin { .. } | Command::Unpin { .. } | Command::Collect { .. }
            ),
            Self::Dag(command) => !command.is_idempotent(),
            Self::OpenSession | Self::Read(..) | Self::Batch(..) | Self::List { .. } | Self::Count(_) => false,
        }
    }

    /// The same write with a request id of a session.
    pub(crate) fn with_request_id(self, request_id: RequestId) -> Self {
        match self {
            Self::Put(block, _) => Self::Put(block, Some(request_id)),
            Self::Delete(name, _) => Self::Delete(name, Some(request_id)),
            Self::Request(command, _) => Self::Request(command, Some(request_id)),
            Self::OpenSession
            | Self::Command(_)
            | Self::Dag(_)
            | Self::Read(..)
            | Self::Batch(..)
            | Self::List { .. }
            | Self::Count(_) => self,
        }
    }
}
