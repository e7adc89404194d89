//! The arguments and errors of changing a reference, and of publishing a finished import.

use blockraft_catalog::{DagOutcome, PinId, ReferenceChange};
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{ImportId, Position};
use thiserror::Error;

use crate::node::blocks::foreign_outcome;

/// Why a reference was not changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReferenceError {
    /// The reference doesn't have the expected target. Read it again before retrying.
    #[error("the reference was changed meanwhile, as of {position}")]
    Differs {
        /// The log position at which the change was refused.
        position: Position,
    },
    /// The MFS reference can only move to a root that has an MFS pin.
    #[error("the new MFS root has no MFS pin")]
    NotPinned,
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// A request to end an import, check a pin and change a reference. Every part is optional.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublishRequest {
    /// The import to end.
    pub import: Option<ImportId>,
    /// The gradual pin that must be complete.
    pub pin: Option<PinId>,
    /// The reference to change.
    pub reference: Option<ReferenceChange>,
}

/// Why nothing was published.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PublishError {
    /// The import has expired, or was ended before.
    #[error("the import isn't open any more")]
    ImportExpired,
    /// The pin doesn't exist.
    #[error("the pin doesn't exist")]
    PinAbsent,
    /// The pin doesn't hold all blocks of its DAG.
    #[error("the pin isn't complete")]
    PinIncomplete,
    /// The reference doesn't have the expected target.
    #[error("the reference was changed meanwhile")]
    ReferenceDiffers,
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The owner doesn't exist, or has no right to change this reference.
    #[error("the owner may not move the reference: grant it with `blockraft owner set --ref`")]
    NotAllowed,
}

pub(crate) fn published((outcome, position): (DagOutcome, Position)) -> Result<Position, PublishError> {
    match outcome {
        DagOutcome::NotAllowed | DagOutcome::OwnerAbsent => Err(PublishError::NotAllowed),
        DagOutcome::Published => Ok(position),
        DagOutcome::ImportExpired => Err(PublishError::ImportExpired),
        DagOutcome::PinAbsent => Err(PublishError::PinAbsent),
        DagOutcome::PinIncomplete => Err(PublishError::PinIncomplete),
        DagOutcome::ReferenceDiffers => Err(PublishError::ReferenceDiffers),
        _ => Err(foreign_outcome().into()),
    }
}
