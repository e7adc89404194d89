//! Commands of Kubo that a node doesn't serve, each with what to do instead.

use axum::http::StatusCode;
use axum::response::Response;

use crate::rpc::error::RpcError;
use crate::rpc::json::json;

/// The error response for a Kubo command that isn't supported. Kubo's command line would drop the text of a response
/// with status 404.
pub(crate) fn refusal(command: &str) -> Option<Response> {
    let failure = RpcError::new(format!("blockraft has no `ipfs {}`: {}", command.replace('/', " "), advice(command)?));
    Some(json(StatusCode::NOT_IMPLEMENTED, &failure.to_json()))
}

pub(crate) fn advice(command: &str) -> Option<&'static str> {
    if needs_swarm(command) {
        return Some(NO_SWARM);
    }
    let covers =
        |known: &&str| command.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    COUNTERPARTS.iter().find(|(commands, _)| commands.iter().any(covers)).map(|(_, advice)| *advice)
}

/// Whether only a node with a swarm serves the command.
pub(crate) fn needs_swarm(command: &str) -> bool {
    matches!(
        command,
        "key/gen" | "key/rename" | "key/rm" | "name/publish" | "name/resolve" | "swarm/connect" | "swarm/disconnect"
    )
}

pub(crate) const NO_SWARM: &str =
    "this node has joined no IPFS network; docs/use/swarm.md has the settings, such as swarm_bootstrap";

/// Unsupported commands, with advice on what to use instead. The first row that lists the command, or a parent command,
/// applies.
const COUNTERPARTS: [(&[&str], &str); 15] = [
    (&["config"], "settings are in the node's blockraft.toml, and take effect at the next start"),
    (
        &["shutdown"],
        "send SIGTERM to `blockraft serve`; `blockraft members can-stop ID` tells whether the cluster can spare the node",
    ),
    (&["log"], "a node logs to standard error; for more, set RUST_LOG or use `blockraft serve --verbose`"),
    (&["diag", "stats", "version/deps"], "use `blockraft status`, or the metrics at /metrics"),
    (
        &["repo/migrate", "update", "version/check"],
        "install the new release node by node; stored data needs no manual migration",
    ),
    (&["repo/ls"], "use `ipfs refs local`, or `blockraft ls`"),
    (&["mount"], "use `ipfs files`, or copy a directory with `blockraft get CID/`"),
    (&["object"], "change directories with `ipfs files`, and read blocks with `ipfs dag get`"),
    (&["filestore"], "the cluster keeps its own copy of every file: use `ipfs add`"),
    (&["pin/remote"], "the cluster is a pinning service itself, at /pins: add that address to another Kubo"),
    (&["name", "key"], "use `blockraft name` and `blockraft key`; see docs/use/names.md"),
    (
        &["swarm", "bootstrap", "ping"],
        "IPFS peers are settings, such as swarm_bootstrap in docs/use/swarm.md; for members, see `blockraft status`",
    ),
    (
        &["routing", "dht", "provide", "bitswap"],
        "the settings in docs/use/swarm.md share and announce content, and the gateway serves /routing/v1",
    ),
    (&["cid", "multibase", "commands/completion"], "the command needs no node: run the command without --api"),
    (&["p2p", "pubsub"], "there is no equivalent command"),
];
