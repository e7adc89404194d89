//! Tests of settings: errors name the wrong setting, and missing settings have default values.

mod bucket;
mod mutated;
mod raft;
mod sources;

use core::time::Duration;
use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::path::Path;

use blockraft_node::{GcMode, GcPolicy, Identity, NodeConfig};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};

use super::keys::SettingKeys;
use super::sources::{LoadedSettings, SettingOverrides};
use super::{ServiceSettings, Settings, SettingsError};

/// The settings from a file, and from variables that are named without their prefix.
pub(super) fn load(file: impl AsRef<[u8]>, variables: &[(&str, &str)]) -> Result<LoadedSettings, String> {
    load_under(SettingOverrides::default(), file.as_ref(), variables)
}

fn load_under(
    mut overrides: SettingOverrides,
    file: &[u8],
    variables: &[(&str, &str)],
) -> Result<LoadedSettings, String> {
    let path = tempfile::NamedTempFile::with_suffix(".toml").expect("a temporary file");
    fs::write(&path, file).expect("written");
    let variable = |(name, text): &(&str, &str)| (format!("BLOCKRAFT_{}", name.to_uppercase()).into(), text.into());
    overrides.add_variables(variables.iter().map(variable));
    overrides.over(Some(path.path())).map_err(|error| format!("{:#}", anyhow::Error::new(error)))
}

fn read_all(file: &Path) -> Result<(Settings, ServiceSettings), SettingsError> {
    SettingOverrides::default().over(Some(file)).map(|loaded| (loaded.settings, loaded.services))
}

fn read(text: &str) -> Result<Settings, SettingsError> {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    fs::write(&file, text).expect("written");
    Settings::read(&file)
}

fn applied(text: &str) -> Result<NodeConfig, SettingsError> {
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([1; 16]);
    let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot: BootNonce(1) };
    let mut config = NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]));
    read(text)?.apply(&mut config)?;
    Ok(config)
}

#[test]
fn an_empty_file_changes_nothing() {
    let defaults = applied("").expect("an empty file is fine");
    assert_eq!(defaults.limits, blockraft_node::NodeLimits::default());
    assert_eq!(defaults.driver, blockraft_driver::DriverConfig::default());
}

#[test]
fn half_of_a_bounded_log_is_kept_for_others_unless_said_otherwise() {
    let compaction = |text| applied(text).expect("sound").driver.replica.compaction;
    let small = compaction("log_entries_max = 40\nlog_bytes_max = 1000");
    assert_eq!((small.entries_max, small.entries_kept, small.bytes_max, small.bytes_kept), (40, 20, 1000, 500));
    let own = compaction("log_entries_kept = 7\nlog_bytes_kept = 9\nlog_seconds_max = 2");
    assert_eq!((own.entries_kept, own.bytes_kept, own.ticks_max), (7, 9, 200));
}

#[test]
fn a_node_catches_up_no_faster_than_it_is_told_to() {
    let config = applied("catch_up_bytes_per_second = 5000000").expect("sound");
    assert_eq!(config.exchange.expect("it differs from the default").snapshot_tick_bytes_max, 50_000);
    assert!(matches!(applied("catch_up_bytes_per_second = 999"), Err(SettingsError::OutOfRange { found: 999, .. })));
}

#[test]
fn the_directory_to_renew_from_is_relative_to_the_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    fs::write(&file, "renew_from = \"../cluster\"\nheartbeat_ms = 70\n").expect("written");
    let (settings, ServiceSettings { renew_from: directory, .. }) = read_all(&file).expect("sound");
    assert_eq!((settings.heartbeat_ms, directory), (Some(70), Some(dir.path().join("../cluster"))));
    assert!(matches!(read("renew_from = 3"), Err(SettingsError::Malformed { .. })));
    assert!(matches!(read("renew_from = \".\"\nunknown = 3"), Err(SettingsError::Malformed { .. })));
}

#[test]
fn the_manual_has_a_row_for_each_setting() {
    let manual = fs::read_to_string("../../docs/reference/settings.md").expect("a page of the manual");
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let documented: BTreeSet<&str> = rows.collect();
    assert_eq!(documented, SettingKeys::names().iter().copied().collect());
    for setting in load("", &[]).expect("sound").report.settings {
        let is_derived = setting.key.ends_with("_kept") || setting.key == "transfer_memory_bytes";
        if let Some(number) = setting.value.filter(|value| value.is_integer() && !is_derived) {
            assert!(manual.contains(&format!("| `{}` | {number} |", setting.key)), "{} is {number}", setting.key);
        }
    }
}

#[test]
fn the_transfer_budget_can_be_set_down_to_a_minimum() {
    let loaded = load("transfer_memory_bytes = \"64MiB\"", &[]).expect("valid");
    assert_eq!(loaded.services.memory_budget_bytes(), 64 << 20);
    let error = load("transfer_memory_bytes = 1000", &[]).map(drop).expect_err("too small");
    assert!(error.contains("at least 64 MiB"), "{error}");
}

#[test]
fn inlining_under_load_is_off_unless_the_file_switches_it_on() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    for (text, is_on) in [("", false), ("inline_under_load = false", false), ("inline_under_load = true", true)] {
        fs::write(&file, text).expect("written");
        let (_, beside) = read_all(&file).expect("sound");
        assert_eq!((beside.inline_under_load, beside.names_http), (is_on, false), "{text}");
    }
    assert!(matches!(read("inline_under_load = 4096"), Err(SettingsError::Malformed { .. })));
}

#[test]
fn addresses_for_http_are_read_and_checked() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    fs::write(&file, "http_api = \"127.0.0.1:5001\"\nhttp_gateway = \"localhost:8080\"\n").expect("written");
    let (_, beside) = read_all(&file).expect("sound");
    assert_eq!(beside.http_api, "127.0.0.1:5001".parse().ok());
    assert_eq!(beside.http_gateway.map(|address| address.port()), Some(8080));
    fs::write(&file, "http_api = \"off\"\n").expect("written");
    let (_, off) = read_all(&file).expect("an address is optional");
    assert!(off.names_http && off.http_api.is_none());
    assert!(matches!(read("http_api = true"), Err(SettingsError::Malformed { .. })));
}

#[test]
fn files_for_https_are_relative_to_the_settings_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    let text = "http_certificate = \"tls/cert.pem\"\nhttp_key = \"/etc/key.pem\"\nhttp_public_reads = true\n";
    fs::write(&file, text).expect("written");
    let (_, beside) = read_all(&file).expect("sound");
    assert_eq!(beside.http_certificate, Some(dir.path().join("tls/cert.pem")));
    assert_eq!(beside.http_key, Some("/etc/key.pem".into()));
    assert!(beside.http_public_reads && !beside.http_insecure);
    assert!(matches!(read("http_insecure = \"yes\""), Err(SettingsError::Malformed { .. })));
}

#[test]
fn tokens_on_loopback_need_an_address_and_exclude_insecure() {
    let valid = "http_tokens_on_loopback = true\nhttp_api = \"127.0.0.1:1\"\n";
    assert!(read(valid).is_ok());
    assert!(read("http_tokens_on_loopback = true").is_err());
    assert!(read(&format!("{valid}http_insecure = true")).is_err());
}

#[test]
fn settings_for_a_proxy_are_checked_and_need_an_address() {
    for text in ["http_trusted_proxies = ['10.0.0.0/8', '::1']", "http_idle_timeout_seconds = 90"] {
        assert!(read(text).is_err(), "{text}");
        assert!(read(&format!("http_api = '127.0.0.1:1'\n{text}")).is_ok(), "{text}");
    }
    assert!(read("http_api = '127.0.0.1:1'\nhttp_trusted_proxies = ['proxy.example']").is_err());
}

#[test]
fn a_denylist_is_relative_to_the_settings_file_and_needs_an_address() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    for gateway in ["127.0.0.1:8080", "off"] {
        fs::write(&file, format!("http_denylist = \"denied.txt\"\nhttp_gateway = \"{gateway}\"\n")).expect("written");
        let (_, beside) = read_all(&file).expect("sound");
        assert_eq!(beside.http_denylist, Some(dir.path().join("denied.txt")), "{gateway}");
    }
    fs::write(&file, "http_denylist = 'denied.txt'\nhttp_api = '127.0.0.1:5001'").expect("written");
    read_all(&file).expect("the RPC applies it too");
    let error = read("http_denylist = \"denied.txt\"").expect_err("a list without a gateway");
    assert!(error.source().expect("toml says what").to_string().contains("http_gateway = "));
}

#[test]
fn blocks_are_collected_only_if_the_file_says_so() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    let gc = |text: &str| {
        fs::write(&file, text).expect("written");
        read_all(&file).map(|(_, beside)| beside.gc)
    };
    assert_eq!(gc("").expect("sound"), GcPolicy::default());
    assert_eq!(GcPolicy::default().mode, GcMode::Off);
    let text = "collect = \"continuous\"\ncollect_after_seconds = 60\ncollect_blocks_per_second = 7";
    let mode = GcMode::Continuous;
    let grace = Duration::from_secs(60);
    assert_eq!(gc(text).expect("sound"), GcPolicy { mode, grace, blocks_per_second: 7 });
    for wrong in ["collect = \"sometimes\"", "collect_after_seconds = -1", "collect_blocks_per_second = 0"] {
        assert!(matches!(gc(wrong), Err(SettingsError::Malformed { .. })), "{wrong}");
    }
}

#[test]
fn an_unknown_setting_is_named() {
    let error = read("hartbeat_ms = 50").expect_err("no such setting");
    assert!(matches!(error, SettingsError::Malformed { .. }));
    let cause = error.source().expect("toml says what").to_string();
    assert!(["hartbeat_ms", "did you mean heartbeat_ms?"].iter().all(|name| cause.contains(name)), "{cause}");
}

#[test]
fn a_value_of_another_type_is_refused() {
    for text in ["heartbeat_ms = \"fast\"", "listen = \"nowhere\"", "block_bytes_max = -1", "heartbeat_ms ="] {
        assert!(matches!(read(text), Err(SettingsError::Malformed { .. })), "{text}");
    }
}

#[test]
fn a_missing_file_is_an_error_only_where_one_was_named() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("blockraft.toml");
    assert!(matches!(Settings::read(&file), Err(SettingsError::Io { .. })));
    assert_eq!(Settings::read_if_present(&file).expect("it may be missing"), Settings::default());
}

#[test]
fn sizes_are_taken_at_their_bounds_and_refused_beyond() {
    const BLOCK_BYTES_MAX: u64 = 64 << 20;
    for (bytes, taken) in [(0, false), (1, true), (BLOCK_BYTES_MAX, true), (BLOCK_BYTES_MAX + 1, false)] {
        let config = applied(&format!("block_bytes_max = {bytes}"));
        assert_eq!(config.is_ok(), taken, "{bytes}");
        if let Err(error) = config {
            assert!(
                matches!(error, SettingsError::OutOfRange { setting: "block_bytes_max", found, .. } if found == bytes)
            );
        }
    }
    for (bytes, taken) in [(0, true), (16_384, true), (16_385, false)] {
        let config = applied(&format!("inline_bytes_max = {bytes}"));
        assert_eq!(config.is_ok(), taken, "{bytes}");
    }
}

#[test]
fn times_must_fit_together() {
    let config = applied("heartbeat_ms = 100\nelection_min_ms = 1000\nelection_max_ms = 2000").expect("they fit");
    assert_ne!(config.driver.replica.core, blockraft_core::Config::default());
    for text in [
        "heartbeat_ms = 0",
        "heartbeat_ms = 150",
        "election_min_ms = 100",
        "election_min_ms = 400",
        "election_min_ms = 300\nelection_max_ms = 200",
    ] {
        assert!(matches!(applied(text), Err(SettingsError::Times(_))), "{text}");
    }
}

#[test]
fn no_number_of_milliseconds_is_too_large_to_be_checked() {
    let most = u32::MAX;
    let text = format!("heartbeat_ms = {most}\nelection_min_ms = {most}\nelection_max_ms = {most}");
    assert!(matches!(applied(&text), Err(SettingsError::Times(_))));
    assert!(applied(&format!("election_max_ms = {most}")).is_ok());
}

#[test]
fn a_node_listens_where_it_is_expected_unless_it_is_told_otherwise() {
    let listens =
        |text: &str, expected: &str| read(text).expect("sound").listen_for(expected.parse().unwrap()).to_string();
    assert_eq!(listens("", "10.0.0.1:4001"), "10.0.0.1:4001");
    assert_eq!(listens("listen = \"[::1]:0\"", "10.0.0.1:4001"), "[::1]:4001");
    // The standard library can't parse the address, so the resolver handles it like a host name.
    assert_eq!(listens("listen = \"0x7f.1:4002\"", "10.0.0.1:4001"), "127.0.0.1:4002");
    assert!(listens("", "0.0.0.0:4001").ends_with(":4001"));
    let error = read("listen = \"::1:4001\"").expect_err("it needs brackets");
    assert!(error.source().expect("toml says where").to_string().contains("[::1]:4001"));
}

#[test]
fn a_wrong_setting_for_web_sites_says_what_to_write() {
    let refusal = |text: &str| read(text).expect_err("wrong").source().expect("toml says what").to_string();
    for (text, advice) in [
        ("http_subdomain_hosts = 1", "a list"),
        ("http_subdomain_hosts = ['https://a.example']", "without scheme"),
        ("http_sites = ['a.example']", "in quotes"),
        ("[http_sites]\nwww.example.org = 'www'", "in quotes"),
        ("[http_sites]\ncollect = 'continuous'", "move the setting"),
        ("[http_sites]\nhttp_cors = true", "move the setting"),
        ("http_sites = { 'a.example' = 'blockraft/token/ci' }", "can't be a site"),
        ("http_public_shared = true\nhttp_public_reads = true", "remove one"),
        ("http_public_shared = true\nhttp_insecure = true", "remove one"),
        ("http_add_defaults = ['CidVersion=1']", "needs http_api"),
        ("http_api = '127.0.0.1:2'\nhttp_add_defaults = ['CidVersion=2']", "0 or 1"),
        ("http_api = '127.0.0.1:2'\nhttp_add_defaults = ['BatchMaxSize=2']", "ipfs config Import"),
        ("http_api_origins = ['https://a.example']", "needs http_api"),
        ("http_api = '127.0.0.1:2'\nhttp_api_origins = ['*']", "without wildcard"),
        ("http_cors = '*'", "http_cors must be true"),
        ("http_gateway_url = 'a.example'", "https://HOST"),
    ] {
        let said = refusal(&format!("http_gateway = '127.0.0.1:1'\n{text}"));
        assert!(said.contains(advice), "{text}: {said}");
    }
    for text in ["http_subdomain_hosts = []", "http_sites = {}", "http_cors = true", "http_gateway_url = 'http://a'"] {
        assert!(refusal(text).contains("needs http_gateway"), "{text}");
    }
}
