//! Requests about graphs: imports, pins, collection and references.

use blockraft_blocks::Multihash;
use blockraft_catalog::PinRoot;
use blockraft_node::{CollectError, Consistency as NodeConsistency, ImportError};
use blockraft_protocol::client::graph::{CollectPurpose, CollectionMode, GraphAnswer, GraphOperation, Survey};
use blockraft_protocol::client::{GiveUpReason, GraphChange, GraphRequest, GraphResponse, Refusal};
use blockraft_transport_quic::ClientName;
use blockraft_types::{ImportId, Position, Turn};

use crate::native::actions;
use crate::native::lifetimes;
use crate::native::operations::{ADMINISTRATOR, unread, unwritten};
use crate::native::owners;
use crate::native::pin_lists;
use crate::native::pinning::{self, Done, undone};
use crate::native::references;
use crate::native::served::Served;

/// Performs a request.
pub(crate) async fn perform(served: &Served, client: &ClientName, request: GraphRequest) -> GraphResponse {
    let GraphRequest { position, operation } = request;
    let done = match operation {
        // Only this response has a text that old clients print. After `Malformed`, `add` of release 0.1.0 would
        // continue without a pin.
        _ if operation.is_retired() => Ok((position, GraphAnswer::PinRefused { reason: UPGRADE_CLIENT.to_owned() })),
        _ if needs_administrator(&operation) && client.as_str() != ADMINISTRATOR => {
            Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden })
        }
        GraphOperation::InSession { turn, change } => in_session(served, turn, *change).await,
        GraphOperation::KeptVersions(name) => lifetimes::kept(served, name).await,
        GraphOperation::Imports => imports(served).await,
        GraphOperation::Sweep { after } => match served.node.sweep(after, SWEEP_PAGE).await {
            Ok(swept) => Ok((swept.position, GraphAnswer::Swept(swept.value.0))),
            Err(error) => uncollected(served, &error),
        },
        GraphOperation::KeepImport { import } => import_found(served, served.node.keep_import(import).await),
        GraphOperation::Pins { after, .. } => pin_lists::plain(served, after, position).await,
        GraphOperation::Collect { after, limit, purpose } => collect(served, after, limit, purpose).await,
        GraphOperation::Reference { name, consistency } => references::read(served, name, consistency, position).await,
        GraphOperation::References { prefix, after, limit, consistency } => {
            references::list(served, prefix, after, limit, consistency, position).await
        }
        GraphOperation::SearchPins(search, owner) => pin_lists::search(served, &search, owner.as_deref()).await,
        GraphOperation::NamedPins { after } => pin_lists::named(served, after, position).await,
        GraphOperation::Survey { after, limit } => survey(served, after, limit).await,
        GraphOperation::Cover { multihash, after } => pin_lists::cover(served, multihash, after).await,
        GraphOperation::OwnerGarbage(names) => owners::garbage(served, &names).await,
        GraphOperation::Owners { after } => owners::list(served, after.as_deref()).await,
        GraphOperation::RequireDenylistsVersion => references::require_denylists_version(served).await,
        // Operations of later releases.
        _ => Err(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
    };
    match done {
        Ok((position, answer)) => GraphResponse::Answered { position, answer },
        Err(refusal) => GraphResponse::Refused(refusal),
    }
}

fn needs_administrator(operation: &GraphOperation) -> bool {
    if actions::graph(operation).names_denylist_pin() {
        return true;
    }
    let reference = match operation {
        GraphOperation::Collect { purpose: CollectPurpose::Remove, .. } | GraphOperation::Sweep { .. } => return true,
        GraphOperation::InSession { change, .. } => match &**change {
            GraphChange::ChangeReference(change) | GraphChange::Publish(_, change) => change,
            GraphChange::SetOwner(..) | GraphChange::RemoveOwner(_) => return true,
            _ => return false,
        },
        // Whoever knows the id of an import can end the import.
        other => return *other == GraphOperation::Imports,
    };
    reference.name.starts_with(references::OWN_NAMES)
}

async fn in_session(served: &Served, turn: Turn, change: GraphChange) -> Done {
    match change {
        GraphChange::SetExpiry(cid, pin, terms) => lifetimes::set_expiry(served, turn, &cid, &pin, &terms).await,
        GraphChange::EditPin(cid, pin, owner, edit) => {
            lifetimes::edit(served, turn, &cid, &pin, owner.as_deref(), &edit).await
        }
        GraphChange::KeepVersions(name, versions) => lifetimes::keep(served, turn, name, versions).await,
        GraphChange::OpenImport => import_opened(served, served.node.open_import_in(turn).await),
        GraphChange::EndImport(import) => import_found(served, served.node.end_import_in(turn, import).await),
        GraphChange::AddPin(cid, options) => match served.node.pin_set().prepare_root(&cid).await {
            Ok(root) => pinning::add(served, turn, root, &options).await,
            Err(error) => undone(served, &error),
        },
        GraphChange::RemovePins(cid, options) => pinning::remove(served, turn, PinRoot::for_cid(&cid), &options).await,
        GraphChange::AddPinWith(cid, options, terms) => owners::add_pin(served, turn, &cid, &options, &terms).await,
        GraphChange::RemovePinsOf(cid, options, owner) => {
            owners::remove_pins(served, turn, &cid, &options, owner.as_deref()).await
        }
        GraphChange::SetOwner(owner, update) => owners::set(served, turn, &owner, update).await,
        GraphChange::RemoveOwner(owner) => owners::remove(served, turn, &owner).await,
        GraphChange::ChangeReference(change) => references::change(served, turn, change).await,
        GraphChange::Publish(import, change) => references::publish(served, turn, import, change).await,
        _ => Err(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
    }
}

async fn imports(served: &Served) -> Done {
    let imports = served.node.imports().await.map_err(|error| unread(served, &error))?;
    Ok((imports.position, GraphAnswer::Imports(imports.value)))
}

async fn collect(served: &Served, after: Option<Multihash>, limit: u32, purpose: CollectPurpose) -> Done {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let collected = match purpose {
        CollectPurpose::Preview => served.node.collectable(after, limit).await.map_err(CollectError::Read),
        CollectPurpose::Remove => served.node.collect(after, limit).await,
    };
    // The client mustn't see the blocks again at another node.
    let now = served.node.count(NodeConsistency::Linearizable).await;
    let at = now.map_err(|error| unread(served, &error))?.position;
    match collected {
        Ok(page) => Ok((at, GraphAnswer::Collected { blocks: page.blocks, bytes: page.bytes, next: page.next })),
        Err(error) => uncollected(served, &error),
    }
}

fn uncollected(served: &Served, error: &CollectError) -> Done {
    match error {
        // The protocol has one response for all three.
        CollectError::Held | CollectError::Pinning | CollectError::Suspect => {
            Ok((served.node.status().last_applied(), GraphAnswer::HeldByImport))
        }
        CollectError::Write(error) => Err(unwritten(served, error)),
        CollectError::Read(error) => Err(unread(served, error)),
        _ => Err(Refusal::OutcomeUnknown),
    }
}

async fn survey(served: &Served, after: Option<Multihash>, limit: u32) -> Done {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let node = &served.node;
    let found = node.survey(after, limit).await.map_err(|error| unread(served, &error))?;
    let policy = node.collection_policy();
    let survey = Survey {
        blocks: found.unpinned.blocks,
        bytes: found.unpinned.bytes,
        old_blocks: found.old_blocks,
        old_bytes: found.old_bytes,
        next: found.unpinned.next,
        mode: match policy.mode {
            blockraft_node::CollectionMode::Off => CollectionMode::Off,
            blockraft_node::CollectionMode::Continuous => CollectionMode::Continuous,
        },
        grace_seconds: policy.grace.as_secs(),
        known_seconds: node.ages_known_for().as_secs(),
    };
    Ok((node.status().last_applied(), GraphAnswer::Surveyed(survey)))
}

fn import_opened(served: &Served, opened: Result<ImportId, ImportError>) -> Done {
    match opened {
        Ok(import) => {
            let at = served.node.status().last_applied();
            // The replica here may not have applied the command yet.
            let at = Position { index: at.index.max(import.opened), ..at };
            Ok((at, GraphAnswer::ImportOpened { import }))
        }
        Err(error) => import_refused(served, &error),
    }
}

fn import_found(served: &Served, done: Result<blockraft_node::Written, ImportError>) -> Done {
    match done {
        Ok(written) => Ok((written.position, GraphAnswer::ImportFound)),
        Err(error) => import_refused(served, &error),
    }
}

fn import_refused(served: &Served, error: &ImportError) -> Done {
    let at = served.node.status().last_applied();
    match error {
        ImportError::TooMany => Ok((at, GraphAnswer::ImportsFull)),
        ImportError::Expired => Ok((at, GraphAnswer::ImportExpired)),
        ImportError::Write(error) => undone(served, error),
        _ => Err(Refusal::OutcomeUnknown),
    }
}

/// The reason for refusing a retired request.
const UPGRADE_CLIENT: &str =
    "the node no longer supports this request: upgrade this client and all members, and try again";

/// Rows that one request of a collection looks at.
const SWEEP_PAGE: usize = 1_000;
