//! Copies of a whole catalog: snapshots and dumps.

pub mod dump;
pub mod pin_records;
pub mod snapshot;
