//! The result of applying an entry, and the errors.

use blockraft_blocks::Multihash;
use blockraft_types::Position;
use bytes::Bytes;
use thiserror::Error;

use crate::commands::batch::DecodeBatchError;
use crate::outcomes::dag_outcome::AnyOutcome;
use crate::storage::consistent_view::ReadRowError;
use blockraft_table::table::WriteError;

/// The result of applying one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// The position of the entry.
    pub position: Position,
    /// The outcome of each command in the body, in order; empty for one of Raft's own entries.
    pub outcomes: Vec<AnyOutcome>,
    /// The changes for the data plane, in order.
    pub effects: Vec<PayloadChange>,
}

/// A change that concerns the bytes of a block.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PayloadChange {
    /// The block became visible: the payload must stay.
    Live {
        /// The block's multihash.
        multihash: Multihash,
        /// The length of the block in bytes.
        length: u32,
        /// The bytes of the block, when they came in the log: they have to reach the block store before the log may be
        /// compacted past this entry.
        inline: Option<Bytes>,
    },
    /// The block became invisible: the payload may be reclaimed once the log is compacted past this entry, unless the
    /// block is visible again by then.
    Dead {
        /// The block's multihash.
        multihash: Multihash,
        /// The length of the block in bytes.
        length: u32,
    },
}

/// Why an entry was not applied.
///
/// Every error stops the member: skipping the entry would let replicas diverge silently. None of the call's entries was
/// applied, except after [`Write`](Self::Write), where the state of the table is unknown.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ApplyError {
    /// The entry does not directly follow the last applied entry.
    #[error("log entry {found} does not come after the last applied entry, {applied}")]
    OutOfOrder {
        /// The position of the entry.
        found: Position,
        /// The position of the last applied entry.
        applied: Position,
    },
    /// The entry continues another log than the log applied so far.
    #[error("entry {position} belongs to a different log than the entries applied so far")]
    Chain {
        /// The position of the entry.
        position: Position,
    },
    /// The body does not match the head.
    #[error("the body of entry {position} is damaged")]
    Body {
        /// The position of the entry.
        position: Position,
    },
    /// The body is not a batch of commands that this release can read.
    #[error("the body of committed entry {position} is not a valid command batch")]
    Undecodable {
        /// The position of the entry.
        position: Position,
        /// The reason.
        #[source]
        source: DecodeBatchError,
    },
    /// A row needed by the entry could not be read.
    #[error("reading the catalog to apply log entry {position}")]
    Row {
        /// The position of the entry.
        position: Position,
        /// The reason.
        #[source]
        source: ReadRowError,
    },
    /// The entries could not be written.
    #[error("writing the catalog changes of the log entries up to {position}")]
    Write {
        /// The last entry of the call.
        position: Position,
        /// The error of the table.
        #[source]
        source: WriteError,
    },
    /// A write or a flush failed before: no entry is applied until the catalog is reopened.
    #[error("the catalog stopped after a failed write or flush")]
    Stopped,
}
