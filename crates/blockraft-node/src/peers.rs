//! The other members: their messages, addresses, releases and lag.

pub(crate) mod addresses;
pub(crate) mod answer_time;
pub(crate) mod commit_notices;
pub mod heard_starts;
pub(crate) mod inbox;
pub(crate) mod releases;
pub(crate) mod replication_lag;
pub(crate) mod requests;
pub(crate) mod rollback_guard;
pub(crate) mod upgrade;
