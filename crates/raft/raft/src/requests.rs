//! Client request ids, which make a repeated command take effect once.
//!
//! The records are stored in snapshots and in a `RequestTable`. Protocol 1 uses format 1. From the first request of
//! protocol 2 on, format 2 adds to each record the log index from which its age counts.

pub(crate) mod deduplicated;
pub(crate) mod history;
pub(crate) mod horizon;
pub(crate) mod request;
pub(crate) mod stamp;
