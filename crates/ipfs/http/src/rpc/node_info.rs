//! Information about the node: `version`, `id`, `commands`, `repo/version`, `config/show` and `pin/remote/service/ls`.

use std::collections::BTreeSet;

use axum::response::Response;
use multibase::Base;
use serde_json::{Value, json};

use crate::own_addresses::with_peer_id;
use crate::routing::gateways;
use crate::rpc::call::{RpcCall, json};
use crate::rpc::error::RpcError;
use crate::rpc::options::{COMMANDS, OptionSupportLevel};

pub(crate) fn version(call: &RpcCall) -> Response {
    let config = &call.served.config;
    json(&json!({
        "Version": config.release_for_kubo.as_ref().filter(|_| call.is_from_kubo()).unwrap_or(&config.release),
        "Commit": "",
        "Repo": REPO_VERSION,
        "System": format!("{}/{}", std::env::consts::ARCH, std::env::consts::OS),
        "Golang": "",
    }))
}

pub(crate) fn id(call: &RpcCall) -> Result<Response, RpcError> {
    let status = call.node().swarm().map(|swarm| swarm.status());
    let own = status.as_ref().map_or_else(|| call.served.peer_id(), |status| status.id.clone());
    let status = status.unwrap_or_default();
    if let Some(peer) = call.query.arguments().find(|peer| !peer.is_empty() && *peer != own) {
        return Err(RpcError::bad_request(format!("this node can report only its own id, not that of peer {peer:?}")));
    }
    Ok(json(&json!({
        "ID": own,
        "PublicKey": Base::Base64Pad.encode(&status.public_key),
        "Addresses": with_peer_id(&status),
        "AgentVersion": concat!("blockraft/", env!("CARGO_PKG_VERSION")),
        "Protocols": status.protocols,
    })))
}

/// The supported commands and options. IPFS WebUI looks here before it calls a command.
pub(crate) fn commands() -> Response {
    json(&command_tree("ipfs", ""))
}

/// `prefix` is the command's path with a trailing slash, or empty for the root.
fn command_tree(name: &str, prefix: &str) -> Value {
    let children: BTreeSet<_> =
        COMMANDS.keys().filter_map(|path| path.strip_prefix(prefix)?.split('/').next()).collect();
    let children = children.into_iter().map(|child| command_tree(child, &format!("{prefix}{child}/")));
    let rules = COMMANDS.get(prefix.trim_end_matches('/')).into_iter().flat_map(|signature| &signature.options);
    let options = rules
        .filter(|rule| matches!(rule.support, OptionSupportLevel::Honoured | OptionSupportLevel::Inert))
        .map(|rule| {
            let names = [&[rule.name], rule.aliases.as_slice()].concat();
            json!({ "Names": names })
        });
    json!({ "Name": name, "Subcommands": Vec::from_iter(children), "Options": Vec::from_iter(options) })
}

/// Returns the part of Kubo's configuration that clients use to find the node's addresses.
pub(crate) fn config(call: &RpcCall) -> Response {
    let id = call.node().swarm().map_or_else(|| call.served.peer_id(), |swarm| swarm.status().id);
    let gateway = gateways::own(&call.served).map(|url| {
        format!("/{}/{}/tcp/{}{}", url.family(), url.host, url.port, if url.has_tls { "/https" } else { "" })
    });
    json(&json!({ "Identity": { "PeerID": id }, "Addresses": { "Gateway": gateway } }))
}

/// Returns an empty list of remote pinning services, since a node never forwards pins.
pub(crate) fn remote_services() -> Response {
    json(&json!({ "RemoteServices": [] }))
}

pub(crate) fn repo_version() -> Response {
    json(&json!({ "Version": REPO_VERSION }))
}

/// The repository version that the RPC reports. Clients expect a number.
const REPO_VERSION: &str = "16";
