//! Reports the measurements of a [`RaftNode`](blockraft_raft::RaftNode) through the [`metrics`] facade.
//!
//! Install a recorder, such as that of `metrics-exporter-prometheus`, and then call [`connect`]. The metrics cover
//! requests by outcome, the log's size, replication lag, leader changes, stored, missing and repaired blocks, and the
//! latencies of applies, log syncs and snapshots. A metric that blockraft's IPFS node also has gets the same name, type
//! and labels.
//!
//! For another metrics system, call [`RaftNode::observe`](blockraft_raft::RaftNode::observe) instead.
//!
//! # Example
//!
//! ```
//! use blockraft_raft::{App, RaftNode};
//! use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
//!
//! /// Serve `render()` of the result at `/metrics`, and call its `run_upkeep()` every few seconds.
//! fn export<A: App>(node: &RaftNode<A>) -> Result<PrometheusHandle, Box<dyn std::error::Error>> {
//!     let builder = PrometheusBuilder::new().set_buckets(blockraft_raft_metrics::BUCKETS)?;
//!     let handle = builder.install_recorder()?;
//!     blockraft_raft_metrics::connect(node)?;
//!     Ok(handle)
//! }
//! ```
//!
//! `docs/rust/metrics.md` in the blockraft repository lists the metrics.

mod connection;
mod registry;
mod requests;
mod status;
mod stops;
mod store;
#[cfg(test)]
mod tests;

pub use connection::{BUCKETS, connect, connect_with_labels};
