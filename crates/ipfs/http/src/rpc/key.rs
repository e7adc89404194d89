//! The node's keys for IPNS: `key/gen`, `key/ls`, `key/rename` and `key/rm`.

use axum::response::Response;
use blockraft_node::swarm::{Swarm, SwarmKey};
use multibase::Base;
use serde_json::json;

use crate::rpc::audit::outcome;
use crate::rpc::batch_failures::BatchFailures;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::cid_text::base_named;
use crate::rpc::error::RpcError;
use crate::rpc::query::RpcQuery;

pub(crate) async fn generate(call: RpcCall) -> Result<Response, RpcError> {
    let text = IpnsNameFormat::of(&call.query)?;
    let key = call.swarm()?.add_key(call.query.argument()?, None).await?;
    Ok(json(&json!({ "Name": key.name, "Id": text.text(&key)? })))
}

/// Lists this node's keys, without those that only other members have.
pub(crate) async fn ls(call: RpcCall) -> Result<Response, RpcError> {
    let text = IpnsNameFormat::of(&call.query)?;
    let mut told = Vec::new();
    let mut keys = if let Some(swarm) = call.node().swarm() { swarm.keys().await? } else { Vec::new() };
    keys.retain(|key| key.name.is_some());
    keys.sort_by_cached_key(|key| key.name.clone().filter(|name| name != OWN_KEY));
    for key in keys {
        told.push(json!({ "Name": key.name, "Id": text.text(&key)? }));
    }
    Ok(json(&json!({ "Keys": told })))
}

pub(crate) async fn rename(call: RpcCall) -> Result<Response, RpcError> {
    let text = IpnsNameFormat::of(&call.query)?;
    let force = call.query.flag("force", false)?;
    let swarm = call.swarm()?;
    let names = call.query.some_arguments()?;
    let keys = swarm.keys().await?;
    let [old, new] = names.as_slice() else { return Err(RpcError::bad_request("an old and a new name are required")) };
    changeable(&keys, old)?;
    let overwrites = force && old != new && changeable(&keys, new).is_ok();
    if overwrites {
        remove(&*swarm, &keys, new).await?;
    }
    let key = swarm.rename_key(old, new).await?;
    Ok(json(&json!({ "Was": old, "Now": new, "Id": text.text(&key)?, "Overwrite": overwrites })))
}

/// Removes keys. If one can't be removed, the others are still tried.
pub(crate) async fn rm(call: RpcCall) -> Result<Response, RpcError> {
    let text = IpnsNameFormat::of(&call.query)?;
    let swarm = call.swarm()?;
    let names = call.query.some_arguments()?;
    let keys = swarm.keys().await?;
    let mut removed = Vec::new();
    let mut failures = BatchFailures::of(names.len());
    for name in &names {
        let result = remove(&*swarm, &keys, name).await;
        call.record.end_object(&outcome(&result));
        if let Some(key) = failures.note(name, result)? {
            removed.push(json!({ "Name": name, "Id": text.text(&key)? }));
        }
    }
    failures.finish()?;
    Ok(json(&json!({ "Keys": removed })))
}

/// Removes a key and unpublishes its IPNS name, since Kubo's clients have no separate command to unpublish.
async fn remove(swarm: &dyn Swarm, keys: &[SwarmKey], name: &str) -> Result<SwarmKey, RpcError> {
    let key = changeable(keys, name)?;
    // Unpublish only if no other key name has this id: the IPNS name of the key `self` stays published when a second
    // name for that key is removed.
    if key.reference.is_some() && keys.iter().filter(|other| other.id == key.id).count() == 1 {
        swarm.unpublish(name).await?;
    }
    Ok(swarm.remove_key(name).await?)
}

fn changeable<'a>(keys: &'a [SwarmKey], name: &str) -> Result<&'a SwarmKey, RpcError> {
    if name == OWN_KEY {
        return Err(RpcError::new("the key self is the node's peer ID, and can't be removed or renamed"));
    }
    let found = keys.iter().find(|key| key.name.as_deref() == Some(name));
    found.ok_or_else(|| RpcError::new(format!("no key named {name} was found")))
}

/// The option `ipns-base`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IpnsNameFormat {
    PeerId,
    Cid(Base),
}

impl IpnsNameFormat {
    pub(crate) fn of(query: &RpcQuery) -> Result<Self, RpcError> {
        match query.text("ipns-base") {
            None | Some("") => Ok(Self::Cid(Base::Base36Lower)),
            Some("b58mh" | "v0") => Ok(Self::PeerId),
            Some(name) => base_named(name).map(Self::Cid).ok_or_else(|| {
                RpcError::bad_request(format!("unknown ipns-base {name:?}: use base36, base32 or b58mh"))
            }),
        }
    }

    /// The IPNS name of a key.
    pub(crate) fn text(self, key: &SwarmKey) -> Result<String, RpcError> {
        match self {
            Self::PeerId => Ok(key.peer_id.clone()),
            Self::Cid(base) => Ok(multibase::encode(base, multibase::decode(&key.id)?.1)),
        }
    }
}

/// The name of the key from which the node's peer id is derived.
pub(crate) const OWN_KEY: &str = "self";
