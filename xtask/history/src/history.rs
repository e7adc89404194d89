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
//! | field | meaning |
//! |---|---|
//! | `client`, `node` | The client's number, and the node that responded if that is known. |
//! | `action` | `put`, `delete`, `get`, `stat` or `list`. |
//! | `key`, `bytes` | The block's multihash in lower-case hex, and for `put` its size. |
//! | `consistency` | For reads: `local`, `confirmed` or `linearizable`. |
//! | `after`, `keys`, `last` | For `list`: the key before the page, the blocks on it, and whether it is the last page. |
//! | `invoked`, `returned` | The times. A run that appends to a file continues from its last timestamp. |
//! | `result` | `done`, `refused` (definitely had no effect) or `unknown` (may take effect at any later time, or never). |
//! | `why` | For `refused` and `unknown`: the error that the client got. |
//! | `position` | For `done`: a write's log position, or the node's applied position for a read. |
//! | `effect` | For `done`: `created`, `already-present`, `deleted`, `absent`, `present`, `wrong` or `listed`. |
//!
//! Unknown fields are ignored. A put of several blocks has one line per block, each with the call's highest position and
//! without `node`. `xtask/README.md` explains how to read the checker's report.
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
