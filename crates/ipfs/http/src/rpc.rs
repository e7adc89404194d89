//! The subset of Kubo's RPC that a cluster can serve: `POST /api/v0/…`.
//!
//! Responses, errors and options have the format that Kubo's clients expect. An absent block is reported immediately,
//! where Kubo would ask its network: only pins fetch.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::header::{CONTENT_DISPOSITION, TRAILER};
use axum::http::{HeaderValue, Request, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Router};
use tokio::time::timeout;

use crate::caller::Caller;
use crate::connections::timeouts::ARGUMENT_TIMEOUT;
use crate::gateway::headers::disposition;
use crate::handler_state::HandlerState;
use crate::token::TokenScope;

mod add;
mod add_limits;
mod add_lines;
mod add_options;
mod audit;
mod batch_failures;
mod block;
mod call;
mod car;
mod cat;
pub(crate) mod cid_text;
mod dag;
mod deadline;
pub(crate) mod error;
mod files;
mod follow;
mod get;
mod go_mode;
pub(crate) mod guard;
pub(crate) mod json;
mod key;
mod link_walk;
mod ls;
mod name;
mod node_info;
pub(crate) mod options;
mod output;
mod part_headers;
mod pin;
mod pin_adder;
mod pin_name;
pub(crate) mod pins;
mod pins_by_cid;
pub(crate) mod query;
mod refs;
mod repeat_limit;
mod repo;
mod revocation;
mod swarm;
mod unsupported;
pub(crate) mod upload;
mod upload_factory;
mod upload_rate;
mod uploaded_names;

#[cfg(test)]
mod tests;

use call::RpcCall;
use deadline::RequestDeadline;
use error::RpcError;
use options::{COMMANDS, CommandSignature};
use query::RpcQuery;
use upload::drain_refused;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/api/v0/{*command}", any(respond))
}

async fn respond(
    State(served): State<Arc<HandlerState>>,
    Extension(caller): Extension<Caller>,
    Path(path): Path<String>,
    request: Request<Body>,
) -> Response {
    let (parts, body) = request.into_parts();
    let (command, argument) = guard::command_in(&path);
    let mut query = RpcQuery::parse(parts.uri.query().unwrap_or_default());
    if let Some(argument) = argument {
        query = std::iter::once(("arg", argument.as_bytes())).chain(query.pairs()).collect();
    }
    let lacks_swarm = served.node.swarm().is_none() && unsupported::needs_swarm(command);
    // On a node without a swarm, a command that needs the swarm does nothing but return advice, so a token with the
    // scope `read` is enough.
    let scope = if lacks_swarm { TokenScope::Read } else { guard::scope_of(command) };
    let record = audit::begin(&parts, &caller, command, &query);
    if let Some(refusal) = guard::refusal(&parts, &caller, command, scope) {
        crate::audit::end(&record, refusal.status());
        drain_refused(&parts.headers, body).await;
        return refusal;
    }
    let call = RpcCall::new(served, caller, record.clone(), query, Request::from_parts(parts, body));
    let rest = call.body.clone();
    let file_name = call.query.text("filename").map(str::to_owned);
    let ignored = COMMANDS.get(command).and_then(|signature| signature.ignored(&call.query));
    let result = admit(command, call, lacks_swarm).await;
    match &result {
        _ if lacks_swarm => record.end(|| "refused: no swarm".to_owned()),
        // A streaming command may still be running, and writes its own outcome to the audit record.
        Ok(response) if response.headers().contains_key(TRAILER) => {}
        Ok(_) | Err(_) => record.end(|| audit::outcome(&result)),
    }
    let mut response = result.unwrap_or_else(IntoResponse::into_response);
    if let Some(Ok(names)) = ignored.map(HeaderValue::try_from) {
        response.headers_mut().insert(options::IGNORED, names);
    }
    if let Some(name) = file_name.filter(|_| matches!(command, "cat" | "get") && response.status().is_success()) {
        // Make browsers save the response, so that they never display an untrusted file under the RPC's origin.
        let value = HeaderValue::try_from(disposition("attachment", &name));
        response.headers_mut().extend(value.map(|value| (CONTENT_DISPOSITION, value)));
    }
    if !response.status().is_success() {
        rest.drain().await;
    }
    response
}

async fn admit(command: &str, mut call: RpcCall, lacks_swarm: bool) -> Result<Response, RpcError> {
    let Some(signature) = COMMANDS.get(command).filter(|_| !lacks_swarm) else {
        return Ok(unsupported::refusal(command).unwrap_or_else(unknown));
    };
    call.query = signature.admit(&call.query)?;
    call.deadline = RequestDeadline::after(call.query.timeout()?);
    call.deadline.clone().bound(run(command, signature, call)).await
}

async fn run(command: &str, signature: &CommandSignature, call: RpcCall) -> Result<Response, RpcError> {
    let call = if takes_list(command) {
        let late = |_| RpcError::too_slow(format!("the arguments didn't arrive within {ARGUMENT_TIMEOUT:?}"));
        timeout(ARGUMENT_TIMEOUT, call.with_sent_arguments()).await.map_err(late)??
    } else {
        call
    };
    signature.count_arguments(&call.query)?;
    if reads_content(command) {
        // Wait for the current cluster settings. Otherwise a member that lags, or has just started, would miss a
        // takedown.
        Box::pin(call.node().until_settings_hold()).await?;
    }
    match command {
        "add" => add::add(pin_name::checked(call, "pin-name").await?).await,
        "block/get" => block::get(call).await,
        "block/put" => block::put(call).await,
        "block/rm" => block::rm(call).await,
        "block/stat" => block::stat(call).await,
        "cat" => cat::cat(call).await,
        "commands" => Ok(node_info::commands()),
        "config/show" => Ok(node_info::config(&call)),
        "dag/export" => car::export(call).await,
        "dag/get" => dag::get(call).await,
        "dag/import" => car::import(call).await,
        "dag/put" => dag::put(call).await,
        "dag/resolve" => dag::resolve(call).await,
        "dag/stat" => dag::stat(call).await,
        "files/chroot" => files::change::chroot(call).await,
        "files/chcid" => files::change::chcid(call).await,
        "files/chmod" => files::change::chmod(call).await,
        "files/cp" => files::change::cp(call).await,
        "files/flush" => files::read::flush(call).await,
        "files/ls" => files::read::ls(call).await,
        "files/mkdir" => files::change::mkdir(call).await,
        "files/mv" => files::change::mv(call).await,
        "files/read" => files::read::read(call).await,
        "files/rm" => files::change::rm(call).await,
        "files/stat" => files::read::stat(call).await,
        "files/touch" => files::change::touch(call).await,
        "files/write" => files::change::write(call).await,
        "get" => get::get(call).await,
        "id" => node_info::id(&call),
        "key/gen" => key::generate(call).await,
        "key/list" | "key/ls" => key::ls(call).await,
        "key/rename" => key::rename(call).await,
        "key/rm" => key::rm(call).await,
        "ls" => ls::ls(call).await,
        "name/publish" => name::publish(call).await,
        "name/resolve" => name::resolve(call).await,
        "pin/add" => pin::add(pin_name::checked(call, "name").await?).await,
        "pin/ls" => pin::ls(call).await,
        "pin/remote/service/ls" => Ok(node_info::remote_services()),
        "pin/rm" => pin::rm(call).await,
        "pin/update" => pin::update(call).await,
        "pin/verify" => pin::verify(call).await,
        "refs" => refs::refs(call).await,
        "refs/local" => refs::local(call).await,
        "repo/gc" => repo::gc(call).await,
        "repo/stat" | "stats/repo" => repo::stat(call).await,
        "repo/verify" => repo::verify(call).await,
        "repo/version" => Ok(node_info::repo_version()),
        "resolve" => refs::resolve(call).await,
        "stats/bw" => Ok(swarm::bandwidth(&call)),
        "swarm/connect" => swarm::connect(call).await,
        "swarm/disconnect" => swarm::disconnect(call).await,
        "swarm/peers" => swarm::peers(&call),
        "version" => Ok(node_info::version(&call)),
        _ => Ok(unknown()),
    }
}

fn unknown() -> Response {
    (StatusCode::NOT_FOUND, "404 page not found\n").into_response()
}

/// Whether a command reveals the content of blocks.
fn reads_content(command: &str) -> bool {
    matches!(
        command,
        "block/get"
            | "block/stat"
            | "cat"
            | "dag/export"
            | "dag/get"
            | "dag/resolve"
            | "dag/stat"
            | "files/ls"
            | "files/read"
            | "get"
            | "ls"
            | "refs"
            | "resolve"
    )
}

/// Whether a command accepts further arguments in the request body. Commands that store files use the body for the
/// files.
fn takes_list(command: &str) -> bool {
    matches!(
        command,
        "block/get"
            | "block/rm"
            | "block/stat"
            | "cat"
            | "dag/export"
            | "dag/get"
            | "dag/resolve"
            | "dag/stat"
            | "get"
            | "key/rm"
            | "ls"
            | "pin/add"
            | "pin/ls"
            | "pin/rm"
            | "refs"
            | "resolve"
            | "swarm/connect"
            | "swarm/disconnect"
    )
}
