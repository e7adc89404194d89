//! The node's keys for IPNS: `key/gen` and `key/ls`.

use axum::response::Response;
use blockraft_node::swarm::SwarmKey;
use multibase::Base;
use serde_json::json;

use crate::rpc::call::{Call, json};
use crate::rpc::cid_text::base_named;
use crate::rpc::failure::Failure;
use crate::rpc::query::Query;

pub(crate) async fn generate(call: Call) -> Result<Response, Failure> {
    let text = NameText::of(&call.query)?;
    let key = call.swarm()?.add_key(call.query.argument()?, None).await?;
    Ok(json(&json!({ "Name": key.name, "Id": text.text(&key)? })))
}

/// Leaves out the keys that only other members have.
pub(crate) async fn ls(call: Call) -> Result<Response, Failure> {
    let (text, mut told) = (NameText::of(&call.query)?, Vec::new());
    let mut keys = if let Some(swarm) = call.node().swarm() { swarm.keys().await? } else { Vec::new() };
    keys.retain(|key| key.name.is_some());
    keys.sort_by_cached_key(|key| key.name.clone().filter(|name| name != OWN_KEY));
    for key in keys {
        told.push(json!({ "Name": key.name, "Id": text.text(&key)? }));
    }
    Ok(json(&json!({ "Keys": told })))
}

/// The option `ipns-base`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NameText {
    PeerId,
    Cid(Base),
}

impl NameText {
    pub(crate) fn of(query: &Query) -> Result<Self, Failure> {
        match query.text("ipns-base") {
            None | Some("") => Ok(Self::Cid(Base::Base36Lower)),
            Some("b58mh" | "v0") => Ok(Self::PeerId),
            Some(name) => base_named(name).map(Self::Cid).ok_or_else(|| {
                Failure::bad_request(format!("unknown ipns-base {name:?}: use base36, base32 or b58mh"))
            }),
        }
    }

    /// The IPNS name of a key.
    pub(crate) fn text(self, key: &SwarmKey) -> Result<String, Failure> {
        match self {
            Self::PeerId => Ok(key.peer_id.clone()),
            Self::Cid(base) => Ok(multibase::encode(base, multibase::decode(&key.id)?.1)),
        }
    }
}

/// The key of the node's peer id.
pub(crate) const OWN_KEY: &str = "self";
