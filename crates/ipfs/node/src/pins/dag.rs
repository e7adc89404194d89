//! The links of a DAG, and the errors of pinning it.

use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, LinkOutcome, MissingDagNode, MissingDagNodePart, PinId};
use blockraft_files::dag::links::ReadLinksError;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::Position;
use thiserror::Error;

use crate::charge_error::QUOTA_ADVICE;
use crate::gc::import::ImportError;
use crate::read::read_error::ReadError;
use crate::read_response::Written;

/// Why the links of a block were not recorded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RecordLinksError {
    /// The block is absent: put it first.
    #[error("the block isn't stored, so its links weren't recorded")]
    Absent,
    /// The block's links are already recorded for the [maximum number](blockraft_catalog::block_refs::CODECS_MAX) of
    /// other codecs.
    #[error("the block's links are already recorded for too many other codecs")]
    TooManyCodecs,
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Why a pin was not set or not removed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PinError {
    /// Part of the DAG is missing, so no block was pinned.
    #[error("{} of the blocks to be pinned, or their links, are missing at {position}", missing.len())]
    Incomplete {
        /// The missing blocks and links, nearest to the root first, 1,000 at most. Empty if they arrived in the
        /// meantime.
        missing: Vec<MissingDagNode>,
        /// The log position at which these blocks and links were missing.
        position: Position,
    },
    /// A block has more links than the catalog [can record](blockraft_catalog::DagLinks::wide). Pin parts of the DAG
    /// instead.
    #[error("the DAG is too large for one pin; pin its parts")]
    TooLarge,
    /// A block already has links or pins under the [maximum number](blockraft_catalog::block_refs::CODECS_MAX) of other
    /// codecs.
    #[error(
        "the block is known under too many other codecs: remove the pins that `blockraft pin ls CID` lists, delete the block, and put it again. For a block below the root, the node logs the CID as `codecs_full`"
    )]
    TooManyCodecs,
    /// The links of a block can't be read.
    #[error("reading the links of block {}", Cid::v1(dag_node.codec, dag_node.multihash))]
    Links {
        /// The block, and the codec with which it was to be decoded.
        dag_node: DagNodeId,
        /// Why the block's links can't be read.
        #[source]
        source: Box<ReadLinksError>,
    },
    /// A pin with the same root, mode and name exists with different metadata. It was left unchanged.
    #[error("the pin exists with other metadata: remove the pin first, or choose another name")]
    OtherNotes,
    /// The gradual pin doesn't exist, or is being released.
    #[error("pin {pin} doesn't exist any more")]
    Gone {
        /// The pin.
        pin: PinId,
    },
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The pins, or the missing parts of the DAG, couldn't be read.
    #[error("reading the pins or the DAG")]
    Read(#[from] ReadError),
    /// The request concerns a direct pin, and its options forbid that while the root is pinned recursively.
    #[error("the root is pinned recursively")]
    PinnedRecursively,
    /// No pin was removed, because the root that should replace it has no complete recursive pin.
    #[error("the new root would not be pinned, so no pin was removed")]
    NoSuccessor,
    /// The pin can't be removed, because it holds one of the versions that a reference retains.
    #[error(
        "a reference keeps this version until newer versions displace it; find the reference with `blockraft ref ls`, \
         and move it, or delete it with `blockraft ref rm`"
    )]
    Kept,
    /// The name or the metadata is too long, or uses a reserved key.
    #[error("{reason}")]
    Options {
        /// A description of the rule that the name or the metadata violates.
        reason: String,
    },
    /// The import that protects an upload's blocks couldn't be opened.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The pin's blocks, or one more pin, don't fit into the quota of the owner.
    #[error("the owner's quota is too small for the pin: {QUOTA_ADVICE}")]
    OverQuota,
    /// The owner doesn't exist.
    #[error("the owner doesn't exist: create it with `blockraft owner set`")]
    OwnerAbsent,
    /// The pin's name is reserved, or would make the pin public although its owner has no right to share.
    #[error(
        "the pin's name is reserved; an owner needs `blockraft owner set --share` for names that begin with public/"
    )]
    NotAllowed,
}

impl PinError {
    /// Whether the DAG can't be pinned, whatever is uploaded: a block is malformed, or exceeds a limit.
    #[must_use]
    pub const fn is_unfit(&self) -> bool {
        matches!(self, Self::Links { .. } | Self::TooLarge | Self::TooManyCodecs)
    }

    /// Converts a read or write error into an unknown outcome, for a pin request whose first command is already
    /// committed: the leader may still complete the pin.
    pub(crate) fn after_first_step(self) -> Self {
        const BUCKET: &str =
            "the pin request started, and resumes once the bucket works: run `blockraft bucket status`";
        match self {
            Self::Read(ReadError::Bucket { .. }) | Self::Write(WriteError::Unknown { reason: BUCKET }) => {
                WriteError::Unknown { reason: BUCKET }.into()
            }
            Self::Write(_) | Self::Read(_) => {
                WriteError::Unknown { reason: "the pin request started, but its next step failed" }.into()
            }
            other => other,
        }
    }
}

/// Converts the outcome of a [`Command::Link`](blockraft_catalog::Command::Link) into a `Result`.
pub(crate) fn linked(written: Written) -> Result<Written, RecordLinksError> {
    match LinkOutcome::try_from(written.outcome).map_err(WriteError::from)? {
        LinkOutcome::Linked | LinkOutcome::AlreadyLinked => Ok(written),
        LinkOutcome::Absent => Err(RecordLinksError::Absent),
        LinkOutcome::TooManyCodecs => Err(RecordLinksError::TooManyCodecs),
    }
}

/// Returns the entries of `missing` whose block is stored, but whose links aren't recorded yet.
pub(crate) fn unread(missing: &[MissingDagNode]) -> Vec<DagNodeId> {
    missing.iter().filter(|missing| missing.lack == MissingDagNodePart::Links).map(|missing| missing.dag_node).collect()
}

/// The maximum number of missing blocks and links that are listed.
pub(crate) const MISSING_MAX: usize = 1_000;

/// The maximum time that an unpin request spends releasing the blocks of a gradual pin. The leader releases the rest in
/// the background.
pub(crate) const RELEASE_TIME_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
pub(crate) mod tests;
