//! Named references to CIDs.

use blockraft_protocol::client::reference::{ListedReference, NAME_BYTES_MAX, Reference, ReferenceChange};
use blockraft_protocol::client::{Consistency, GraphAnswer, GraphChange, GraphOperation};

use crate::client::Client;
use crate::pins::GraphError;
use crate::pool::Answered;

/// Part of a listing of references.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReferencePage {
    /// The references, in the order of the bytes of their names.
    pub references: Vec<ListedReference>,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<String>,
}

impl Client {
    /// The reference with this name, if any.
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn reference(&self, name: &str, consistency: Consistency) -> Result<Option<Reference>, GraphError> {
        check(name)?;
        match self.ask_graph(GraphOperation::Reference { name: name.to_owned(), consistency }).await? {
            Answered { answer: GraphAnswer::Reference { reference }, .. } => Ok(reference),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// Lists references whose names begin with `prefix`, from the first name behind `after`.
    ///
    /// A page has at most `limit` references, and at most
    /// [`REFERENCES_MAX`](blockraft_protocol::client::reference::REFERENCES_MAX).
    ///
    /// # Errors
    ///
    /// [`GraphError`].
    pub async fn references(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
        consistency: Consistency,
    ) -> Result<ReferencePage, GraphError> {
        check(prefix)?;
        check(after.unwrap_or_default())?;
        let (prefix, from) = (prefix.to_owned(), after.map(str::to_owned));
        match self.ask_graph(GraphOperation::References { prefix, after: from, limit, consistency }).await? {
            Answered { answer: GraphAnswer::References { references, next }, node } => {
                // A listing that doesn't advance would never end.
                let advances = next.as_deref().is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(ReferencePage { references, next }).ok_or(GraphError::Unexpected { node })
            }
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }

    /// Sets, moves or deletes a reference, provided that the reference is as expected.
    ///
    /// The reference keeps its current target pinned, as far as the blocks are present. It can also
    /// [keep earlier versions](Self::keep_versions).
    ///
    /// # Errors
    ///
    /// [`GraphError`]. After [`ReferenceDiffers`](GraphError::ReferenceDiffers) the reference is as before. After
    /// [`Unknown`](GraphError::Unknown) the change may have been made, or may be yet: read the reference before another
    /// attempt.
    pub async fn change_reference(&self, change: ReferenceChange) -> Result<(), GraphError> {
        check(&change.name)?;
        match self.change(GraphChange::ChangeReference(change)).await? {
            Answered { answer: GraphAnswer::ReferenceChanged, .. } => Ok(()),
            Answered { answer: GraphAnswer::ReferenceDiffers, .. } => Err(GraphError::ReferenceDiffers),
            Answered { answer: GraphAnswer::PinRefused { reason }, .. } => Err(GraphError::Impossible { reason }),
            Answered { node, .. } => Err(GraphError::Unexpected { node }),
        }
    }
}

/// Nodes refuse a longer name as they refuse a request of a later release.
pub(crate) const fn check(name: &str) -> Result<(), GraphError> {
    if NAME_BYTES_MAX < name.len() { Err(GraphError::NameTooLong { bytes: name.len() }) } else { Ok(()) }
}
