//! A load of files, pins and references over HTTP and the native protocol, and the judge of the load's history.
//!
//! ```text
//!   workload ─▶ worker ─┬─▶ rpc ────┬─▶ cluster         ┌ pins
//!   ending ─────────────┴─▶ native ─┘                   ├ references
//!                       └─▶ history ─▶ judge ───────────┴ answers ◀─ outages
//! ```
//!
//! `xtask/README.md` lists the phases and the violations.

mod ending;
mod history;
mod judge;
mod native;
mod operation;
mod rpc;
mod site;
mod tree;
mod worker;
mod workload;

pub use ending::verify;
pub use judge::check;
pub use site::SiteOptions;
pub use workload::{FilesOptions, run};
