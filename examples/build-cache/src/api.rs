//! Bazel's HTTP cache protocol. Every member serves all of it.

use std::sync::Arc;

use axum::body::{Body, HttpBody};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_LENGTH;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use blockraft_flatfs::Flatfs;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cache::Cache;
use crate::error::Error;
use crate::records::{Usage, usage};

/// The routes `/ac/HASH`, `/cas/HASH` and `/status`.
pub fn routes(cache: Arc<Cache<Flatfs>>) -> Router {
    Router::new()
        .route("/{kind}/{hash}", get(download).head(size).put(upload).delete(delete))
        .route("/status", get(status))
        .with_state(cache)
}

type Shared = State<Arc<Cache<Flatfs>>>;

#[derive(Deserialize)]
struct Entry {
    kind: String,
    hash: String,
}

impl Entry {
    fn name(&self) -> Result<String, Error> {
        if !matches!(self.kind.as_str(), "ac" | "cas") {
            return Err(Error::NotFound);
        }
        if self.hash.len() != 64 || !self.hash.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f')) {
            return Err(Error::BadHash);
        }
        Ok(format!("{}/{}", self.kind, self.hash))
    }
}

async fn download(State(cache): Shared, Path(entry): Path<Entry>) -> Result<impl IntoResponse, Error> {
    let (size, chunks) = cache.get(&entry.name()?).await?;
    Ok(([(CONTENT_LENGTH, size)], Body::from_stream(chunks)))
}

async fn size(State(cache): Shared, Path(entry): Path<Entry>) -> Result<impl IntoResponse, Error> {
    let (_, object) = cache.find(&entry.name()?).await?;
    Ok([(CONTENT_LENGTH, object.size)])
}

async fn upload(State(cache): Shared, Path(entry): Path<Entry>, body: Body) -> Result<(), Error> {
    let name = entry.name()?;
    let size = body.size_hint().exact().ok_or(Error::NoLength)?;
    cache.put(&name, size, body.into_data_stream()).await
}

async fn delete(State(cache): Shared, Path(entry): Path<Entry>) -> Result<StatusCode, Error> {
    cache.delete(&entry.name()?).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn status(State(cache): Shared) -> Result<Json<Value>, Error> {
    let Usage { limit, used, leased, .. } = cache.read(usage).await?;
    let role = format!("{:?}", cache.node.stats().state);
    Ok(Json(json!({ "role": role, "limit": limit, "used": used, "leased": leased })))
}
