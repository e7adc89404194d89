//! The log position that a response reflects. Clients pass positions from node to node, so that they never read older
//! state than before.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use blockraft_node::{Consistency, Node};
use blockraft_types::{LogIndex, Position, Term};
use tokio::time::timeout;

use crate::handler_state::HandlerState;
use crate::quorum_failure::marked;
use crate::rpc::error::RpcError;
use crate::rpc::guard::{command_in, scope_of};
use crate::rpc::upload::drain_refused;
use crate::token::TokenScope;

/// Adds the log position header to every response, except for clients without access. For a read, this costs only a
/// lookup in the node's memory.
pub(crate) fn told(router: Router, served: &HandlerState) -> Router {
    let node = served.node.clone();
    let time_max = served.config.response_timeouts.position;
    router.layer(from_fn(move |request: Request, next: Next| {
        let node = node.clone();
        let may_write = may_write(&request);
        let is_asked = request.headers().contains_key(POSITION);
        async move {
            let mut response = next.run(request).await;
            let status = response.status();
            if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                return response;
            }
            // If the client asked for the log position, treat a failed command (status 500) as having run, because it
            // may have done some of its writes.
            let has_run = status.is_success() || (is_asked && status == StatusCode::INTERNAL_SERVER_ERROR);
            // After a write, get the position with a linearizable read, since this node may not have applied the
            // write's entry yet. If that read fails, omit the header rather than send an older position.
            let consistency = if may_write && has_run { Consistency::Linearizable } else { Consistency::Local };
            if let Ok(Ok(reflected)) = timeout(time_max, node.count(consistency)).await
                && let Ok(position) = HeaderValue::try_from(reflected.position.to_string())
            {
                response.headers_mut().insert(POSITION, position);
            }
            response
        }
    }))
}

/// Whether a request can change the cluster.
pub(crate) fn may_write(request: &Request) -> bool {
    let command = request.uri().path().strip_prefix("/api/v0/");
    !request.method().is_safe() && command.is_none_or(|path| scope_of(command_in(path).0) != TokenScope::Read)
}

/// Adds middleware that delays a request with a `Blockraft-Position` header until this node has applied the log up to
/// that position.
pub(crate) fn carried(router: Router<Arc<HandlerState>>, served: &Arc<HandlerState>) -> Router<Arc<HandlerState>> {
    let node = served.node.clone();
    router.layer(from_fn(move |request: Request, next: Next| {
        let node = node.clone();
        async move {
            let Some(demanded) = request.headers().get(POSITION) else { return next.run(request).await };
            let caught_up = match demanded.to_str().ok().and_then(parse) {
                Some(at_least) => catch_up(&node, at_least).await,
                None => Err((StatusCode::BAD_REQUEST, "Blockraft-Position must be TERM.INDEX, such as 7.1234\n")
                    .into_response()),
            };
            if let Err(refusal) = caught_up {
                let (parts, body) = request.into_parts();
                drain_refused(&parts.headers, body).await;
                return refusal;
            }
            next.run(request).await
        }
    }))
}

/// Waits until all later reads on this node reflect the log position `at_least`.
async fn catch_up(node: &Node, at_least: Position) -> Result<(), Response> {
    let caught_up = node.count(Consistency::Confirmed { at_least }).await;
    caught_up.map(|_| ()).map_err(|error| {
        let failure = RpcError::from(error).about(&format!("this node can't respond as of position {at_least} now"));
        marked(failure.kind(), failure.message().to_owned(), |message| {
            (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "1")], format!("{message}\n")).into_response()
        })
    })
}

fn parse(text: &str) -> Option<Position> {
    let (term, index) = text.split_once('.')?;
    Some(Position { term: Term(term.parse().ok()?), index: LogIndex(index.parse().ok()?) })
}

/// The position header, in both requests and responses.
const POSITION: HeaderName = HeaderName::from_static("blockraft-position");

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::parse;

    #[test]
    fn mutated_positions_survive_printing() {
        check_parser(&["7.1234", "0.18446744073709551615"], |bytes| {
            let position = parse(&String::from_utf8_lossy(bytes));
            position.inspect(|position| assert_eq!(parse(&position.to_string()), Some(*position))).is_some()
        });
    }
}
