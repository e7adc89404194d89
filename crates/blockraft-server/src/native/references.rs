//! Requests about named references.

use blockraft_catalog as catalog;
use blockraft_catalog::{Label, ReferenceTarget, ReservedReferenceKind};
use blockraft_node::{PublishError, ReferenceError};
use blockraft_protocol::client::reference::{
    ListedReference, REFERENCES_MAX, Reference, ReferenceChange, ReferenceVersion,
};
use blockraft_protocol::client::{Consistency, DagResult, GiveUpReason, Refusal};
use blockraft_types::{ImportId, Position, RequestId};

use crate::native::operations::{at, unread};
use crate::native::pinning::{DagOperationOutcome, write_failure_response};
use crate::native::served_node::ServedNode;

pub(crate) async fn read(
    served: &ServedNode,
    name: String,
    consistency: Consistency,
    seen: Position,
) -> DagOperationOutcome {
    let found = served.node.reference(label(name)?, at(consistency, seen)).await;
    let found = found.map_err(|error| unread(served, &error))?;
    let reference = found.value.map(|catalog::Reference { target, set, history, .. }| Reference {
        current: setting((target, set)),
        history: history.into_iter().map(setting).collect(),
    });
    Ok((found.position, DagResult::Reference { reference }))
}

pub(crate) async fn list(
    served: &ServedNode,
    prefix: String,
    after: Option<String>,
    limit: u32,
    consistency: Consistency,
    seen: Position,
) -> DagOperationOutcome {
    let after = after.map(label).transpose()?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX).min(REFERENCES_MAX);
    let page = served.node.references(prefix, after, limit, at(consistency, seen)).await;
    let page = page.map_err(|error| unread(served, &error))?;
    let listed = |(name, reference): (Label, catalog::Reference)| ListedReference {
        name: name.into(),
        current: setting((reference.target, reference.set)),
    };
    let references = page.value.references.into_iter().map(listed).collect();
    Ok((page.position, DagResult::References { references, next: page.value.next.map(String::from) }))
}

pub(crate) async fn change(served: &ServedNode, request_id: RequestId, change: ReferenceChange) -> DagOperationOutcome {
    match served.node.change_reference_in(request_id, change_of(change)?).await {
        Ok(position) => Ok((position, DagResult::ReferenceChanged)),
        Err(ReferenceError::Differs { position }) => Ok((position, DagResult::ReferenceDiffers)),
        Err(ReferenceError::NotPinned) => Ok((served.node.status().last_applied(), not_pinned())),
        Err(ReferenceError::Write(error)) => write_failure_response(served, &error),
        Err(_) => Err(Refusal::OutcomeUnknown),
    }
}

/// Checks that the cluster supports stored denylists. Clients of release 0.7.0 request this before they store one.
pub(crate) async fn require_denylists_version(served: &ServedNode) -> DagOperationOutcome {
    match Box::pin(served.node.require_version(catalog::ClusterVersion::Denylists)).await {
        Ok(()) => Ok((served.node.status().last_applied(), DagResult::ReferenceChanged)),
        Err(error) => write_failure_response(served, &error),
    }
}

pub(crate) async fn publish(
    served: &ServedNode,
    request_id: RequestId,
    import: ImportId,
    change: ReferenceChange,
) -> DagOperationOutcome {
    let at = || served.node.status().last_applied();
    match served.node.pin_set().publish_in(Some(request_id), import, change_of(change)?).await {
        Ok(position) => Ok((position, DagResult::ReferenceChanged)),
        Err(PublishError::ReferenceDiffers) => Ok((at(), DagResult::ReferenceDiffers)),
        Err(PublishError::ImportExpired) => Ok((at(), DagResult::ImportExpired)),
        Err(PublishError::PinAbsent | PublishError::PinIncomplete) => Ok((at(), not_pinned())),
        Err(PublishError::Write(error)) => write_failure_response(served, &error),
        Err(_) => Err(Refusal::OutcomeUnknown),
    }
}

fn not_pinned() -> DagResult {
    DagResult::PinRefused { reason: "the root isn't pinned any more, so the reference wasn't changed".to_owned() }
}

pub(crate) fn change_of(change: ReferenceChange) -> Result<catalog::ReferenceChange, Refusal> {
    let ReferenceChange { name, expected, target } = change;
    Ok(catalog::ReferenceChange {
        name: label(name)?,
        expected: expected.map(ReferenceTarget),
        target: target.map(ReferenceTarget),
    })
}

pub(crate) fn label(name: String) -> Result<Label, Refusal> {
    Label::new(name).map_err(|_| Refusal::GiveUp { reason: GiveUpReason::Malformed })
}

fn setting((ReferenceTarget(target), set): (ReferenceTarget, Position)) -> ReferenceVersion {
    ReferenceVersion { target, set }
}

/// The name prefix of the references that are reserved for blockraft itself, such as HTTP tokens.
pub(crate) const OWN_NAMES: &str = ReservedReferenceKind::NAMESPACE;
