//! Metrics for Prometheus.

mod page;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Router;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use axum::routing::get;

use crate::metrics::page::{Measured, page};
use crate::overview::free_bytes;
use crate::served::Served;
use crate::tls::Tls;

pub(crate) fn routes() -> Router<Arc<Served>> {
    Router::new().route("/metrics", get(metrics))
}

async fn metrics(State(served): State<Arc<Served>>) -> impl IntoResponse {
    let node = &served.node;
    let measured = Measured {
        put_times: node.put_times(),
        scrub: node.scrub_status(),
        gets: node.gets(),
        free_bytes: free_bytes(&served).await,
        certificate_ends: node.certificate_ends(),
        https_end: served.config.tls.as_ref().and_then(Tls::end),
        is_insecure: served.config.insecure,
        overloads: served.overloads.load(Ordering::Relaxed),
    };
    let page = page(env!("CARGO_PKG_VERSION"), &node.status(), &measured);
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], page)
}
