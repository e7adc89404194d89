//! Metrics for Prometheus.

mod bucket;
mod page;
mod swarm;
mod text;
mod usage;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;
use tokio::time::timeout;

use crate::handler_state::HandlerState;
use crate::metrics::page::{NodeMeasurements, page};
use crate::metrics::usage::PinCount;
use crate::overview::{has_spare_voter, last_backup};
use crate::tls::TlsCertificate;

pub(crate) fn routes() -> Router<Arc<HandlerState>> {
    Router::new().route("/metrics", get(metrics))
}

async fn metrics(State(served): State<Arc<HandlerState>>) -> impl IntoResponse {
    let node = &served.node;
    let time_max = served.config.response_timeouts.catalog;
    let verdict = node.cluster_health().await.verdict.clone();
    let measured = NodeMeasurements {
        has_spare_voter: has_spare_voter(node, &verdict),
        verdict,
        put_times: node.put_times(),
        scrub: node.scrub_status(),
        audit: timeout(time_max, node.catalog_audit()).await.ok().and_then(Result::ok),
        gets: node.gets(),
        last_backup: last_backup(node, time_max).await,
        is_expiry_paused: timeout(time_max, node.is_pin_expiry_paused()).await.ok().and_then(Result::ok),
        bucket: node.bucket_status(),
        swarm: node.swarm().map(|swarm| (swarm.status(), node.fetch_counts())),
        health: node.health().await,
        certificate_ends: node.certificate_ends(),
        https_end: served.config.tls.as_ref().and_then(TlsCertificate::end),
        is_insecure: served.config.insecure,
        overloads: served.overloads.load(Ordering::Relaxed),
        memory_budget: node.memory_budget().clone(),
        traffic: Arc::clone(&served.traffic),
        pins: timeout(time_max, PinCount::of(node)).await.ok().flatten(),
    };
    let page = page(env!("CARGO_PKG_VERSION"), &node.status(), &measured);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], page)
}
