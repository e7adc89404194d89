//! Requests about graphs: imports, pins, collection and references.

use blockraft_blocks::Multihash;
use blockraft_catalog::{self as catalog, UnpinOutcome};
use blockraft_node::{CollectError, Consistency as NodeConsistency, ImportError, WriteError};
use blockraft_transport_quic::ClientName;
use blockraft_types::Position;
use blockraft_wire::client::graph::{
    CollectPurpose, CollectionMode, GraphAnswer, GraphOperation, PINS_MAX, Pin, PinExtent, Survey, Vertex,
};
use blockraft_wire::client::{GiveUpReason, GraphRequest, GraphResponse, Refusal};

use crate::named_pins;
use crate::operations::{ADMINISTRATOR, unread, unwritten};
use crate::pinning::{PIN_TIME_MAX, extent_of, mode_of, pinned, told, vertex};
use crate::references;
use crate::served::Served;

type Done = Result<(Position, GraphAnswer), Refusal>;

/// Performs a request.
pub(crate) async fn perform(served: &Served, client: &ClientName, request: GraphRequest) -> GraphResponse {
    let GraphRequest { position, operation } = request;
    let done = match operation {
        GraphOperation::OpenImport => open_import(served).await,
        GraphOperation::KeepImport { import } => import_found(served, served.node.keep_import(import).await),
        GraphOperation::EndImport { import } => import_found(served, served.node.end_import(import).await),
        GraphOperation::Pin { root, extent } => pin(served, root, extent).await,
        GraphOperation::Unpin { root, extent } => unpin(served, root, extent).await,
        GraphOperation::Pins { after, .. } => pins(served, after, position).await,
        GraphOperation::Collect { purpose: CollectPurpose::Remove, .. } if client.as_str() != ADMINISTRATOR => {
            Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden })
        }
        GraphOperation::Collect { after, limit, purpose } => collect(served, after, limit, purpose).await,
        GraphOperation::Reference { name, consistency } => references::read(served, name, consistency, position).await,
        GraphOperation::References { prefix, after, limit, consistency } => {
            references::list(served, prefix, after, limit, consistency, position).await
        }
        GraphOperation::ChangeReference(change) | GraphOperation::Publish { change, .. }
            if change.name.starts_with(references::OWN_NAMES) && client.as_str() != ADMINISTRATOR =>
        {
            Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden })
        }
        GraphOperation::ChangeReference(change) => references::change(served, change).await,
        GraphOperation::Publish { import, change } => references::publish(served, import, change).await,
        GraphOperation::PinNamed { root, extent, name } => named_pins::pin(served, root, extent, name).await,
        GraphOperation::UnpinNamed { root, extent, name } => named_pins::unpin(served, root, extent, name).await,
        GraphOperation::NamedPins { after } => named_pins::list(served, after, position).await,
        GraphOperation::Survey { after, limit } => survey(served, after, limit).await,
        GraphOperation::Cover { multihash, after } => named_pins::cover(served, multihash, after).await,
        GraphOperation::PinNoted { root, extent, name, notes } => {
            named_pins::pin_noted(served, root, extent, name, notes).await
        }
        // Operations of later releases.
        _ => Err(Refusal::GiveUp { reason: GiveUpReason::Malformed }),
    };
    match done {
        Ok((position, answer)) => GraphResponse::Answered { position, answer },
        Err(refusal) => GraphResponse::Refused(refusal),
    }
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
        // Earlier clients know no answer for pins.
        Err(CollectError::Held | CollectError::Pinning) => Ok((at, GraphAnswer::HeldByImport)),
        Err(CollectError::Write(error)) => Err(unwritten(served, &error)),
        Err(CollectError::Read(error)) => Err(unread(served, &error)),
        Err(_) => Err(Refusal::OutcomeUnknown),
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

async fn open_import(served: &Served) -> Done {
    match served.node.open_import().await {
        // The client keeps the import open from now on.
        Ok(import) => {
            let (at, import) = (served.node.status().last_applied(), import.id());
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
        ImportError::Write(error) => Err(unwritten(served, error)),
        _ => Err(Refusal::OutcomeUnknown),
    }
}

async fn pin(served: &Served, root: Vertex, extent: PinExtent) -> Done {
    pinned(served, served.node.pin_traceably(vertex(root), mode_of(extent), PIN_TIME_MAX).await)
}

async fn unpin(served: &Served, root: Vertex, extent: PinExtent) -> Done {
    let written = served.node.unpin(vertex(root), mode_of(extent)).await.map_err(|error| unwritten(served, &error))?;
    let outcome =
        UnpinOutcome::try_from(written.outcome).map_err(|error| unwritten(served, &WriteError::from(error)))?;
    let existed = match outcome {
        UnpinOutcome::Unpinned => true,
        UnpinOutcome::NotPinned => false,
    };
    Ok((written.position, GraphAnswer::Unpinned { existed }))
}

/// A page of pins. Most blocks with recorded links have no pin, so the search looks at many blocks.
async fn pins(served: &Served, mut after: Option<Multihash>, seen: Position) -> Done {
    let consistency = NodeConsistency::Confirmed { at_least: seen };
    let mut pins: Vec<Pin> = Vec::new();
    let mut position = seen;
    for _ in 0..PIN_SCANS_MAX {
        let page = served.node.pins(after, PIN_SCAN, consistency).await.map_err(|error| unread(served, &error))?;
        position = page.position;
        for (root, mode) in page.value.pins {
            // A page ends between two blocks, never between two pins of one block.
            let last = pins.last().map(|pin| pin.root.multihash);
            if PINS_MAX - PINS_PER_BLOCK < pins.len() && last != Some(root.multihash) {
                return Ok((position, GraphAnswer::Pins { pins, next: last }));
            }
            pins.push(Pin { root: told(root), extent: extent_of(mode) });
        }
        after = page.value.next;
        if after.is_none() {
            break;
        }
    }
    Ok((position, GraphAnswer::Pins { pins, next: after }))
}

/// Blocks with links or pins that one look reads, and the most looks of one request.
const PIN_SCAN: usize = 1_000;
const PIN_SCANS_MAX: usize = 50;

/// A block has a direct and a recursive pin under each codec at most.
const PINS_PER_BLOCK: usize = 2 * catalog::bond::CODECS_MAX;
