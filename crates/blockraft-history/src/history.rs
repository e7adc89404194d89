//! Histories: the operations of clients and their outcomes.
//!
//! A history file has one operation per line of JSON, in the order of completion.
//!
//! ```
//! use blockraft_history::history::{Action, Observation, Operation, Outcome};
//!
//! let line = r#"{"client":3,"node":1,"action":"put","key":"1220ab","bytes":5,"invoked":10,"returned":25,
//!     "result":"done","position":{"term":1,"index":9},"effect":"created"}"#;
//! let operation: Operation = serde_json::from_str(line)?;
//! assert_eq!(operation.action, Action::Put { key: "1220ab".into(), bytes: 5 });
//! assert!(matches!(operation.outcome, Outcome::Done { effect: Observation::Created, .. }));
//! # Ok::<(), serde_json::Error>(())
//! ```
//!
//! `docs/design/history-format.md` describes each field, and how to read a verdict.
//!
//! Times are nanoseconds on one monotonic clock, shared by all clients of the history. If an operation ended before
//! another was invoked, it happened before the other. All other operations are concurrent.

mod file;
mod operation;

pub use file::{Continuation, HistoryWriter, read};
pub use operation::{Action, Consistency, Key, Observation, Operation, Outcome};

#[cfg(test)]
pub(crate) mod story;
#[cfg(test)]
mod tests;
