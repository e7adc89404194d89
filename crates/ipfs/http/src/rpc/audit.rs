//! The commands that get a line in the audit log, and their outcomes.

use axum::http::Method;
use axum::http::request::Parts;
use blockraft_node::internal::{RequestLog, RequestRecord};

use crate::audit::{self, RequestLogRecord};
use crate::caller::Caller;
use crate::rpc::error::RpcError;
use crate::rpc::options::COMMANDS;
use crate::rpc::query::RpcQuery;

/// Begins the audit record, and gives the arguments to the request log.
pub(crate) fn begin(request: &Parts, caller: &Caller, command: &str, query: &RpcQuery) -> RequestRecord {
    // Record nothing for unsupported commands: some of Kubo's, such as `config`, have secrets among their arguments.
    if !COMMANDS.contains_key(command) {
        return RequestRecord::default();
    }
    let arguments = || Vec::from_iter(query.arguments().map(str::to_owned));
    if let Some(RequestLogRecord(record)) = request.extensions.get() {
        record.about(arguments);
    }
    if request.method != Method::POST || is_audited(command) == Some(false) {
        return RequestRecord::default();
    }
    let record = audit::begin(RequestLog::Audit, &request.extensions, || command.to_owned());
    audit::name(&record, caller);
    record.about(arguments);
    record
}

pub(crate) fn outcome<T>(result: &Result<T, RpcError>) -> String {
    result.as_ref().map_or_else(|failure| format!("error: {}", failure.message()), |_| "done".to_owned())
}

fn is_audited(command: &str) -> Option<bool> {
    Some(match command {
        "block/rm" | "pin/rm" | "pin/update" | "repo/gc" | "files/chroot" | "files/rm" => true,
        // Audited because they can overwrite content in MFS.
        "files/cp" | "files/mv" | "files/write" => true,
        "key/gen" | "key/rename" | "key/rm" | "name/publish" | "swarm/connect" | "swarm/disconnect" => true,
        "add" | "block/put" | "dag/import" | "dag/put" | "pin/add" => false,
        "files/chcid" | "files/chmod" | "files/mkdir" | "files/touch" => false,
        "block/get" | "block/stat" | "cat" | "dag/export" | "dag/get" | "dag/resolve" | "dag/stat" | "files/flush"
        | "files/ls" | "files/read" | "files/stat" | "get" | "id" | "key/list" | "key/ls" | "ls" | "name/resolve"
        | "pin/ls" | "pin/verify" | "refs" | "refs/local" | "repo/stat" | "repo/verify" | "repo/version"
        | "resolve" | "stats/repo" | "swarm/peers" | "version" => false,
        "commands" | "config/show" | "pin/remote/service/ls" | "stats/bw" => false,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::{COMMANDS, is_audited};

    #[test]
    fn each_command_is_audited_or_exempt() {
        for command in COMMANDS.keys() {
            assert!(is_audited(command).is_some(), "decide whether {command} is audited");
        }
        assert_eq!(is_audited("unheard/of"), None);
    }
}
