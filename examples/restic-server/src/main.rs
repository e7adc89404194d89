//! Serves one replicated repository over restic's REST protocol, version 2. It has no authentication.

use std::{env, fs};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, RANGE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use blockraft::blobs::{BlobError, Blobs, ByteRange, Condition, PlainBlobs};
use blockraft::blocks::StoreResult;
use blockraft::quic::Quic;
use blockraft::{DurableMember, NodeId};
use futures::TryStreamExt;
use ring::digest::{Context, SHA256};

#[tokio::main]
async fn main() -> StoreResult<()> {
    tracing_subscriber::fmt::init();
    let arguments = Vec::from_iter(env::args().skip(1));
    let [directory, command @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let secret = fs::read("cluster.secret").map_err(|error| format!("can't read cluster.secret: {error}"))?;
    let address = env::var("LISTEN").unwrap_or_else(|_| "127.0.0.1:8000".to_owned());
    let listener =
        tokio::net::TcpListener::bind(&address).await.map_err(|error| format!("LISTEN={address}: {error}"))?;
    let member = DurableMember::new(directory, Quic::from_secret(secret)?).with_state::<PlainBlobs>();
    let node = match command {
        [verb] if verb == "open" => member.open().await?,
        [verb, id, members] if verb == "create" => member.create(NodeId(id.parse()?), members).await?,
        _ => return Err(USAGE.into()),
    };
    let this_node = node.clone();
    let routes = Router::new()
        .route("/", post(async || ())) // creates the repository, which needs no directories
        .route("/config", get(download).head(size).post(upload).delete(delete))
        .route("/{kind}/{hash}", get(download).head(size).post(upload).delete(delete))
        .route("/{kind}/", get(list))
        .route("/role", get(async move || format!("{:?}", this_node.stats().state)));
    tokio::select! {
        result = axum::serve(listener, routes.with_state(Blobs::new(&node))) => Ok(result?),
        error = node.stopped() => Err(error.into()),
    }
}

async fn list(State(blobs): State<Blobs>, uri: Uri) -> Result<impl IntoResponse, Refusal> {
    let prefix = uri.path();
    // The names are hexadecimal, so they need no escaping.
    let files = blobs
        .list(prefix)
        .map_ok(|blob| format!(r#"{{"name":"{}","size":{}}}"#, &blob.name[prefix.len()..], blob.size));
    let files: Vec<_> = files.try_collect().await.map_err(refusal)?;
    Ok(([(CONTENT_TYPE, "application/vnd.x.restic.rest.v2")], format!("[{}]", files.join(","))))
}

async fn size(State(blobs): State<Blobs>, uri: Uri) -> Result<impl IntoResponse, Refusal> {
    Ok([(CONTENT_LENGTH, blobs.head(uri.path()).await.map_err(refusal)?.size)])
}

async fn download(State(blobs): State<Blobs>, uri: Uri, headers: HeaderMap) -> Result<Response, Refusal> {
    let range = headers.get(RANGE).and_then(|range| parse_range(range.to_str().ok()?));
    let download = blobs.get_range(uri.path(), range.clone().unwrap_or(ByteRange::From(0))).await.map_err(refusal)?;
    let sent = download.range();
    if sent.is_empty() && download.info().size > 0 {
        return Err((StatusCode::RANGE_NOT_SATISFIABLE, "the range must include at least one byte".to_owned()));
    }
    let is_partial = range.is_some() && !sent.is_empty();
    let part = is_partial
        .then(|| [(CONTENT_RANGE, format!("bytes {}-{}/{}", sent.start, sent.end - 1, download.info().size))]);
    let status = if is_partial { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
    Ok((status, part, [(CONTENT_LENGTH, sent.end - sent.start)], Body::from_stream(download)).into_response())
}

/// HTTP lets a server ignore a range that it doesn't understand.
fn parse_range(header: &str) -> Option<ByteRange> {
    match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", length) => Some(ByteRange::Suffix(length.parse().ok()?)),
        (first, "") => Some(ByteRange::From(first.parse().ok()?)),
        (first, last) => Some(ByteRange::Bounded(first.parse().ok()?..last.parse::<u64>().ok()?.saturating_add(1))),
    }
}

async fn upload(State(blobs): State<Blobs>, uri: Uri, body: Body) -> Result<(), Refusal> {
    let mut hasher = Context::new(&SHA256);
    let mut upload =
        blobs.upload(body.into_data_stream().inspect_ok(|bytes| hasher.update(bytes))).await.map_err(refusal)?;
    let hash = String::from_iter(hasher.finish().as_ref().iter().map(|byte| format!("{byte:02x}")));
    let is_named_by_hash = uri.path().ends_with(&format!("/{hash}"));
    if !is_named_by_hash && uri.path() != "/config" {
        return Err((StatusCode::BAD_REQUEST, format!("the file's name must be its SHA-256, {hash}")));
    }
    match upload.commit(uri.path(), Condition::IfAbsent).await {
        Err(BlobError::AlreadyExists { .. }) if is_named_by_hash => Ok(()), // a retry, with the same bytes
        result => result.map(drop).map_err(refusal),
    }
}

async fn delete(State(blobs): State<Blobs>, uri: Uri) -> Result<(), Refusal> {
    match blobs.delete(uri.path(), Condition::Always).await {
        Err(BlobError::NotFound { .. }) => Ok(()), // perhaps a retry
        result => result.map_err(refusal),
    }
}

fn refusal(error: BlobError) -> Refusal {
    let status = match error {
        BlobError::NotFound { .. } => StatusCode::NOT_FOUND,
        BlobError::AlreadyExists { .. } => StatusCode::FORBIDDEN,
        BlobError::InvalidRange { .. } => StatusCode::RANGE_NOT_SATISFIABLE,
        BlobError::InvalidName { .. } | BlobError::Body(_) => StatusCode::BAD_REQUEST,
        _ => StatusCode::SERVICE_UNAVAILABLE, // restic retries
    };
    (status, error.to_string())
}

type Refusal = (StatusCode, String);

const USAGE: &str = "usage: [LISTEN=HOST:PORT] restic-server DIRECTORY (create ID MEMBERS | open)";
