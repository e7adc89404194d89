//! Drives a running blockraft cluster, and judges whether its answers keep the cluster's promises.
//!
//! The load generator is a separate program, not a part of the cluster. It uses the client and no server code, so that
//! a mistake of the server can't hide in its own judge. `cargo xtask demo`, `cluster` and `bench` start the program and
//! read the printed lines of JSON.
//!
//! ```text
//!   workload ┐                                   ┌ never_deleted
//!   store    ├─▶ client  ─▶ cluster              ├ linearizable ◀─ register
//!   verify   ┘      │                            ├ positions
//!                   └──────▶ history ─▶ judge ───┴ confirmed
//! ```
//!
//! # Where it stands
//!
//! Floor 7: on `blockraft-client` for clusters, and on `blockraft-transport-quic` to measure the network alone.
//! [`pipe`] also uses a node's block store: it is the baseline for a cluster's puts, and takes no part in judging. No
//! other crate depends on this one.
//!
//! [`files`] has a load and a judge of its own, for files, pins and references.
//!
//! [`relay`] stands between a cluster and its clients, and makes loopback a slow or lossy [`line`](mod@line).
//!
//! # Example
//!
//! ```
//! use blockraft_load::history::Operation;
//! use blockraft_load::judge::{Fault, judge};
//!
//! let lines = [
//!     r#"{"client":1,"action":"put","key":"12ab","bytes":5,"invoked":0,"returned":9,
//!         "result":"done","position":{"term":1,"index":4},"effect":"created"}"#,
//!     r#"{"client":2,"action":"get","key":"12ab","consistency":"linearizable","invoked":10,"returned":12,
//!         "result":"done","position":{"term":1,"index":4},"effect":"absent"}"#,
//! ];
//! let history: Vec<Operation> = lines.map(|line| serde_json::from_str(line)).into_iter().collect::<Result<_, _>>()?;
//! let verdict = judge(&history);
//! assert_eq!(verdict.faults.keys().collect::<Vec<_>>(), [&Fault::Lost, &Fault::NotLinearizable]);
//! # Ok::<(), serde_json::Error>(())
//! ```
//!
//! # What it promises
//!
//! 1. An operation whose answer was lost is recorded as unknown for ever, and excuses every effect that it may have
//!    had.
//! 2. An operation is recorded as refused only when the client was told that it surely did not happen.
//! 3. A verdict is clean only if every promise was kept *and* every block could be judged.
//!
//! # Limits
//!
//! A history is held in memory while it is judged. Blocks with more than 64 concurrent operations are not judged and
//! are counted as undecided; the workload stays far below this limit.

pub mod car;
pub mod clock;
pub mod crowd;
pub mod dataset;
pub mod disks;
pub mod etcd;
pub mod files;
pub mod floors;
pub mod gaps;
pub mod history;
pub mod http_client;
pub mod judge;
pub mod kind;
pub mod line;
pub mod material;
pub mod measure;
pub mod pins;
pub mod pipe;
mod protobuf;
pub mod recorded_client;
pub mod relay;
#[doc(hidden)]
pub use recorded_client as session;
pub mod report;

pub mod status;
pub mod store;
pub mod target;
pub mod tree;
pub mod turnover;
pub mod uploads;
pub mod verify;
pub mod workload;
pub mod writes;
