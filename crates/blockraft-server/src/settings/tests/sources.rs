//! Tests of the sources of settings, and of how errors name them.

use crate::bootstrap::secret::{ClusterSecret, SecretError};
use crate::settings::keys::SettingKeys;
use crate::settings::sources::SettingOverrides;
use crate::settings::tests::{load, load_under};
use crate::settings::{ServiceSettings, Settings};

fn read(file: &str, variables: &[(&str, &str)]) -> Result<(Settings, ServiceSettings), String> {
    let mut overrides = SettingOverrides::default();
    overrides.set("log_bytes_max", "3".to_owned());
    load_under(overrides, file.as_bytes(), variables).map(|loaded| (loaded.settings, loaded.services))
}

#[test]
fn an_error_in_any_key_names_file_line_and_key_and_no_variable() {
    for key in SettingKeys::names() {
        let valid_key = if *key == "collect" { "http_api" } else { "collect" };
        for value in ["0.5", "5 GiB", "[[1]]"] {
            let said = load(format!("# A comment\r\n{key} = {value}\r\n"), &[(valid_key, "off")]).expect_err(key);
            assert!(said.contains(&format!(".toml can't be read: line 2: {key} ")), "{said}");
            assert!(!said.contains("BLOCKRAFT"), "{said}");
        }
    }
}

#[test]
fn no_setting_repeats_a_secret() {
    let secret = ClusterSecret::generate().unwrap().to_text();
    let private = secret.split("PRIVATE KEY-----").nth(1).unwrap().split_whitespace().next().unwrap();
    for key in SettingKeys::names() {
        for loaded in [load("", &[(key, &secret)]), load(format!("{key} = {secret:?}"), &[])] {
            let said = loaded.expect_err(key);
            assert!(said.contains(key) && !said.contains(private), "{said}");
        }
    }
    assert!(!load(private, &[]).unwrap_err().contains(private));
    assert!(matches!(ClusterSecret::read(&secret), Err(SecretError::NoPath)));
    let report = load("swarm_fetch = true", &[("SWARM_GATEWAYS", "https://me:word@a.test/?key=word")]).unwrap().report;
    assert!(format!("{report:?}").contains("\"https://***@a.test/?***\""));
}

#[test]
fn units_and_encodings_leave_the_meaning_unchanged() {
    let plain = read("block_bytes_max = 4194304\nelection_max_ms = 1500\nscrub_period_seconds = 5400", &[]).unwrap();
    let units = [("block_bytes_max", "'4Mi'"), ("election_max_ms", "'1.5s'"), ("scrub_period_seconds", "'1h30m'")];
    assert_eq!(read("", &units).unwrap(), plain);
    let text = units.map(|(key, value)| format!("{key} = {value}\r\n")).concat() + "log_bytes_max = 3";
    let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [utf16, format!("# clés\n{text}").into_bytes()] {
        let loaded = load(file, &[("BLOCK_BYTES_MAX", "\"\"\r")]).unwrap();
        assert_eq!((loaded.settings, loaded.services), plain);
    }
}

#[test]
fn a_flag_beats_a_variable_which_beats_the_file_unless_empty() {
    let file = "log_bytes_max = 1\nlog_entries_max = 1\nlog_seconds_max = 1\n";
    let variables =
        [("LOG_BYTES_MAX", "2"), ("LOG_ENTRIES_MAX", "2_000\r"), ("LOG_SECONDS_MAX", ""), ("PORT", "tcp://x")];
    let (settings, _) = read(file, &variables).expect("valid");
    assert_eq!([settings.log_bytes_max, settings.log_entries_max, settings.log_seconds_max], [3, 2_000, 1].map(Some));
}

#[test]
fn variables_mean_the_same_as_lines_of_the_file() {
    let file = "http_api = '127.0.0.1:1'\nhttp_gateway = 'off'\nhttp_insecure = true\ncollect = 'continuous'\nhttp_kubo_version = '1'";
    let variables = [
        ("HTTP_API", "localhost:1"),
        ("HTTP_GATEWAY", "off"),
        ("HTTP_INSECURE", "True"),
        ("COLLECT", "\"continuous\""),
        ("HTTP_KUBO_VERSION", "1"),
    ];
    assert_eq!(read("", &variables).expect("valid"), read(file, &[]).expect("valid"));
    let (_, beside) = read("", &[("RENEW_FROM", "ca")]).expect("valid");
    assert_eq!(beside.renew_from, std::path::absolute("ca").ok());
}

#[test]
fn a_wrong_value_is_refused_with_the_name_of_its_variable() {
    for wrong in [
        ("HEARTBEAT_MS", "1GiB"),
        ("HEARTBEAT_MS", "99999999999"),
        ("HTTP_INSECURE", "maybe"),
        ("LISTEN", "4001"),
        ("COLLECT", "daily"),
        ("SWARM_SHARE", "true"),
        ("SWARM_ALLOW", "10.0.0.0/8"),
        ("SCRUB_BYTES_PER_SECOND", "0"),
        ("SCRUB_PERIOD_SECONDS", "-7d"),
    ] {
        let error = read("", &[wrong]).expect_err(wrong.1);
        assert!(error.contains(wrong.0), "{error}");
    }
}

#[test]
fn lists_and_tables_have_commas_in_variables() {
    let gateway = "http_gateway = '127.0.0.1:1'\n";
    let file = "http_subdomain_hosts = ['a.example', 'localhost']\n[http_sites]\n'b.example' = 'b'\n'c.example' = 'c'";
    let variables = [("HTTP_SUBDOMAIN_HOSTS", "a.example, localhost"), ("HTTP_SITES", "b.example=b, c.example = c")];
    let from_variables = read(gateway, &variables).expect("valid");
    assert_eq!(from_variables, read(&format!("{gateway}{file}"), &[]).expect("valid"));
    assert_ne!(from_variables, read(gateway, &[]).expect("valid"));
    let sites = |text| read(gateway, &[("HTTP_SITES", text)]).expect("valid");
    assert_eq!(sites("b.example=b  c.example=c"), sites("b.example=b,c.example=c"));
    assert_ne!(sites("b.example=my blog"), sites("b.example=my"));
    for wrong in ["b.example", "b.example = b c.example = c", "b.example=b,b.example=c"] {
        assert!(read(gateway, &[("HTTP_SITES", wrong)]).expect_err("wrong").contains("BLOCKRAFT_HTTP_SITES"));
    }
}

#[test]
fn variables_complete_the_swarm_of_a_file() {
    let file = "swarm_gateways = ['g']\n";
    let variables = [("SWARM_FETCH", "yes"), ("SWARM_PEERS", "a, b c\r"), ("SWARM_FETCH_TIMEOUT_SECONDS", "1_000")];
    let whole = format!("{file}swarm_fetch = true\nswarm_peers = ['a', 'b', 'c']\nswarm_fetch_timeout_seconds = 1000");
    assert_eq!(read(file, &variables).expect("valid"), read(&whole, &[]).expect("valid"));
    let error = read(file, &[("SWARM_FETCH", "yes"), ("SWARM_SHARE", "yes")]).expect_err("no word");
    assert!(error.contains("BLOCKRAFT_SWARM_SHARE") && error.contains("\"marked\""), "{error}");
    for file in [file, "hartbeat_ms = 1", "heartbeat_ms = 'fast'", "heartbeat_ms ="] {
        let error = read(file, &[]).expect_err("wrong");
        assert!(error.contains("can't be read"), "the file is named: {error}");
    }
}

#[test]
fn a_line_end_alone_leaves_the_sites_of_the_file() {
    let file = "http_gateway = 'off'\nhttp_subdomain_hosts = ['a.example']\nhttp_sites = { 'b.example' = 'b' }";
    for name in ["HTTP_SITES", "HTTP_SUBDOMAIN_HOSTS"] {
        assert_eq!(read(file, &[(name, "\r")]).unwrap(), read(file, &[]).unwrap());
        assert_ne!(read(file, &[(name, "\"\"")]).unwrap(), read(file, &[]).unwrap());
    }
}

#[test]
fn a_section_is_not_taken_for_a_mistyped_key() {
    assert!(read("[http]\napi = 'off'", &[]).unwrap_err().contains("no sections"));
    assert!(read("[http_site]", &[]).unwrap_err().contains("did you mean http_sites?"));
}

#[test]
fn a_url_in_the_place_of_a_key_is_not_quoted() {
    let error = load("swarm_fetch = true\n[\"https://me:hidden@a.test\"]", &[]).unwrap_err();
    assert!(error.contains("line 2: the key is not a setting") && !error.contains("hidden"), "{error}");
}
