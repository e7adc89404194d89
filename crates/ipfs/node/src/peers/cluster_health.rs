//! The result of asking all members for their health reports.

use blockraft_protocol::health::{ClusterObservations, HealthVerdict};
use tokio::time::Instant;

/// The cluster's health, as seen from one node.
#[derive(Clone, Debug)]
pub struct ClusterHealth {
    /// The overall assessment of the cluster's health.
    pub verdict: HealthVerdict,
    /// The members' reports, from which the verdict was computed.
    pub observations: ClusterObservations,
    pub(crate) begun: Instant,
    pub(crate) ended: Instant,
}
