//! Generates load on a running blockraft cluster, for fault tests and benchmarks.
//!
//! `cargo xtask cluster` and `bench` start the program and read the JSON lines that it prints. No other crate depends
//! on this one.
//!
//! - [`blockraft_history`] has the workload and the checker for blocks. The checker uses no server code.
//! - [`measure`] benchmarks a cluster or etcd. The example `block_member` serves a replicated block store to it, over
//!   the protocol of [`framed`].
//! - [`relay`] sits between a cluster and its clients, and turns loopback into a slow or lossy [`line`](mod@line).

pub mod car;
pub mod damage;
pub mod dataset;
pub mod etcd;
pub mod framed;
mod http_client;
pub mod kind;
pub mod line;
pub mod measure;
mod protobuf;
pub mod relay;
pub mod target;
pub mod uploads;
