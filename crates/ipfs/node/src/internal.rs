//! For blockraft's server, front ends and simulator. Any release may change these items.

pub use blockraft_files::internal::{MemoryBudget, MemoryReservation, ReclaimableValue};
pub use blockraft_protocol::client::swarm::PrivateKey;
pub use blockraft_protocol::client::{IpnsKeyReport, MissingKey};

pub use crate::consensus_loop::ConsensusLoopPlacement;
pub use crate::peers::cluster_health::ClusterHealth;
pub use crate::request_record::{RequestLog, RequestRecord};
pub use crate::settings_gate::{SETTINGS, SettingHeadRecord, SettingsReferences, SettingsWatch};
pub use crate::start::{start_inspected, start_with_fence};
pub use crate::swarm::key_requests::{IpnsKeyProblems, KeyRequest, KeyRequestSender, KeyResponse};
pub use crate::upload::{Upload, UploadKind};

/// Runs nodes deterministically in one thread.
pub mod simulation {
    pub use crate::simulation::*;
}
