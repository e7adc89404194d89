//! Uses an embedding application's [`RaftConfig`] as the defaults for the Raft settings.

use core::time::Duration;

use anyhow::Context;
use blockraft_driver::RaftConfig;
use blockraft_node::{Identity, NodeConfig};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use crate::settings::keys::SettingKeys;
use crate::settings::node::Settings;

/// Fills the unset keys with the values of `raft`, which must have been validated.
pub(super) fn fill(keys: &mut SettingKeys, raft: &RaftConfig) {
    keys.heartbeat_ms.get_or_insert(raft.heartbeat_interval.as_millis() as u64);
    keys.election_min_ms.get_or_insert(raft.election_timeout_min.as_millis() as u64);
    keys.election_max_ms.get_or_insert(raft.election_timeout_max.as_millis() as u64);
    // Clamp to TOML's largest integer. No log ever has that many entries.
    keys.log_entries_max.get_or_insert(raft.max_log_entries.min(i64::MAX.unsigned_abs()));
    keys.log_bytes_max.get_or_insert(raft.max_log_bytes / 2);
}

impl Settings {
    /// Like [`apply`](Self::apply), but starts from the application's `raft` configuration, which supplied the
    /// settings' defaults.
    pub(crate) fn apply_over(&self, raft: Option<RaftConfig>, config: &mut NodeConfig) -> anyhow::Result<()> {
        let Some(raft) = raft else { return Ok(self.apply(config)?) };
        let time = |given: Option<u32>, default| given.map_or(default, |given| Duration::from_millis(given.into()));
        let driver = raft
            .with_heartbeat_interval(time(self.heartbeat_ms, raft.heartbeat_interval))
            .with_election_timeout_min(time(self.election_min_ms, raft.election_timeout_min))
            .with_election_timeout_max(time(self.election_max_ms, raft.election_timeout_max))
            .driver_config()
            .context("heartbeat_ms, election_min_ms and election_max_ms must fit the program's RaftConfig")?;
        config.driver = driver;
        let handover_ticks = (HANDOVER_TIME_MAX.as_millis() / driver.tick.as_millis()) as u32;
        config.driver.handover_ticks_max = driver.handover_ticks_max.min(handover_ticks);
        config.limits.request_timeout = raft.request_timeout;
        self.apply(config)?;
        // `apply` has reset the Raft core's options that have no setting to their defaults, so restore the
        // application's values.
        config.driver.replica.core = driver.replica.core;
        Ok(())
    }

    /// Validates the settings by running [`apply_over`](Self::apply_over) on a dummy configuration.
    pub(crate) fn check_over(&self, raft: Option<RaftConfig>) -> anyhow::Result<()> {
        self.apply_over(raft, &mut any_node())
    }
}

pub(super) fn any_node() -> NodeConfig {
    let cluster = ClusterId::from_bytes([0; 16]);
    let incarnation = Incarnation::from_bytes([0; 16]);
    NodeConfig::new(Identity { cluster, node: NodeId(1), incarnation, boot: BootNonce(0) }, Membership::default())
}

/// The maximum time for the leadership transfer at shutdown: half of the time that the supervisor gives a node to stop.
const HANDOVER_TIME_MAX: Duration = Duration::from_secs(5);
