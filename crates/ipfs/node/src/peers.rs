//! Communication with the other members: incoming messages, forwarded proposals, clocks, health reports and replication
//! lag.

pub(crate) mod cluster_clock;
pub(crate) mod cluster_health;
pub(crate) mod commit_notices;
pub(crate) mod inbox;
pub(crate) mod proposer;
pub(crate) mod replication_lag;
pub(crate) mod reports;
pub(crate) mod stop_gate;
