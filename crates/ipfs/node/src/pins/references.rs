//! Named references to CIDs, and publishing a finished import.

use blockraft_catalog::{
    Author, GraphCommand, GraphOutcome, Label, PinId, Reference, ReferenceChange, ReferencePage, RequestCommand,
};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{ImportId, Position, Turn};
use thiserror::Error;

use crate::answer::Answer;
use crate::node::Node;
use crate::pins::reference_times::list_without_times;
use crate::read::read_error::ReadError;
use crate::write::once::foreign_outcome;

/// Why a reference was not changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReferenceError {
    /// The reference is not as expected: read it again.
    #[error("the reference was changed meanwhile, as of {position}")]
    Differs {
        /// The position of the refused change.
        position: Position,
    },
    /// The reference of the mutable folders moves only to a root with their pin.
    #[error("the new MFS root has no MFS pin")]
    NotPinned,
    /// The write isn't known to have happened.
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// What to publish: every part is optional.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Publication {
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
    /// The pin doesn't hold all blocks of its graph.
    #[error("the pin isn't complete")]
    PinIncomplete,
    /// The reference is not as expected.
    #[error("the reference was changed meanwhile")]
    ReferenceDiffers,
    /// The write isn't known to have happened.
    #[error(transparent)]
    Write(#[from] WriteError),
    /// The owner doesn't exist, or wasn't given the reference.
    #[error("the owner may not move the reference: grant it with `blockraft owner set --ref`")]
    NotAllowed,
}

impl Node {
    /// The reference with this name, if any.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn reference(
        &self,
        name: Label,
        consistency: Consistency,
    ) -> Result<Answer<Option<Reference>>, ReadError> {
        self.shared.reader.look_up(consistency, move |rows| rows.reference(&name)).await
    }

    /// Lists the references whose names begin with `prefix`, from the first name behind `after`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn references(
        &self,
        prefix: String,
        after: Option<Label>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<Answer<ReferencePage>, ReadError> {
        self.shared
            .reader
            .look_up(consistency, move |rows| list_without_times(rows, &prefix, after.as_ref(), limit))
            .await
    }

    /// Sets, moves or deletes a reference, provided that it is as expected. Returns the position of the change.
    ///
    /// The reference keeps its current target pinned, as far as the blocks are present. It can also
    /// [keep earlier versions](Self::keep_versions_in).
    ///
    /// # Errors
    /// See [`ReferenceError`]. After [`Unknown`](WriteError::Unknown), read the reference before you repeat the call.
    pub async fn change_reference(&self, change: ReferenceChange) -> Result<Position, ReferenceError> {
        self.change_reference_once(None, change).await
    }

    /// Changes a reference as the command `turn` of a session.
    ///
    /// # Errors
    /// See [`ReferenceError`].
    pub async fn change_reference_in(&self, turn: Turn, change: ReferenceChange) -> Result<Position, ReferenceError> {
        self.change_reference_once(Some(turn), change).await
    }

    async fn change_reference_once(
        &self,
        turn: Option<Turn>,
        change: ReferenceChange,
    ) -> Result<Position, ReferenceError> {
        let may_keep_versions = change.name.version_pin().is_some();
        let command = RequestCommand::ChangeReference(change);
        let (outcome, position) = if may_keep_versions {
            // A version takes its time from the author.
            Box::pin(self.request_by(Author::new(None, self.cluster_time().now()), turn, command)).await?
        } else {
            self.request(turn, command).await?
        };
        match outcome {
            GraphOutcome::ReferenceMoved => Ok(position),
            GraphOutcome::ReferenceDiffers => Err(ReferenceError::Differs { position }),
            GraphOutcome::PinIncomplete => Err(ReferenceError::NotPinned),
            _ => Err(foreign_outcome().into()),
        }
    }

    /// Ends an import and changes a reference if a pin is complete: all of it or nothing. Returns the position.
    ///
    /// # Errors
    /// See [`PublishError`].
    pub async fn publish(&self, publication: Publication) -> Result<Position, PublishError> {
        let Publication { import, pin, reference } = publication;
        let command = GraphCommand::Publish { import, pin, reference: reference.clone() };
        let position = published(self.graph_command(command).await?)?;
        if let Some(change) = reference {
            let command = RequestCommand::ChangeReference(change);
            self.record_reference_time(command.clone(), position).await;
            self.hold_changed_reference(command).await;
        }
        Ok(position)
    }
}

pub(crate) fn published((outcome, position): (GraphOutcome, Position)) -> Result<Position, PublishError> {
    match outcome {
        GraphOutcome::NotAllowed | GraphOutcome::OwnerAbsent => Err(PublishError::NotAllowed),
        GraphOutcome::Published => Ok(position),
        GraphOutcome::ImportExpired => Err(PublishError::ImportExpired),
        GraphOutcome::PinAbsent => Err(PublishError::PinAbsent),
        GraphOutcome::PinIncomplete => Err(PublishError::PinIncomplete),
        GraphOutcome::ReferenceDiffers => Err(PublishError::ReferenceDiffers),
        _ => Err(foreign_outcome().into()),
    }
}
