//! The result of applying a log entry to the catalog, and the errors that can occur.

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
    /// The changes that the block store has to make, in order.
    pub effects: Vec<PayloadChange>,
}

/// A catalog change that affects whether a block's payload must be stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PayloadChange {
    /// The block was added to the catalog, so its payload must be kept.
    Live {
        /// The block's multihash.
        multihash: Multihash,
        /// The length of the block in bytes.
        length: u32,
        /// The block's bytes, if they were inlined in the log entry. They must be written to the block store before the
        /// log is compacted past this entry.
        inline: Option<Bytes>,
    },
    /// The block was removed from the catalog. Its payload may be reclaimed once the log is compacted past this entry,
    /// unless the block has been added again by then.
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
    /// The entry's chain digest doesn't follow from the entries applied so far, so it belongs to a different log.
    #[error("entry {position} belongs to a different log than the entries applied so far")]
    Chain {
        /// The position of the entry.
        position: Position,
    },
    /// The entry's body doesn't match the entry's header.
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
    /// A catalog record needed to apply the entry could not be read.
    #[error("reading the catalog to apply log entry {position}")]
    Row {
        /// The position of the entry.
        position: Position,
        /// The reason.
        #[source]
        source: ReadRowError,
    },
    /// The changes made by the entries could not be written to the table.
    #[error("writing the catalog changes of the log entries up to {position}")]
    Write {
        /// The position of the last entry that the failed call tried to apply.
        position: Position,
        /// The error of the table.
        #[source]
        source: WriteError,
    },
    /// A write or a flush failed before: no entry is applied until the catalog is reopened.
    #[error("the catalog stopped after a failed write or flush")]
    Stopped,
}
