//! Copies of a whole catalog: snapshots and dumps.

pub mod dump;
pub(crate) mod increment;
pub(crate) mod journal;
pub mod pin_records;
pub mod snapshot;
