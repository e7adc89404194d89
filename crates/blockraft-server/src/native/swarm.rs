//! Requests about the IPFS network: fetches, IPNS keys and names.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use blockraft_catalog::PinId;
use blockraft_node::swarm::{FetchError, FetchRequest, Publishing, Swarm, SwarmError, SwarmErrorKind, SwarmKey};
use blockraft_node::{Consistency, PinError, PinInfo, PinOptions, PinState, ReadError, WriteError};
use blockraft_protocol::client::swarm::{
    ASKED_MAX, FetchPhase, FetchStatus, IpnsKey, KEYS_MAX, PrivateKey, SwarmFailureKind, SwarmOperation, SwarmResult,
};
use blockraft_protocol::client::{GiveUpReason, PinOwnerAndLifetime, Refusal, Response};
use blockraft_transport_quic::ClientName;
use blockraft_types::Position;
use blockraft_types::frames::frame::{EncodeError, Frame};

use crate::native::actions;
use crate::native::operations::{ADMINISTRATOR, unread, unwritten};
use crate::native::owners;
use crate::native::pin_lists::{stored_id, told_id};
use crate::native::served_node::ServedNode;

/// Handles a request, and returns the frame of the response or of a refusal. Only the administrator may access private
/// keys, publish and unpublish.
pub(crate) async fn respond(
    served: &ServedNode,
    client: &ClientName,
    operation: SwarmOperation,
) -> Result<Frame, EncodeError> {
    let is_forbidden = needs_administrator(&operation) && client.as_str() != ADMINISTRATOR;
    let unread = |error| unread(served, &error);
    let outcome = match operation {
        _ if is_forbidden => Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden }),
        SwarmOperation::OrderFetch { root, options, origins } => {
            request_fetch(served, &root, &options, &origins, &PinOwnerAndLifetime::default()).await
        }
        SwarmOperation::OrderFetchWith { root, options, origins, terms } => {
            request_fetch(served, &root, &options, &origins, &terms).await
        }
        SwarmOperation::Fetch(pin) => status(served, stored_id(pin)).await.map_err(unread),
        SwarmOperation::FetchOf(root, options) => status_of(served, &root, &options).await.map_err(unread),
        operation => {
            let result = match served.node.swarm() {
                Some(swarm) => of_swarm(swarm, operation).await.unwrap_or_else(|error| failed(&error)),
                None => SwarmResult::failed(SwarmFailureKind::Off, NO_SWARM),
            };
            Ok((Position::ZERO, result))
        }
    };
    match outcome {
        Ok((position, result)) => result.encode(position),
        Err(refusal) => Response::Refused(refusal).encode(),
    }
}

fn needs_administrator(operation: &SwarmOperation) -> bool {
    matches!(
        operation,
        SwarmOperation::AddKey(..)
            | SwarmOperation::ExportKey(_)
            | SwarmOperation::RemoveKey(_)
            | SwarmOperation::RenameKey { .. }
            | SwarmOperation::Publish { .. }
            | SwarmOperation::PublishWith { .. }
            | SwarmOperation::SetPeerKey(_)
            | SwarmOperation::Unpublish(_)
    ) || actions::swarm(operation).names_denylist_pin()
}

type PositionedResult = (Position, SwarmResult);

async fn request_fetch(
    served: &ServedNode,
    root: &Cid,
    options: &PinOptions,
    origins: &[String],
    terms: &PinOwnerAndLifetime,
) -> Result<PositionedResult, Refusal> {
    let ordering = async {
        let request = FetchRequest::default().with_origins(&served.node, origins)?;
        owners::pin_set(served, terms.owner.as_deref())?
            .expiring(terms.expires)
            .dated(terms.created)
            .request_fetch(root, options, request)
            .await
    };
    let result = match ordering.await {
        Ok(pin) => SwarmResult::Ordered(told_id(pin)),
        Err(error @ FetchError::Off) => failed(&SwarmErrorKind::Off.from_error(&error)),
        Err(FetchError::Pin(PinError::Write(error))) if !matches!(error, WriteError::MemberTooOld { .. }) => {
            return Err(unwritten(served, &error));
        }
        // A read error occurs only after the pin has been created, so report an unknown outcome instead of a refusal.
        Err(FetchError::Pin(PinError::Read(_))) => return Err(Refusal::OutcomeUnknown),
        Err(error) => failed(&SwarmErrorKind::Invalid.from_error(&error)),
    };
    Ok((Position::ZERO, result))
}

/// Returns the fetch status of a pin of `root`, in either CID version. Prefers a pin that has a fetch job.
///
/// Without an exact match, any incomplete pin whose name contains the given name matches. Clients can't look up a pin's
/// full name while its root block is missing.
async fn status_of(served: &ServedNode, root: &Cid, options: &PinOptions) -> Result<PositionedResult, ReadError> {
    let pins = served.node.pin_set();
    let mut chosen = None;
    let stored = root.multihash().copied();
    let mut found = pins.of(&stored.map_or_else(|| root.clone(), |name| Cid::v1(root.codec(), name))).await?;
    if let Some(v0) = stored.and_then(|name| Cid::v0(name).ok()).filter(|v0| v0.codec() == root.codec()) {
        found.extend(pins.of(&v0).await?);
    }
    let is_meant = |pin: &PinInfo| pin.extent == options.extent && pin.name.as_str() == options.name;
    if found.iter().any(is_meant) {
        found.retain(is_meant);
    } else {
        found.retain(|pin| !pin.is_complete && pin.name.as_str().contains(&options.name));
    }
    for id in found.into_iter().filter_map(|pin| pin.id) {
        if chosen.is_none() || pins.fetch_state(id, Consistency::Local).await?.is_some() {
            chosen = Some(id);
        }
    }
    match chosen {
        Some(id) => status(served, id).await,
        None => Ok((Position::ZERO, SwarmResult::Fetch(Box::default()))),
    }
}

async fn status(served: &ServedNode, id: PinId) -> Result<PositionedResult, ReadError> {
    let pins = served.node.pin_set();
    let mut status = FetchStatus::default();
    // Make the first read linearizable, so that the local reads below see every acknowledged pin request.
    let fetch = pins.fetch_state(id, Consistency::Linearizable).await?;
    status.progress = pins.get(id, Consistency::Local).await?.and_then(|pin| pin.progress);
    let state = pins.state(id).await?;
    if let PinState::Lacks(missing) = &state {
        status.missing = missing.first().map(|dag_node| Cid::v1(dag_node.codec, dag_node.multihash));
    }
    status.phase = match (state, fetch) {
        (PinState::Gone, _) => FetchPhase::Gone,
        (PinState::Complete, _) => FetchPhase::Complete,
        (_, None) => FetchPhase::Unordered,
        (_, Some(fetch)) => {
            status.asked = fetch.asked.into_iter().take(ASKED_MAX).collect();
            fetch.node.map_or_else(|| FetchPhase::Failed(fetch.failure.unwrap_or_default()), FetchPhase::Running)
        }
    };
    let position = served.node.gradual_pin(id, Consistency::Local).await?.position;
    Ok((position, SwarmResult::Fetch(Box::new(status))))
}

async fn of_swarm(swarm: Arc<dyn Swarm>, operation: SwarmOperation) -> Result<SwarmResult, SwarmError> {
    let changed = match operation {
        SwarmOperation::Keys(after) => {
            let mut keys: Vec<IpnsKey> = swarm.keys().await?.into_iter().map(told).collect();
            keys.retain(|key| after.as_ref().is_none_or(|after| after < key));
            keys.sort();
            keys.truncate(KEYS_MAX);
            return Ok(SwarmResult::Keys(keys));
        }
        SwarmOperation::ExportKey(name) => {
            let key = PrivateKey::new(swarm.export_key(&name).await?).map(SwarmResult::PrivateKey);
            return key.ok_or_else(|| SwarmErrorKind::Failed.because("the private key is too long to be sent"));
        }
        SwarmOperation::Resolve { name, may_be_cached } => {
            let resolved = swarm.resolve(&name, may_be_cached).await?;
            if resolved.path.len() > PATH_BYTES_MAX {
                return Err(
                    SwarmErrorKind::Invalid.because(format!("the IPNS value has more than {PATH_BYTES_MAX} bytes"))
                );
            }
            return Ok(SwarmResult::Resolved { path: resolved.path, ttl_seconds: resolved.ttl.as_secs() });
        }
        SwarmOperation::AddKey(name, key) => swarm.add_key(&name, key.map(|key| key.expose().to_vec())).await,
        SwarmOperation::RemoveKey(name) => swarm.remove_key(&name).await,
        SwarmOperation::RenameKey { old, new } => swarm.rename_key(&old, &new).await,
        SwarmOperation::Publish { key, reference, lifetime_seconds, ttl_seconds } => {
            let lifetime = lifetime_seconds.map(Duration::from_secs);
            let ttl = ttl_seconds.map(Duration::from_secs);
            swarm.publish(&key, &reference, Publishing::new(lifetime, ttl)).await
        }
        SwarmOperation::PublishWith { key, reference, lifetime_seconds, ttl_seconds, sequence, allows_offline } => {
            let lifetime = lifetime_seconds.map(Duration::from_secs);
            let ttl = ttl_seconds.map(Duration::from_secs);
            let mut publishing = Publishing::new(lifetime, ttl);
            publishing.sequence = sequence;
            publishing.allows_offline = allows_offline;
            swarm.publish(&key, &reference, publishing).await
        }
        SwarmOperation::SetPeerKey(key) => swarm.set_peer_key(key.expose().to_vec()).await,
        SwarmOperation::Unpublish(key) => swarm.unpublish(&key).await,
        _ => Err(SwarmErrorKind::Invalid.because("the node's release doesn't support this request")),
    };
    changed.map(told).map(SwarmResult::Key)
}

fn told(key: SwarmKey) -> IpnsKey {
    let mut told = IpnsKey::default();
    (told.name, told.id, told.reference) = (key.name, key.id, key.reference);
    told
}

fn failed(error: &SwarmError) -> SwarmResult {
    let fault = match error.kind {
        SwarmErrorKind::Invalid => SwarmFailureKind::Invalid,
        SwarmErrorKind::Off => SwarmFailureKind::Off,
        SwarmErrorKind::Absent => SwarmFailureKind::Absent,
        SwarmErrorKind::Unreachable => SwarmFailureKind::Unreachable,
        _ => SwarmFailureKind::Failed,
    };
    SwarmResult::failed(fault, &error.message)
}

const NO_SWARM: &str = "this node has no swarm: set swarm_bootstrap in its blockraft.toml";

/// The maximum size of a resolved IPNS path in a response. It is well below the size limit of a response header.
const PATH_BYTES_MAX: usize = 32 << 10;
