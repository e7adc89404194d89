//! Whether the node lives, and whether it can serve.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use blockraft_node::Consistency;
use tokio::time::{Instant, timeout_at};

use crate::served::Served;

pub(crate) fn routes() -> Router<Arc<Served>> {
    Router::new().route("/health", get("alive\n")).route("/ready", get(ready))
}

/// Ready means: a leader answers, and the node has applied what was committed before the request. A node that
/// alone can't read the bucket isn't ready, and neither is a cluster that was replaced.
async fn ready(State(served): State<Arc<Served>>) -> (StatusCode, String) {
    let unready = |reason: String| (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n"));
    if served.node.current_leader().is_none() {
        return unready("the node knows no leader".to_owned());
    }
    if served.node.lacks_bucket_alone() {
        // Anybody may ask, so the cause stays out.
        return unready("other members can read the bucket, and this one can't: see `blockraft bucket status`".into());
    }
    let deadline = Instant::now() + PATIENCE;
    match timeout_at(deadline, served.node.count(Consistency::Linearizable)).await {
        Ok(Ok(_)) => match timeout_at(deadline, served.node.is_replaced()).await {
            Ok(false) => (StatusCode::OK, "ready\n".to_owned()),
            Ok(true) => unready("this cluster was replaced: see `blockraft bucket status`".to_owned()),
            Err(_) => unready("the node is checking the bucket".to_owned()),
        },
        Ok(Err(error)) => unready(error.to_string()),
        Err(_) => unready(format!("the node isn't up to date, or no leader responded within {PATIENCE:?}")),
    }
}

/// The time for an answer of the leader. Supervisors give up after a second as a rule.
const PATIENCE: Duration = Duration::from_millis(900);
