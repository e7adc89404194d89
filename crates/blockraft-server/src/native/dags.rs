//! Requests about DAGs: imports, pins, garbage collection and references.

use blockraft_blocks::Multihash;
use blockraft_catalog::PinRoot;
use blockraft_node::{Consistency as NodeConsistency, GcPageError, ImportError};
use blockraft_protocol::client::dag::{DagOperation, DagResult, GcMode, GcRunMode, UnpinnedBlockSummary};
use blockraft_protocol::client::{DagChange, DagRequest, DagResponse, GiveUpReason, Refusal};
use blockraft_transport_quic::ClientName;
use blockraft_types::{ImportId, Position, RequestId};

use crate::native::actions;
use crate::native::lifetimes;
use crate::native::operations::{ADMINISTRATOR, unread, unwritten};
use crate::native::owners;
use crate::native::pin_lists;
use crate::native::pinning::{self, DagOperationOutcome, write_failure_response};
use crate::native::references;
use crate::native::served_node::ServedNode;

/// Executes a client's DAG request, and returns the response.
pub(crate) async fn perform(served: &ServedNode, client: &ClientName, request: DagRequest) -> DagResponse {
    let DagRequest { position, operation } = request;
    let done = match operation {
        // Refuse operations that are no longer supported with `PinRefused`, the only response whose text old clients
        // print. If the response were `Malformed`, the `add` command of release 0.1.0 would continue without a pin.
        _ if operation.is_retired() => Ok((position, DagResult::PinRefused { reason: UPGRADE_CLIENT.to_owned() })),
        _ if needs_administrator(&operation) && client.as_str() != ADMINISTRATOR => {
            Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden })
        }
        DagOperation::InSession { turn: request_id, change } => in_session(served, request_id, *change).await,
        DagOperation::KeptVersions(name) => lifetimes::kept(served, name).await,
        DagOperation::Imports => imports(served).await,
        DagOperation::Sweep { after } => match served.node.sweep(after, SWEEP_PAGE).await {
            Ok(swept) => Ok((swept.position, DagResult::Swept(swept.value.0))),
            Err(error) => uncollected(served, &error),
        },
        DagOperation::KeepImport { import } => import_found(served, served.node.keep_import(import).await),
        DagOperation::Pins { after, .. } => pin_lists::plain(served, after, position).await,
        DagOperation::Collect { after, limit, purpose } => collect(served, after, limit, purpose).await,
        DagOperation::Reference { name, consistency } => references::read(served, name, consistency, position).await,
        DagOperation::References { prefix, after, limit, consistency } => {
            references::list(served, prefix, after, limit, consistency, position).await
        }
        DagOperation::SearchPins(search, owner) => pin_lists::search(served, &search, owner.as_deref()).await,
        DagOperation::NamedPins { after } => pin_lists::named(served, after, position).await,
        DagOperation::Survey { after, limit } => survey(served, after, limit).await,
        DagOperation::Cover { multihash, after } => pin_lists::cover(served, multihash, after).await,
        DagOperation::OwnerGarbage(names) => owners::garbage(served, &names).await,
        DagOperation::Owners { after } => owners::list(served, after.as_deref()).await,
        DagOperation::RequireDenylistsVersion => references::require_denylists_version(served).await,
        // Reject operations that only newer releases know.
        _ => Err(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
    };
    match done {
        Ok((position, result)) => DagResponse::Success { position, result },
        Err(refusal) => DagResponse::Refused(refusal),
    }
}

fn needs_administrator(operation: &DagOperation) -> bool {
    if actions::dag(operation).names_denylist_pin() {
        return true;
    }
    let reference = match operation {
        DagOperation::Collect { purpose: GcRunMode::Remove, .. } | DagOperation::Sweep { .. } => return true,
        DagOperation::InSession { change, .. } => match &**change {
            DagChange::ChangeReference(change) | DagChange::Publish(_, change) => change,
            DagChange::SetOwner(..) | DagChange::RemoveOwner(_) => return true,
            _ => return false,
        },
        // Only the administrator may list imports, because anyone who knows an import's id can end it.
        other => return *other == DagOperation::Imports,
    };
    reference.name.starts_with(references::OWN_NAMES)
}

async fn in_session(served: &ServedNode, request_id: RequestId, change: DagChange) -> DagOperationOutcome {
    match change {
        DagChange::SetExpiry(cid, pin, terms) => lifetimes::set_expiry(served, request_id, &cid, &pin, &terms).await,
        DagChange::EditPin(cid, pin, owner, edit) => {
            lifetimes::edit(served, request_id, &cid, &pin, owner.as_deref(), &edit).await
        }
        DagChange::KeepVersions(name, versions) => lifetimes::keep(served, request_id, name, versions).await,
        DagChange::OpenImport => import_opened(served, served.node.open_import_in(request_id).await),
        DagChange::EndImport(import) => import_found(served, served.node.end_import_in(request_id, import).await),
        DagChange::AddPin(cid, options) => match served.node.pin_set().prepare_root(&cid).await {
            Ok(root) => pinning::add(served, request_id, root, &options).await,
            Err(error) => write_failure_response(served, &error),
        },
        DagChange::RemovePins(cid, options) => {
            pinning::remove(served, request_id, PinRoot::for_cid(&cid), &options).await
        }
        DagChange::AddPinWith(cid, options, terms) => owners::add_pin(served, request_id, &cid, &options, &terms).await,
        DagChange::RemovePinsOf(cid, options, owner) => {
            owners::remove_pins(served, request_id, &cid, &options, owner.as_deref()).await
        }
        DagChange::SetOwner(owner, update) => owners::set(served, request_id, &owner, update).await,
        DagChange::RemoveOwner(owner) => owners::remove(served, request_id, &owner).await,
        DagChange::ChangeReference(change) => references::change(served, request_id, change).await,
        DagChange::Publish(import, change) => references::publish(served, request_id, import, change).await,
        _ => Err(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
    }
}

async fn imports(served: &ServedNode) -> DagOperationOutcome {
    let imports = served.node.imports().await.map_err(|error| unread(served, &error))?;
    Ok((imports.position, DagResult::Imports(imports.value)))
}

async fn collect(served: &ServedNode, after: Option<Multihash>, limit: u32, purpose: GcRunMode) -> DagOperationOutcome {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let collected = match purpose {
        GcRunMode::Preview => served.node.collectable(after, limit).await.map_err(GcPageError::Read),
        GcRunMode::Remove => served.node.collect(after, limit).await,
    };
    // Return a log position from after the GC run, so that the client's next read doesn't find the removed blocks on
    // another node.
    let now = served.node.count(NodeConsistency::Linearizable).await;
    let at = now.map_err(|error| unread(served, &error))?.position;
    match collected {
        Ok(page) => Ok((at, DagResult::Collected { blocks: page.blocks, bytes: page.bytes, next: page.next })),
        Err(error) => uncollected(served, &error),
    }
}

fn uncollected(served: &ServedNode, error: &GcPageError) -> DagOperationOutcome {
    match error {
        // The protocol has only one result for a paused garbage collection, `HeldByImport`, so use it for all three
        // causes.
        GcPageError::Held | GcPageError::Pinning | GcPageError::Suspect => {
            Ok((served.node.status().last_applied(), DagResult::HeldByImport))
        }
        GcPageError::Write(error) => Err(unwritten(served, error)),
        GcPageError::Read(error) => Err(unread(served, error)),
        _ => Err(Refusal::OutcomeUnknown),
    }
}

async fn survey(served: &ServedNode, after: Option<Multihash>, limit: u32) -> DagOperationOutcome {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let node = &served.node;
    let found = node.survey(after, limit).await.map_err(|error| unread(served, &error))?;
    let policy = node.gc_policy();
    let survey = UnpinnedBlockSummary {
        blocks: found.unpinned.blocks,
        bytes: found.unpinned.bytes,
        old_blocks: found.old_blocks,
        old_bytes: found.old_bytes,
        next: found.unpinned.next,
        mode: match policy.mode {
            blockraft_node::GcMode::Off => GcMode::Off,
            blockraft_node::GcMode::Continuous => GcMode::Continuous,
        },
        grace_seconds: policy.grace.as_secs(),
        known_seconds: node.ages_known_for().as_secs(),
    };
    Ok((node.status().last_applied(), DagResult::Surveyed(survey)))
}

fn import_opened(served: &ServedNode, opened: Result<ImportId, ImportError>) -> DagOperationOutcome {
    match opened {
        Ok(import) => {
            let at = served.node.status().last_applied();
            // Report at least the log index that opened the import, since this node may not have applied that entry
            // yet.
            let at = Position { index: at.index.max(import.opened), ..at };
            Ok((at, DagResult::ImportOpened { import }))
        }
        Err(error) => import_refused(served, &error),
    }
}

fn import_found(served: &ServedNode, done: Result<blockraft_node::Written, ImportError>) -> DagOperationOutcome {
    match done {
        Ok(written) => Ok((written.position, DagResult::ImportFound)),
        Err(error) => import_refused(served, &error),
    }
}

fn import_refused(served: &ServedNode, error: &ImportError) -> DagOperationOutcome {
    let at = served.node.status().last_applied();
    match error {
        ImportError::TooMany => Ok((at, DagResult::ImportsFull)),
        ImportError::Expired => Ok((at, DagResult::ImportExpired)),
        ImportError::Write(error) => write_failure_response(served, error),
        _ => Err(Refusal::OutcomeUnknown),
    }
}

/// The error text for a request type that this release no longer supports.
const UPGRADE_CLIENT: &str =
    "the node no longer supports this request: upgrade this client and all members, and try again";

/// The maximum number of catalog records that one GC sweep request examines.
const SWEEP_PAGE: usize = 1_000;
