//! Pin requests at a node's pinning service, and their status.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use xtask::live::reply::Reply;
use xtask::live::wait;

use crate::clients::rpc::Rpc;
use crate::clients::swarm::peer::Peer;
use crate::clients::swarm::plan::TIMEOUT;

/// Runs `ipfs pin remote add` at `peer` for a shared pin, with further `options`.
pub(crate) fn remote_add(peer: &Peer, node: Rpc, cid: &str, options: &[&str]) -> Result<()> {
    let service = format!("node-{}", node.0.port());
    if !String::from_utf8_lossy(&peer.rpc.call("pin/remote/service/ls", &[])?).contains(&service) {
        peer.rpc.call(&format!("pin/remote/service/add?arg={service}&arg=http://{}&arg=any", node.0), &[])?;
    }
    let name = format!("public/{cid}");
    peer.ipfs(&[&["pin", "remote", "add", "--service", &service, "--name", &name], options, &[cid]].concat()).map(drop)
}

/// Requests a shared pin without waiting for its blocks.
pub(crate) fn request_pin(node: Rpc, cid: &str, origins: &[String]) -> Result<()> {
    let pin = json!({ "cid": cid, "name": format!("public/{cid}"), "origins": origins });
    request(node, "POST /pins", &pin.to_string()).map(drop)
}

/// What the service tells about the pin of `cid`.
pub(crate) fn status(node: Rpc, cid: &str) -> Result<Value> {
    let mut listed = request(node, &format!("GET /pins?cid={cid}&status=queued,pinning,pinned,failed"), "")?;
    listed.pointer_mut("/results/0").map(Value::take).with_context(|| format!("{cid} has no pin"))
}

/// Waits for the status `pinned`, also through an election.
pub(crate) fn until_pinned(node: Rpc, cid: &str, limit: Duration) -> Result<()> {
    let begun = Instant::now();
    loop {
        let told = status(node, cid);
        match told.as_ref().ok().and_then(|told| told["status"].as_str()) {
            Some("pinned") => return Ok(()),
            Some("failed") => bail!("the pin failed: {}", told?),
            _ if begun.elapsed() > limit => bail!("not pinned after {} s: {}", limit.as_secs(), told?),
            // Short times are measured with this.
            _ => wait::pause((begun.elapsed() / 20).clamp(Duration::from_millis(10), Duration::from_millis(500))),
        }
    }
}

pub(crate) fn request(node: Rpc, line: &str, body: &str) -> Result<Value> {
    let request = format!("{line} | Authorization: Bearer any | Content-Type: application/json");
    let reply = Reply::send(node.0, &request, body.as_bytes(), TIMEOUT)?;
    ensure!(reply.status < 300, "{line}: {} {}", reply.status, reply.text());
    if line.starts_with("DELETE ") && reply.body.is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_slice(&reply.body).with_context(|| format!("{line}: no JSON"))
}
