//! Requests about named references.

use blockraft_catalog as catalog;
use blockraft_catalog::{Label, Reserved, Target};
use blockraft_node::{PublishError, ReferenceError};
use blockraft_protocol::client::reference::{ListedReference, REFERENCES_MAX, Reference, ReferenceChange, Setting};
use blockraft_protocol::client::{Consistency, GiveUpReason, GraphAnswer, Refusal};
use blockraft_types::{ImportId, Position, Turn};

use crate::native::operations::{at, unread};
use crate::native::pinning::{Done, undone};
use crate::native::served::Served;

pub(crate) async fn read(served: &Served, name: String, consistency: Consistency, seen: Position) -> Done {
    let found = served.node.reference(label(name)?, at(consistency, seen)).await;
    let found = found.map_err(|error| unread(served, &error))?;
    let reference = found.value.map(|catalog::Reference { target, set, history, .. }| Reference {
        current: setting((target, set)),
        history: history.into_iter().map(setting).collect(),
    });
    Ok((found.position, GraphAnswer::Reference { reference }))
}

pub(crate) async fn list(
    served: &Served,
    prefix: String,
    after: Option<String>,
    limit: u32,
    consistency: Consistency,
    seen: Position,
) -> Done {
    let after = after.map(label).transpose()?;
    let limit = usize::try_from(limit).unwrap_or(usize::MAX).min(REFERENCES_MAX);
    let page = served.node.references(prefix, after, limit, at(consistency, seen)).await;
    let page = page.map_err(|error| unread(served, &error))?;
    let listed = |(name, reference): (Label, catalog::Reference)| ListedReference {
        name: name.into(),
        current: setting((reference.target, reference.set)),
    };
    let references = page.value.references.into_iter().map(listed).collect();
    Ok((page.position, GraphAnswer::References { references, next: page.value.next.map(String::from) }))
}

pub(crate) async fn change(served: &Served, turn: Turn, change: ReferenceChange) -> Done {
    match served.node.change_reference_in(turn, change_of(change)?).await {
        Ok(position) => Ok((position, GraphAnswer::ReferenceChanged)),
        Err(ReferenceError::Differs { position }) => Ok((position, GraphAnswer::ReferenceDiffers)),
        Err(ReferenceError::NotPinned) => Ok((served.node.status().last_applied(), not_pinned())),
        Err(ReferenceError::Write(error)) => undone(served, &error),
        Err(_) => Err(Refusal::OutcomeUnknown),
    }
}

/// Clients of release 0.7.0 ask this before they store a denylist.
pub(crate) async fn require_denylists_version(served: &Served) -> Done {
    match Box::pin(served.node.require_version(catalog::ClusterVersion::Denylists)).await {
        Ok(()) => Ok((served.node.status().last_applied(), GraphAnswer::ReferenceChanged)),
        Err(error) => undone(served, &error),
    }
}

pub(crate) async fn publish(served: &Served, turn: Turn, import: ImportId, change: ReferenceChange) -> Done {
    let at = || served.node.status().last_applied();
    match served.node.pin_set().publish_in(Some(turn), import, change_of(change)?).await {
        Ok(position) => Ok((position, GraphAnswer::ReferenceChanged)),
        Err(PublishError::ReferenceDiffers) => Ok((at(), GraphAnswer::ReferenceDiffers)),
        Err(PublishError::ImportExpired) => Ok((at(), GraphAnswer::ImportExpired)),
        Err(PublishError::PinAbsent | PublishError::PinIncomplete) => Ok((at(), not_pinned())),
        Err(PublishError::Write(error)) => undone(served, &error),
        Err(_) => Err(Refusal::OutcomeUnknown),
    }
}

fn not_pinned() -> GraphAnswer {
    GraphAnswer::PinRefused { reason: "the root isn't pinned any more, so the reference wasn't changed".to_owned() }
}

pub(crate) fn change_of(change: ReferenceChange) -> Result<catalog::ReferenceChange, Refusal> {
    let ReferenceChange { name, expected, target } = change;
    Ok(catalog::ReferenceChange { name: label(name)?, expected: expected.map(Target), target: target.map(Target) })
}

pub(crate) fn label(name: String) -> Result<Label, Refusal> {
    Label::new(name).map_err(|_| Refusal::GiveUp { reason: GiveUpReason::Malformed })
}

fn setting((Target(target), set): (Target, Position)) -> Setting {
    Setting { target, set }
}

/// References under these names belong to blockraft itself, such as the tokens of HTTP clients.
pub(crate) const OWN_NAMES: &str = Reserved::NAMESPACE;
