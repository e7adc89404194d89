//! Mutated settings files and values.

use blockraft_node::{Identity, NodeConfig};
use blockraft_test_inputs::check_parser;
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use toml::Value;

use crate::settings::report::without_credentials;
use crate::settings::shared::{EffectiveSettings, checked};
use crate::settings::sources::{LoadedSettings, SettingOverrides};
use crate::tests::mutated::check_file;

/// Flags for the three settings that are looked up in DNS. They replace any mutated value.
fn fixed_addresses() -> SettingOverrides {
    let mut overrides = SettingOverrides::default();
    for (key, port) in [("listen", 1), ("http_api", 2), ("http_gateway", 3)] {
        overrides.set(key, format!("127.0.0.1:{port}"));
    }
    overrides
}

/// Whether a node takes the settings.
fn applies(loaded: &LoadedSettings) -> bool {
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot: BootNonce(1) };
    loaded.settings.apply(&mut NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]))).is_ok()
}

#[test]
fn mutated_settings_files_apply_or_are_refused_without_a_password() {
    let samples = [
        "heartbeat_ms = 50\nelection_min_ms = \"1.5s\"\nelection_max_ms = 3_000\nlog_seconds_max = \"1h30m\"",
        "block_bytes_max = \"2MiB\"\nlog_entries_max = 40\ncatch_up_bytes_per_second = 5000\ncollect = \"Off\"",
        "swarm_fetch = true\nswarm_routers = [\"https://me:hidden@a.test\"]\nswarm_dns_server = \"10.0.0.2\"",
        "renew_from = \"../a\" # b\n[http_sites]\n\"www.a.test\" = \"www\"",
    ];
    let overrides = fixed_addresses();
    check_file("blockraft.toml", &samples, |dir, bytes| {
        let loaded = overrides.over(Some(&dir.join("blockraft.toml"))).map_err(anyhow::Error::new);
        // Errors quote an invalid host name of a site, whatever it holds.
        if let Err(error) = &loaded
            && !String::from_utf8_lossy(bytes).contains("http_sites")
        {
            assert!(!format!("{error:#}").contains("//me:hidden@"), "{error:#}");
        }
        loaded.is_ok_and(|loaded| applies(&loaded))
    });
}

#[test]
fn mutated_cluster_settings_that_pass_the_check_are_taken_by_a_member() {
    let samples = [
        ("http_sites", "\"www.a.test=www, b.test=my site\nc.test=c d.test=d\""),
        ("collect", " Continuous\r"),
        ("collect_after_seconds", "1h30m"),
        ("collect_blocks_per_second", "1_000"),
        ("bucket_scrub_bytes_per_second", "1.5 MiB"),
    ];
    // The first byte selects the setting, so that mutations aren't spent on its name.
    let inputs = Vec::from_iter((0..).zip(samples).map(|(row, (_, value))| [&[row], value.as_bytes()].concat()));
    check_parser(&inputs, |bytes| {
        let Some((row, value)) = bytes.split_first() else { return false };
        let key = samples[usize::from(*row) % samples.len()].0;
        let value = String::from_utf8_lossy(value);
        let Ok(stored) = checked(key, &value).inspect_err(|error| assert!(error.starts_with(key), "{error}")) else {
            return false;
        };
        assert_eq!(EffectiveSettings::default().under(&[(key.to_owned(), stored.to_owned())].into()).1, [].into());
        true
    });
}

#[test]
fn mutated_urls_are_reported_without_user_and_query() {
    check_parser(&["https://me:secret@a.test/b?key=secret", "http://a.test/?key=secret"], |bytes| {
        let shown = without_credentials(Value::from(&*String::from_utf8_lossy(bytes)));
        let Some((_, rest)) = shown.as_str().unwrap().split_once("://") else { return false };
        assert!(!rest.trim_start_matches("***@").trim_end_matches("?***").contains(['@', '?']), "{shown}");
        true
    });
}
