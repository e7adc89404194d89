//! Bazel's HTTP cache protocol. Every member serves all of it.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody};
use axum::extract::State;
use axum::http::header::{ALLOW, CONNECTION, CONTENT_LENGTH};
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use blockraft_flatfs::Flatfs;
use futures::StreamExt;
use serde_json::json;
use tokio::time::timeout;

use crate::cache::Cache;
use crate::error::Error;
use crate::records::{Usage, is_hash, usage};

/// Serves `/ac/HASH`, `/cas/HASH` and `/status`.
pub fn routes(cache: Arc<Cache<Flatfs>>) -> Router {
    Router::new().fallback(serve).with_state(cache)
}

/// Every request passes through here, so that no refusal leaves a body unread.
async fn serve(State(cache): State<Arc<Cache<Flatfs>>>, method: Method, uri: Uri, body: Body) -> Response {
    let mut body = body.into_data_stream();
    let mut response = respond(&cache, method, uri.path(), &mut body).await.into_response();
    if !body.is_end_stream() {
        // A client that waits for `100 Continue` never sends the body, so its next request would be mistaken for it.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        tokio::spawn(discard(body));
    }
    response
}

async fn respond(
    cache: &Arc<Cache<Flatfs>>,
    method: Method,
    path: &str,
    body: &mut BodyDataStream,
) -> Result<Response, Error> {
    if path == "/status" {
        return match method {
            Method::GET | Method::HEAD => status(cache).await,
            _ => Ok(wrong_method("GET, HEAD")),
        };
    }
    let name = entry_name(path)?;
    Ok(match method {
        Method::GET => {
            let (size, chunks) = cache.get(&name).await?;
            ([(CONTENT_LENGTH, size)], Body::from_stream(chunks)).into_response()
        }
        Method::HEAD => [(CONTENT_LENGTH, cache.size(&name).await?)].into_response(),
        Method::PUT => {
            let size = HttpBody::size_hint(body).exact().ok_or(Error::NoLength)?;
            cache.put(&name, size, body).await?.into_response()
        }
        Method::DELETE => (StatusCode::NO_CONTENT, cache.delete(&name).await?).into_response(),
        _ => wrong_method("GET, HEAD, PUT, DELETE"),
    })
}

/// Ignores what precedes `ac/` or `cas/`: clients keep the path of the URL that they were given.
fn entry_name(path: &str) -> Result<String, Error> {
    let mut segments = path.rsplit('/');
    let hash = segments.next().unwrap_or_default();
    let kind = segments.next().filter(|kind| matches!(*kind, "ac" | "cas")).ok_or(Error::BadPath)?;
    is_hash(hash).then(|| format!("{kind}/{hash}")).ok_or(Error::BadHash)
}

async fn status(cache: &Cache<Flatfs>) -> Result<Response, Error> {
    let Usage { limit, used, leased, .. } = cache.read(usage).await?;
    let role = format!("{:?}", cache.node.stats().state);
    Ok(Json(json!({ "role": role, "limit": limit, "used": used, "leased": leased })).into_response())
}

fn wrong_method(allowed: &'static str) -> Response {
    (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, allowed)], format!("use one of {allowed}\n")).into_response()
}

/// Many clients read the response only after they have sent the whole body. Closing the socket earlier would reset the
/// connection, and they would see a broken pipe instead of the status.
async fn discard(mut body: BodyDataStream) {
    while let Ok(Some(Ok(_))) = timeout(DISCARD_TIMEOUT, body.next()).await {}
}

/// How long a refused client may pause before its connection is closed.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);
