//! This node as a provider over Bitswap.

use blockraft_blocks::Cid;
use blockraft_node::Node;
use serde_json::{Value, json};

use crate::routing::client::RoutingClient;
use crate::routing::filters::passes;

/// Returns the provider record of this node's IPFS peer. `None` if the block isn't shared, or the peer has no address
/// that the client may learn and that passes its filters.
pub(crate) async fn provider(node: &Node, cid: &Cid, client: RoutingClient, query: &str) -> Option<Value> {
    let swarm = node.swarm()?;
    let name = *cid.multihash()?;
    if !swarm.shares(name).await {
        return None;
    }
    let mut status = swarm.status();
    status.addresses.retain(|address| {
        // Extract the protocol names from a multiaddress such as `/ip4/HOST/tcp/PORT`.
        let parts: Vec<&str> = address.split('/').skip(1).step_by(2).collect();
        address.split('/').nth(2).is_some_and(|host| client.may_learn(host)) && passes(query, &parts, PROTOCOL)
    });
    (!status.addresses.is_empty())
        .then(|| json!({ "Schema": "peer", "ID": status.id, "Addrs": status.addresses, "Protocols": [PROTOCOL] }))
}

const PROTOCOL: &str = "transport-bitswap";
