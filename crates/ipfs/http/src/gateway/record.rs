//! Signed IPNS records, for the gateway and for delegated routing.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_files::dag::path::ContentPath;

use crate::gateway::conditions::is_known;
use crate::gateway::error::GatewayError;
use crate::gateway::headers::disposition;
use crate::gateway::query::GatewayQuery;
use crate::gateway::resolved_name::{check_denylist, refusal, swarm_of};
use crate::gateway::site::limit_age;
use crate::handler_state::HandlerState;
use crate::visibility::BlockVisibility;

/// Serves `/routing/v1/ipns/NAME`.
pub(crate) async fn routed(
    State(served): State<Arc<HandlerState>>,
    Path(name): Path<String>,
    request: Parts,
) -> Response {
    serve(&served, &name, &request).await
}

pub(crate) async fn serve(served: &HandlerState, name: &str, request: &Parts) -> Response {
    let (mut response, age) = match find(served, name, BlockVisibility::of(served, request)).await {
        Ok((record, ttl)) => (respond(record, name, request), ttl),
        Err(refusal) => (refusal.into_response(), Duration::ZERO),
    };
    limit_age(response.headers_mut(), age);
    response.headers_mut().append(header::VARY, HeaderValue::from_static("Accept"));
    response
}

async fn find(
    served: &HandlerState,
    name: &str,
    visibility: BlockVisibility,
) -> Result<(Vec<u8>, Duration), GatewayError> {
    check_denylist(served, name, "")?;
    let swarm = swarm_of(&served.node)?;
    if name.contains('/') {
        return Err(GatewayError::new(StatusCode::BAD_REQUEST, "an IPNS record has no paths: ask for the name alone"));
    }
    let found = swarm.record(name).await;
    if visibility == BlockVisibility::Shared {
        // Return the same 404 for a failed lookup and for unshared content: a record reveals a CID, and the real error
        // would reveal which IPNS names belong to the cluster.
        let hidden = || GatewayError::new(StatusCode::NOT_FOUND, "no public record of this name");
        let path: ContentPath =
            found.as_ref().ok().and_then(|(value, _)| value.path.parse().ok()).ok_or_else(hidden)?;
        if !visibility.includes_root(served, &path.root).await.unwrap_or(false) {
            return Err(hidden());
        }
    }
    found.map(|(value, record)| (record, value.ttl)).map_err(refusal)
}

fn respond(record: Vec<u8>, name: &str, request: &Parts) -> Response {
    let etag = format!("\"{}\"", Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, &record)));
    if is_known(&request.headers, &etag) {
        return (StatusCode::NOT_MODIFIED, [(header::ETAG, etag)]).into_response();
    }
    let query = GatewayQuery::parse(request.uri.query().unwrap_or_default());
    let usual = format!("{name}.ipns-record");
    let attachment = disposition("attachment", query.filled("filename").unwrap_or(&usual));
    let headers = [
        (header::CONTENT_TYPE, "application/vnd.ipfs.ipns-record"),
        (header::CONTENT_DISPOSITION, attachment.as_str()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::ETAG, etag.as_str()),
    ];
    (headers, record).into_response()
}
