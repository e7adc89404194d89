//! The node's peers on the IPFS network: `swarm/peers`, `swarm/connect`, `swarm/disconnect` and `stats/bw`.

use std::collections::BTreeMap;
use std::time::Instant;

use axum::response::Response;
use blockraft_node::swarm::{SwarmErrorKind, SwarmPeer};
use serde_json::json;

use crate::rpc::call::{RpcCall, json};
use crate::rpc::error::RpcError;

pub(crate) fn peers(call: &RpcCall) -> Result<Response, RpcError> {
    let is_verbose = call.query.flag("verbose", false)?;
    let tells_direction = call.query.flag("direction", false)? || is_verbose;
    let identifies = call.query.flag("identify", false)?;
    let mut peers = call.node().swarm().map(|swarm| swarm.peers()).unwrap_or_default();
    peers.sort_unstable_by(|one, other| (&one.address, &one.id).cmp(&(&other.address, &other.id)));
    let told = |peer: SwarmPeer| {
        let mut told = json!({ "Addr": peer.address, "Peer": peer.id });
        if tells_direction {
            told["Direction"] = if peer.is_inbound { INBOUND } else { OUTBOUND }.into();
        }
        if is_verbose {
            // Kubo's text for an unmeasured latency. IPFS WebUI fails without the field.
            told["Latency"] = "n/a".into();
        }
        if identifies {
            // The node keeps no other Identify data of a peer.
            told["Identify"] = json!({ "ID": peer.id });
        }
        told
    };
    Ok(json(&json!({ "Peers": Vec::from_iter(peers.into_iter().map(told)) })))
}

/// Serves `stats/bw`: the totals and rates of the bytes of fetched and served blocks.
pub(crate) fn bandwidth(call: &RpcCall) -> Response {
    let fetched = call.node().fetch_counts().bytes;
    let served = call.node().swarm().map_or(0, |swarm| swarm.status().served_bytes);
    let [rate_in, rate_out] = call.served.bandwidth.lock().rates(Instant::now(), [fetched, served]);
    json(&json!({ "TotalIn": fetched, "TotalOut": served, "RateIn": rate_in, "RateOut": rate_out }))
}

/// Serves `swarm/connect`. As in Kubo, one working address per peer is enough. An unreachable peer doesn't stop the
/// attempts for the other peers.
pub(crate) async fn connect(call: RpcCall) -> Result<Response, RpcError> {
    let swarm = call.swarm()?;
    let mut lines = Vec::new();
    let mut failures = Vec::new();
    let mut is_invalid = true;
    for (peer, addresses) in by_peer(&call)? {
        let mut connected = None;
        let mut errors = Vec::new();
        for address in addresses {
            match swarm.connect(&address).await {
                Ok(id) => {
                    connected = Some(id);
                    break;
                }
                Err(error) => errors.push(error),
            }
        }
        let Some(id) = connected else {
            let reasons: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
            failures.push(format!("connect {peer} failure: {}", reasons.join("; ")));
            is_invalid &= errors.iter().all(|error| error.kind == SwarmErrorKind::Invalid);
            continue;
        };
        lines.push(format!("connect {id} success"));
    }
    if !failures.is_empty() {
        let message = [failures, lines].concat().join("; ");
        return Err(if is_invalid { RpcError::bad_request(message) } else { RpcError::new(message) });
    }
    Ok(json(&json!({ "Strings": lines })))
}

/// Serves `swarm/disconnect`. As in Kubo, a peer that isn't connected gets a line in the output, and doesn't fail the
/// command.
pub(crate) async fn disconnect(call: RpcCall) -> Result<Response, RpcError> {
    let swarm = call.swarm()?;
    let mut lines = Vec::new();
    for (peer, addresses) in by_peer(&call)? {
        let Some(address) = addresses.first() else { continue };
        lines.push(match swarm.disconnect(address).await {
            Ok(id) => format!("disconnect {id} success"),
            Err(error) if error.kind == SwarmErrorKind::Absent => format!("disconnect {peer} failure: {error}"),
            Err(error) => return Err(error.into()),
        });
    }
    Ok(json(&json!({ "Strings": lines })))
}

/// Groups the arguments, which are multiaddresses, by the peer id at their end. An address without a peer id forms its
/// own group.
fn by_peer(call: &RpcCall) -> Result<BTreeMap<String, Vec<String>>, RpcError> {
    let mut peers = BTreeMap::<_, Vec<_>>::new();
    for address in call.query.some_arguments()? {
        let peer = address.rsplit_once("/p2p/").map_or(address.as_str(), |(_, peer)| peer).to_owned();
        peers.entry(peer).or_default().push(address);
    }
    Ok(peers)
}

/// The numbers that go-libp2p uses for a connection's direction.
const INBOUND: u8 = 1;
const OUTBOUND: u8 = 2;
