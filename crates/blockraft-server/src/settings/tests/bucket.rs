//! Tests of the settings for a bucket, from the file and from variables.

use core::time::Duration;

use blockraft_node::TieringPolicy;

use crate::settings::tests::load;

/// The policy from a file with these settings, and from their variables.
fn policies(settings: &[(&str, &str)]) -> [Result<TieringPolicy, String>; 2] {
    let lines: Vec<String> = settings.iter().map(|(key, value)| format!("{key} = {value}\r\n")).collect();
    [load(lines.concat(), &[]), load("", settings)].map(|loaded| Ok(loaded?.services.cold))
}

#[test]
fn each_setting_changes_its_part_of_the_policy() {
    let mut expected = TieringPolicy::default();
    assert_eq!(policies(&[]), [Ok(expected), Ok(expected)]);
    expected.local_bytes = Some(2 << 40);
    expected.checkpoints_kept = 100;
    expected.scrub_bytes_per_second = 5;
    [expected.pack_delay, expected.checkpoint_interval, expected.removal_delay] = [1, 2, 3].map(Duration::from_secs);
    expected.scrub_interval = Some(Duration::from_secs(4));
    expected.scrub_follows_size = false;
    expected.restore_period = Some(Duration::from_secs(6));
    let settings = [
        ("local_bytes", "\"2 TiB\""),
        ("bucket_pack_delay_seconds", "1"),
        ("bucket_checkpoint_interval_seconds", "2"),
        ("bucket_checkpoints", "100"),
        ("bucket_removal_delay_seconds", "3"),
        ("bucket_scrub_period_seconds", "4"),
        ("bucket_scrub_bytes_per_second", "5"),
        ("bucket_restore_period_seconds", "6"),
    ];
    assert_eq!(policies(&settings), [Ok(expected), Ok(expected)]);
    for policy in policies(&[("local_bytes", "268_435_456"), ("bucket_scrub_period_seconds", "0")]) {
        assert_eq!(policy.map(|policy| (policy.local_bytes, policy.scrub_interval)), Ok((Some(256 << 20), None)));
    }
}

#[test]
fn a_wrong_value_is_refused_by_name() {
    for wrong in [
        ("local_bytes", "268435455"),
        ("local_bytes", "0"),
        ("local_bytes", "-1"),
        ("local_bytes", "\"1,5TiB\""),
        ("bucket_checkpoints", "0"),
        ("bucket_checkpoints", "101"),
        ("bucket_checkpoint_interval_seconds", "0"),
        ("bucket_pack_delay_seconds", "\"1ms\""),
        ("bucket_removal_delay_seconds", "9223372036854775807"),
        ("bucket_scrub_bytes_per_second", "0"),
    ] {
        for error in policies(&[wrong]).map(Result::unwrap_err) {
            assert!(error.contains(wrong.0), "{error}");
        }
    }
}

#[test]
fn the_greatest_number_stands_for_unlimited_capacity() {
    let loaded = load("", &[("local_bytes", &u64::MAX.to_string())]).unwrap();
    assert_eq!(loaded.services.cold.local_bytes, Some(u64::MAX / 2));
}
