//! Tests of a program's `RaftConfig` under the settings.

use core::time::Duration;

use blockraft_node::{NodeConfig, NodeLimits, RaftConfig};

use crate::settings::raft::any_node;
use crate::settings::sources::SettingOverrides;
use crate::settings::tests::load_under;

fn unusual() -> RaftConfig {
    RaftConfig::default()
        .with_heartbeat_interval(Duration::from_millis(25))
        .with_election_timeout_min(Duration::from_millis(55))
        .with_election_timeout_max(Duration::from_millis(95))
        .with_max_entries_per_append(7)
        .with_max_log_entries(40)
        .with_request_timeout(Duration::from_secs(3))
}

fn applied(raft: RaftConfig, file: &str) -> Result<NodeConfig, String> {
    let mut overrides = SettingOverrides::default();
    let mut config = any_node();
    overrides.raft = Some(raft);
    let loaded = load_under(overrides, file.as_bytes(), &[])?;
    loaded.settings.apply_over(Some(raft), &mut config).map_err(|error| format!("{:#}", loaded.report.blame(error)))?;
    Ok(config)
}

#[test]
fn every_field_of_a_raft_config_reaches_the_node() {
    let config = applied(unusual(), "").unwrap();
    assert_eq!(Ok(config.driver), unusual().driver_config());
    assert_eq!(config.limits.request_timeout, Duration::from_secs(3));
    assert_eq!(applied(RaftConfig::default(), "").unwrap().limits, NodeLimits::default());
    assert!(applied(unusual().with_max_log_entries(u64::MAX), "").is_ok());
}

#[test]
fn a_handover_ends_before_the_stop_is_given_up() {
    let driver = applied(unusual().with_election_timeout_max(Duration::from_secs(60)), "").unwrap().driver;
    assert_eq!(driver.tick * driver.handover_ticks_max, Duration::from_secs(5));
}

#[test]
fn settings_take_precedence_over_a_raft_config() {
    let config = applied(unusual(), "election_max_ms = 2001\nlog_entries_max = 8").unwrap();
    let merged = unusual().with_election_timeout_max(Duration::from_millis(2_001)).with_max_log_entries(8);
    assert_eq!(Ok(config.driver), merged.driver_config());
    let refusal = applied(unusual(), "heartbeat_ms = 30").unwrap_err();
    assert!(refusal.starts_with("heartbeat_ms (") && refusal.contains("election_timeout_min (55ms)"), "{refusal}");
}
