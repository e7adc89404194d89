//! For blockraft's server and command line. Any release may change these items.

pub use blockraft_protocol::client::SettingStatus;
pub use blockraft_protocol::health::{ClusterObservations, HealthVerdict, NodeNames};

/// Collects the members' health reports.
pub mod reports {
    pub use crate::reports::*;
}
