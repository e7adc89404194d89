//! The routes of the API and the commands that owners may use. All others are refused.
//!
//! A handler that is listed here takes its pins from [`Caller::pins`](crate::caller::Caller::pins), and reveals nothing
//! about the whole cluster.

/// Whether an owner may use a path of the API.
pub(crate) fn allows_route(path: &str) -> bool {
    let is_below = |start: &str| path.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    ["/api/v0", "/pins", "/references", "/page/pins"].into_iter().any(is_below)
}

/// Whether an owner may use a command of the RPC.
pub(crate) fn allows_command(command: &str) -> bool {
    [BY_CID, OWN, PUBLIC].iter().any(|commands| commands.contains(&command))
}

/// The commands that read content whose CID the caller already knows.
const BY_CID: &[&str] = &[
    "block/get",
    "block/stat",
    "cat",
    "dag/export",
    "dag/get",
    "dag/resolve",
    "dag/stat",
    "get",
    "ls",
    "refs",
    "resolve",
];

/// Commands about the owner's uploads, pins and usage.
const OWN: &[&str] = &[
    "add",
    "block/put",
    "dag/import",
    "dag/put",
    "pin/add",
    "pin/ls",
    "pin/rm",
    "pin/update",
    "pin/verify",
    "repo/gc",
    "repo/stat",
    "stats/repo",
];

/// The commands that reveal only versions, or what any IPFS peer can learn.
const PUBLIC: &[&str] = &["id", "name/resolve", "repo/version", "version"];
