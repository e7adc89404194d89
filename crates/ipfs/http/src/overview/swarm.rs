//! The node's peer on the IPFS network for the web page: figures and problems.

use blockraft_node::Node;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::token::TokenScope;

/// Describes the swarm as JSON; `None` if the node has none. Only administrators get the texts of problems, which may
/// name files and private peers.
pub(crate) fn describe(node: &Node, caller: &Caller) -> Option<Value> {
    let status = node.swarm()?.status();
    let fetches = node.fetch_counts();
    let what = "This node has trouble on the IPFS network.";
    let mut problems: Vec<(&str, &str)> = status.problems.iter().map(|problem| (what, problem.as_str())).collect();
    if !caller.may(TokenScope::Admin) && !problems.is_empty() {
        problems = vec![(what, "Use a token with the admin scope to see the cause.")];
    }
    Some(json!({
        "id": status.id,
        "peers": status.peers,
        "dht_peers": status.dht_peers,
        "fetches_running": fetches.running,
        "fetches_stuck": fetches.stuck,
        "fetches_failed": fetches.failed,
        "fetched_bytes": fetches.bytes,
        "served_bytes": status.served_bytes,
        "announced": status.announced,
        "announce_backlog": status.announce_backlog,
        "problems": problems,
    }))
}
