//! Named references to CIDs.

use blockraft_protocol::client::reference::{ListedReference, NAME_BYTES_MAX, Reference, ReferenceChange};
use blockraft_protocol::client::{Consistency, DagChange, DagOperation, DagResult};

use crate::client::Client;
use crate::pins::DagError;
use crate::pool::MemberResponse;

/// Part of a listing of references.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReferencePage {
    /// The references, in the order of the bytes of their names.
    pub references: Vec<ListedReference>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<String>,
}

impl Client {
    /// The reference with this name, if any.
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn reference(&self, name: &str, consistency: Consistency) -> Result<Option<Reference>, DagError> {
        check(name)?;
        match self.ask_dag(DagOperation::Reference { name: name.to_owned(), consistency }).await? {
            MemberResponse { result: DagResult::Reference { reference }, .. } => Ok(reference),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Lists references whose names begin with `prefix`, from the first name after `after`.
    ///
    /// A page has at most `limit` references, and at most
    /// [`REFERENCES_MAX`](blockraft_protocol::client::reference::REFERENCES_MAX).
    ///
    /// # Errors
    ///
    /// [`DagError`].
    pub async fn references(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
        consistency: Consistency,
    ) -> Result<ReferencePage, DagError> {
        check(prefix)?;
        check(after.unwrap_or_default())?;
        let prefix = prefix.to_owned();
        let from = after.map(str::to_owned);
        match self.ask_dag(DagOperation::References { prefix, after: from, limit, consistency }).await? {
            MemberResponse { result: DagResult::References { references, next }, node } => {
                // Reject a cursor that doesn't advance, or the listing would never end.
                let advances = next.as_deref().is_none_or(|next| after.is_none_or(|after| after < next));
                advances.then_some(ReferencePage { references, next }).ok_or(DagError::Unexpected { node })
            }
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }

    /// Sets, moves or deletes a reference, provided that its current target is the expected one (compare-and-swap).
    ///
    /// The reference keeps its current target pinned, as far as the blocks are present. It can also
    /// [keep earlier versions](Self::keep_versions).
    ///
    /// # Errors
    ///
    /// [`DagError`]. After [`ReferenceDiffers`](DagError::ReferenceDiffers) the reference is as before. After
    /// [`Unknown`](DagError::Unknown) the change may have been made, or may still be made: read the reference before
    /// another attempt.
    pub async fn change_reference(&self, change: ReferenceChange) -> Result<(), DagError> {
        check(&change.name)?;
        match self.change(DagChange::ChangeReference(change)).await? {
            MemberResponse { result: DagResult::ReferenceChanged, .. } => Ok(()),
            MemberResponse { result: DagResult::ReferenceDiffers, .. } => Err(DagError::ReferenceDiffers),
            MemberResponse { result: DagResult::PinRefused { reason }, .. } => Err(DagError::Impossible { reason }),
            MemberResponse { node, .. } => Err(DagError::Unexpected { node }),
        }
    }
}

/// Rejects a name that is too long. This is checked on the client because the node's refusal would look like that of a
/// request that its release doesn't support.
pub(crate) const fn check(name: &str) -> Result<(), DagError> {
    if name.len() > NAME_BYTES_MAX { Err(DagError::NameTooLong { bytes: name.len() }) } else { Ok(()) }
}
