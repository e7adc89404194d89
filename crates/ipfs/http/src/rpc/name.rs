//! IPNS names: `name/publish` and `name/resolve`.
//!
//! `name/publish` points the key's reference to the CID that the path resolves to. The root block must be stored unless
//! `resolve` is false. If no peer accepts the record, the reference stays set and the record is published later, but
//! the command fails without `allow-offline`. With `offline`, `name/resolve` finds only the cluster's own names.

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::swarm::{Publishing, SwarmErrorKind, SwarmKey};
use blockraft_node::{Consistency, Node, ReferenceError};
use serde_json::json;

use crate::empty_directory;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::deadline::RequestDeadline;
use crate::rpc::error::RpcError;
use crate::rpc::follow::{block_at, resolved};
use crate::rpc::key::{IpnsNameFormat, OWN_KEY};
use crate::rpc::output::StreamFormat;

/// Sets the key's reference, and publishes the reference.
pub(crate) async fn publish(call: RpcCall) -> Result<Response, RpcError> {
    let swarm = call.swarm()?;
    let query = &call.query;
    let node = call.node();
    let path = query.argument()?;
    if path.starts_with("/ipns/") {
        let advice = "to publish its present value, use the output of `ipfs resolve`";
        return Err(RpcError::bad_request(format!(
            "an IPNS name can't point to another name, such as {path:?}; {advice}"
        )));
    }
    let name_text = IpnsNameFormat::of(query)?;
    let cid_text = call.cid_text()?;
    let allows_offline = query.flag("allow-offline", false)?;
    let needs_block = query.flag("resolve", true)?;
    let mut publishing = Publishing::new(query.duration("lifetime")?, query.duration("ttl")?);
    publishing.sequence = query.number("sequence")?;
    publishing.allows_offline = allows_offline;
    publishing.check()?;
    let keys = swarm.keys().await?;
    let (key, key_name) = find(&keys, query.text("key").filter(|key| !key.is_empty()).unwrap_or(OWN_KEY))?;
    let cid = block_at(&call.access(), path).await?;
    empty_directory::store(call.unpinned_upload(), &cid).await?;
    if needs_block
        && let Some(name) = cid.multihash()
        && !node.has(*name, Consistency::default()).await?.value
    {
        let advice = "pin it first, or publish with --resolve=false";
        return Err(RpcError::new(format!("{}; {advice}", RpcError::absent(&cid).message())));
    }
    let reference = Label::new(reference_of(key, key_name, &keys))?;
    call.record.about(|| [key_name, reference.as_str(), path]);
    let made = set(node, &reference, &cid).await?;
    match swarm.publish(key_name, reference.as_str(), publishing).await {
        Ok(_) => {}
        Err(error) if error.kind == SwarmErrorKind::Unreachable && allows_offline => {}
        Err(error) if error.kind == SwarmErrorKind::Unreachable => {
            let advice = "the record will be published once a peer responds; --allow-offline treats that as success";
            return Err(RpcError::new(format!("{error}; the reference {reference} is set, {advice}")));
        }
        Err(error) => {
            // If publishing was refused, set the reference back to its old target. Leave it after a cluster failure,
            // because the record may have been published.
            if error.kind != SwarmErrorKind::Failed {
                let undone = ReferenceChange { name: made.name, expected: made.target, target: made.expected };
                let _newer_change_stays = node.change_reference(undone).await;
            }
            return Err(error.into());
        }
    }
    Ok(json(&json!({ "Name": name_text.text(key)?, "Value": format!("/ipfs/{}", cid_text.text(&cid)) })))
}

/// Finds the key whose name or id is `wanted`. Returns the key and its name.
fn find<'a>(keys: &'a [SwarmKey], wanted: &str) -> Result<(&'a SwarmKey, &'a str), RpcError> {
    let named = keys.iter().find(|key| key.name.as_deref() == Some(wanted));
    let Some(key) = named.or_else(|| keys.iter().find(|key| key.id == wanted || key.peer_id == wanted)) else {
        return Err(RpcError::new(format!("no key by the given name was found: {wanted:?}; see `ipfs key ls`")));
    };
    let lacking = || RpcError::new(format!("this node lacks the key {wanted}: see `blockraft key list`"));
    Ok((key, key.name.as_deref().ok_or_else(lacking)?))
}

/// Returns the name of the reference that an IPNS key publishes, by default `ipns/NAME`. Members can have different
/// keys of the same name, such as `self`, so a key gets `ipns/ID` if another key already has the default.
fn reference_of(key: &SwarmKey, name: &str, keys: &[SwarmKey]) -> String {
    let usual = format!("ipns/{name}");
    let is_taken = keys.iter().any(|other| other.reference.as_ref() == Some(&usual));
    key.reference.clone().unwrap_or_else(|| if is_taken { format!("ipns/{}", key.id) } else { usual })
}

/// Sets a reference, whatever its target is. Returns the change.
async fn set(node: &Node, name: &Label, cid: &Cid) -> Result<ReferenceChange, RpcError> {
    for _ in 0..ATTEMPTS {
        let expected = node.reference(name.clone(), Consistency::Linearizable).await?.value.map(|known| known.target);
        let change = ReferenceChange { name: name.clone(), expected, target: Some(ReferenceTarget(cid.clone())) };
        match node.change_reference(change.clone()).await {
            Ok(_) => return Ok(change),
            Err(ReferenceError::Differs { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(RpcError::new(format!("other clients keep changing the reference {name}; publish again")))
}

pub(crate) async fn resolve(call: RpcCall) -> Result<Response, RpcError> {
    let swarm = call.swarm()?;
    let text = call.cid_text()?;
    let name = call.query.arguments().find(|name| !name.is_empty()).map_or_else(|| swarm.status().id, str::to_owned);
    let name = name.strip_prefix("/ipns/").unwrap_or(&name);
    let timeout = RequestDeadline::after(call.query.duration("dht-timeout")?.filter(|time| !time.is_zero()));
    let may_be_cached = !call.query.flag("nocache", false)?;
    let is_stream = call.query.flag("stream", false)?;
    let path = if call.query.flag("offline", false)? || call.query.flag("local", false)? {
        let (name, rest) = name.split_at(name.find('/').unwrap_or(name.len()));
        match swarm.resolve_offline(name).await {
            // Send an empty stream for an unpublished name, as Kubo does. IPFS WebUI expects that, and lists no key
            // after an error.
            Err(error) if error.kind == SwarmErrorKind::Absent && is_stream => {
                return call.stream(StreamFormat::Lines, |_| async { Ok(()) }).await;
            }
            found => found?.path + rest,
        }
    } else {
        timeout.bound(resolved(&*swarm, name, may_be_cached)).await?
    };
    let root = path.strip_prefix("/ipfs/").and_then(|below| below.split('/').next());
    let respelled = root.and_then(|root| Some(path.replacen(root, &text.text(&root.parse().ok()?), 1)));
    Ok(json(&json!({ "Path": respelled.unwrap_or(path) })))
}

/// The maximum number of attempts to update a reference that other writers change concurrently.
const ATTEMPTS: usize = 8;
