//! Serves the member's metrics to Prometheus. This works with any `App`.

use std::future::ready;
use std::time::Duration;

use anyhow::Result;
use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use blockraft_raft::{App, RaftNode};
use metrics_exporter_prometheus::PrometheusBuilder;
use tokio::time::sleep;

const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Installs the process's recorder, connects `node` to it, and returns the route `/metrics`. Fails on a second call.
pub fn routes<A: App>(node: &RaftNode<A>) -> Result<Router<RaftNode<A>>> {
    // Without buckets, the exporter reports summaries, which can't be aggregated across members.
    let recorder = PrometheusBuilder::new().set_buckets(blockraft_raft_metrics::BUCKETS)?.install_recorder()?;
    blockraft_raft_metrics::connect(node)?;

    // The exporter keeps every histogram sample in memory until the next scrape or upkeep.
    let upkeep = recorder.clone();
    tokio::spawn(async move {
        loop {
            sleep(UPKEEP_INTERVAL).await;
            upkeep.run_upkeep();
        }
    });

    Ok(Router::new().route("/metrics", get(move || ready(([(CONTENT_TYPE, TEXT_FORMAT)], recorder.render())))))
}
