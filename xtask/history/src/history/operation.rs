//! The operations of a history: request, times and outcome.

use blockraft_types::Position;
use serde::{Deserialize, Serialize};

/// The name of a block: the bytes of its multihash in lower-case hex, so that keys sort in the order of the store's
/// listing.
pub type Key = String;

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The client's number.
    ///
    /// A client performs one operation at a time.
    pub client: u32,
    /// The node that responded, or the only node that the client could ask; `None` if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// The request.
    #[serde(flatten)]
    pub action: Action,
    /// The time of the request, in nanoseconds.
    pub invoked: u64,
    /// The time of the response, or when the client gave up, in nanoseconds.
    pub returned: u64,
    /// The outcome.
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// The request of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Action {
    /// Make a block visible.
    Put {
        /// The block's name.
        key: Key,
        /// The block's length.
        bytes: u64,
    },
    /// Make a block invisible.
    Delete {
        /// The block's name.
        key: Key,
    },
    /// Read a block's bytes.
    Get {
        /// The block's name.
        key: Key,
        /// The required certainty of the response.
        consistency: Consistency,
    },
    /// Ask whether a block is visible.
    Stat {
        /// The block's name.
        key: Key,
        /// The required certainty of the response.
        consistency: Consistency,
    },
    /// Read one page of the listing.
    List {
        /// The name before the first block of the page; `None` for the first page.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<Key>,
        /// The required certainty of the response.
        consistency: Consistency,
    },
}

/// The required certainty of a response about presence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Consistency {
    /// The responding node's own state, which may be out of date.
    Local,
    /// "Absent" is up to date; "present" may miss deletes that this client has not seen.
    Confirmed,
    /// Up to date.
    Linearizable,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum Outcome {
    /// The operation happened between its invocation and its return.
    Done {
        /// For a write, its position in the log; for a read, the position up to which the node had applied the log.
        position: Position,
        /// The effect or the result.
        #[serde(flatten)]
        effect: Observation,
    },
    /// The operation did not happen and never will.
    Refused {
        /// The error that the client received.
        why: String,
    },
    /// The operation may have happened at any time since its invocation, may still happen, or never. The outcome stays
    /// unknown for ever.
    Unknown {
        /// The error that the client received.
        why: String,
    },
}

/// The effect of a write, or the result of a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "effect", rename_all = "kebab-case")]
pub enum Observation {
    /// A put made the block visible.
    Created,
    /// A put found the block visible.
    AlreadyPresent,
    /// A delete made the block invisible.
    Deleted,
    /// The block was not visible to a delete or a read.
    Absent,
    /// A read found the block.
    Present,
    /// A read returned bytes that do not match the block's multihash, or a wrong length.
    Wrong,
    /// A page of a listing.
    Listed {
        /// The blocks on the page.
        keys: Vec<Key>,
        /// Whether the page reaches the end of the listing.
        last: bool,
    },
}

impl Action {
    /// The block of the operation; `None` for a listing.
    #[must_use]
    pub const fn key(&self) -> Option<&Key> {
        match self {
            Self::Put { key, .. } | Self::Delete { key } | Self::Get { key, .. } | Self::Stat { key, .. } => Some(key),
            Self::List { .. } => None,
        }
    }

    /// The required certainty of a read; `None` for writes.
    #[must_use]
    pub const fn consistency(&self) -> Option<Consistency> {
        match self {
            Self::Get { consistency, .. } | Self::Stat { consistency, .. } | Self::List { consistency, .. } => {
                Some(*consistency)
            }
            Self::Put { .. } | Self::Delete { .. } => None,
        }
    }
}

impl Operation {
    /// The position and the effect, if the operation is known to have happened.
    #[must_use]
    pub const fn done(&self) -> Option<(Position, &Observation)> {
        match &self.outcome {
            Outcome::Done { position, effect } => Some((*position, effect)),
            Outcome::Refused { .. } | Outcome::Unknown { .. } => None,
        }
    }

    /// Whether the outcome is unknown.
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Unknown { .. })
    }
}
