//! Records the block operations of clients on a running cluster, and checks that history for lost or wrong data.
//!
//! The crate uses the client and no server code, so a server bug can't hide in the checker. Its program is all that
//! `cargo xtask demo` needs beside `blockraft`; `blockraft-load` has the same commands, and benchmarks too.
//!
//! ```text
//!   workload ┐                                   ┌ never_deleted
//!   store    ├─▶ client  ─▶ cluster              ├ linearizable ◀─ register
//!   verify   ┘      │                            ├ positions
//!                   └──────▶ history ─▶ checker ─┴ confirmed
//! ```
//!
//! # Example
//!
//! ```
//! use blockraft_history::history::Operation;
//! use blockraft_history::checker::{Fault, check};
//!
//! let lines = [
//!     r#"{"client":1,"action":"put","key":"12ab","bytes":5,"invoked":0,"returned":9,
//!         "result":"done","position":{"term":1,"index":4},"effect":"created"}"#,
//!     r#"{"client":2,"action":"get","key":"12ab","consistency":"linearizable","invoked":10,"returned":12,
//!         "result":"done","position":{"term":1,"index":4},"effect":"absent"}"#,
//! ];
//! let history: Vec<Operation> = lines.map(|line| serde_json::from_str(line)).into_iter().collect::<Result<_, _>>()?;
//! let verdict = check(&history);
//! assert_eq!(verdict.faults.keys().collect::<Vec<_>>(), [&Fault::Lost, &Fault::NotLinearizable]);
//! # Ok::<(), serde_json::Error>(())
//! ```
//!
//! # Guarantees
//!
//! 1. An operation whose response was lost is recorded as unknown, and the checker allows any effect that it may have
//!    had.
//! 2. An operation is recorded as refused only if the client was told that it did not happen.
//! 3. A verdict is clean only if no guarantee was violated and every block could be checked.
//!
//! # Limits
//!
//! A history is held in memory while it is checked. Blocks with more than 64 concurrent operations count as undecided;
//! the workload stays far below this limit.

pub mod checker;
pub mod clock;
pub mod commands;
pub mod gaps;
pub mod history;
pub mod material;
pub mod recorded_client;
pub mod report;
pub mod status;
pub mod store;
pub mod tree;
pub mod verify;
pub mod workload;
