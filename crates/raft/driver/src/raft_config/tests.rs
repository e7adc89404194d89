//! Tests of the conversion from durations to ticks.

use core::time::Duration;

use crate::config::DriverConfig;
use crate::raft_config::RaftConfig;

fn timed(milliseconds: [u64; 3]) -> RaftConfig {
    let [heartbeat, min, max] = milliseconds.map(Duration::from_millis);
    RaftConfig::default()
        .with_heartbeat_interval(heartbeat)
        .with_election_timeout_min(min)
        .with_election_timeout_max(max)
}

#[test]
fn the_defaults_are_those_of_the_driver() {
    assert_eq!(
        RaftConfig::default(),
        timed([50, 150, 300]).with_max_entries_per_append(100).with_max_log_entries(100_000)
    );
    assert_eq!(RaftConfig::default().driver_config(), Ok(DriverConfig::default()));
}

#[test]
fn times_are_exact_and_the_other_waits_fit_them() {
    for (times, tick, waits) in [
        ([1, 3, 4], 1, [3_000, 2_000, 600, 1]),
        ([4, 20, 40], 2, [3_000, 2_000, 600, 4]),
        ([25, 150, 300], 5, [3_000, 2_000, 600, 30]),
        ([500, 1_500, 3_000], 10, [30_000, 20_000, 6_000, 30]),
        ([1, 150, 86_400_000], 1, [864_000_000, 576_000_000, 172_800_000, 30]),
    ] {
        let config = timed(times).driver_config().unwrap();
        let core = config.replica.core.options();
        let time = |ticks: u32| u64::from(ticks) * tick;
        assert_eq!(config.tick, Duration::from_millis(tick));
        assert_eq!([core.heartbeat_ticks, core.election_ticks_min, core.election_ticks_max].map(time), times);
        let found = [
            core.commit_stall_ticks,
            config.unknown_after_ticks,
            config.handover_ticks_max,
            config.ticks_per_pause_max,
        ];
        assert_eq!(found.map(time), waits);
        assert_eq!(config.replica.compaction.ticks_max * tick, 600_000);
    }
}

#[test]
fn counts_reach_the_replica() {
    let config = RaftConfig::default().with_max_entries_per_append(8_192).with_max_log_entries(21);
    let replica = config.driver_config().unwrap().replica;
    assert_eq!(replica.core.options().append_entries_max, 8_192);
    assert_eq!((replica.compaction.entries_max, replica.compaction.entries_kept), (21, 10));
}

#[test]
fn a_refusal_names_the_field_and_its_value() {
    let usual = RaftConfig::default();
    for (config, field, value) in [
        (timed([0, 150, 300]), "heartbeat_interval", "0ns"),
        (usual.with_heartbeat_interval(Duration::from_micros(1_500)), "heartbeat_interval", "1.5ms"),
        (timed([75, 150, 300]), "election_timeout_min", "75ms"),
        (timed([50, 300, 300]), "election_timeout_max", "300ms"),
        (timed([50, 150, 86_400_001]), "election_timeout_max", "86400.001s"),
        (usual.with_request_timeout(Duration::MAX), "request_timeout", "24 hours"),
        (usual.with_max_entries_per_append(0), "max_entries_per_append", "not 0"),
        (usual.with_max_entries_per_append(8_193), "max_entries_per_append", "not 8193"),
        (usual.with_max_log_entries(0), "max_log_entries", "at least 1"),
    ] {
        let text = config.driver_config().unwrap_err().to_string();
        assert!(text.starts_with(field) && text.contains(value), "{text}");
    }
}
