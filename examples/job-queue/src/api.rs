//! The HTTP routes for producers and workers. Every member serves all of them.

use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use blockraft_raft::Request;
use serde::Deserialize;
use serde_json::json;
use tokio::task::block_in_place;
use tokio::time::{Instant, timeout_at};

use crate::clock::now_ms;
use crate::command::{Command, Job, Reply};
use crate::error::{HttpError, HttpResult};
use crate::queue::{Node, Queue};

const IDEMPOTENCY_KEY: &str = "idempotency-key";
const PAYLOAD_BYTES_MAX: usize = 1 << 20;
const WAIT_MS_MAX: u64 = 60_000;

/// The routes under `/jobs` and `/leases`.
pub fn routes() -> Router<Node> {
    Router::new()
        .route("/jobs", post(submit))
        .route("/jobs/{id}", get(show).delete(cancel))
        .route("/jobs/{id}/complete/{attempt}", post(complete))
        .route("/leases", post(lease))
        .layer(DefaultBodyLimit::max(PAYLOAD_BYTES_MAX))
}

async fn submit(State(node): State<Node>, headers: HeaderMap, payload: String) -> HttpResult<Reply> {
    execute(&node, &headers, Command::Submit { payload }).await
}

async fn complete(
    State(node): State<Node>,
    Path((id, attempt)): Path<(u64, u64)>,
    headers: HeaderMap,
) -> HttpResult<Reply> {
    execute(&node, &headers, Command::Complete { id, attempt }).await
}

async fn cancel(State(node): State<Node>, Path(id): Path<u64>, headers: HeaderMap) -> HttpResult<Reply> {
    execute(&node, &headers, Command::Cancel { id }).await
}

async fn execute(node: &Node, headers: &HeaderMap, command: Command) -> HttpResult<Reply> {
    let request = match headers.get(IDEMPOTENCY_KEY) {
        Some(key) => Request::new(key, command),
        None => command.into(),
    };
    Ok(node.append_entry(request).await??)
}

async fn show(State(node): State<Node>, Path(id): Path<u64>) -> HttpResult<Json<Job>> {
    let job = node.read_blocking(move |queue| queue.read(|view| view.job(id))).await??;
    job.map(Json).ok_or_else(no_job)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaseOptions {
    /// How long the worker may keep the job.
    lease_ms: u32,
    /// How long to wait if no job is ready.
    #[serde(default)]
    wait_ms: u64,
}

async fn lease(
    State(node): State<Node>,
    Query(LeaseOptions { lease_ms, wait_ms }): Query<LeaseOptions>,
    headers: HeaderMap,
) -> HttpResult<Response> {
    if headers.contains_key(IDEMPOTENCY_KEY) {
        let message = "omit the idempotency key: if the response is lost, the lease expires";
        return Err(HttpError::new(StatusCode::BAD_REQUEST, message));
    }
    if wait_ms > WAIT_MS_MAX {
        return Err(HttpError::new(StatusCode::BAD_REQUEST, format!("wait_ms must be at most {WAIT_MS_MAX}")));
    }

    let deadline = Instant::now() + Duration::from_millis(wait_ms);
    while job_is_ready(&node, deadline).await? {
        let command = Command::Lease { until_ms: now_ms() + u64::from(lease_ms) };
        let reply = node.append_entry(command.into()).await??;
        if reply != Reply::NoJob {
            return Ok(reply.into_response());
        }
        // Another worker was faster.
        if Instant::now() >= deadline {
            break;
        }
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Waits for a job without writing to the log.
async fn job_is_ready(node: &Node, deadline: Instant) -> HttpResult<bool> {
    let next_ready = |queue: &Queue| queue.read(|view| view.next_ready());
    let wait = node.wait_for(|queue| block_in_place(|| next_ready(queue)).transpose());
    let id = match timeout_at(deadline, wait).await {
        Ok(id) => Some(id??),
        // This member may be lagging or cut off. Only a linearizable read proves that no job is ready.
        Err(_timeout) => node.read_blocking(move |queue| next_ready(queue)).await??,
    };
    Ok(id.is_some())
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        match self {
            Self::Submitted(id) => (StatusCode::CREATED, Json(json!({ "id": id }))).into_response(),
            Self::Leased(job) => Json(job).into_response(),
            Self::Done => StatusCode::NO_CONTENT.into_response(),
            Self::NoJob => no_job().into_response(),
            Self::LeaseLost => HttpError::new(StatusCode::CONFLICT, "this attempt holds no lease").into_response(),
        }
    }
}

fn no_job() -> HttpError {
    HttpError::new(StatusCode::NOT_FOUND, "no such job")
}
