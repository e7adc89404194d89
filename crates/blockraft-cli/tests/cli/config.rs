//! `config show`, `config check`, and the variables of options.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::{SingleNode, program};

/// The exit code, and standard output followed by standard error.
fn run(directory: &Path, line: &str, variables: &[(&str, &str)]) -> (i32, String) {
    let variables = variables.iter().map(|(name, text)| (format!("BLOCKRAFT_{name}"), text));
    let output = program(directory).args(line.split(' ')).envs(variables).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn show_names_each_source_and_creates_nothing() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("s.toml"), "\nlog_seconds_max = '1h'").unwrap();
    let variables = [("COLLECT", "'OFF'"), ("CONFIG", "s.toml\r"), ("MEMBERS", ""), ("THREADS", "\"2\"")];
    let (_, said) = run(directory.path(), "config show --json --block-max 1KiB", &variables);
    let rows: Vec<Value> = said.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    for row in [
        json!({ "key": "log_seconds_max", "value": 3600, "source": "file", "file": "s.toml", "line": 2 }),
        json!({ "key": "collect", "value": "off", "source": "variable", "variable": "BLOCKRAFT_COLLECT" }),
        json!({ "key": "block_bytes_max", "value": 1024, "source": "flag" }),
        json!({ "key": "http_api", "value": "127.0.0.1:5001", "source": "default" }),
    ] {
        assert!(rows.contains(&row), "{row}: {said}");
    }
    assert_eq!(run(directory.path(), "config check", &variables).0, 0);
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
}

#[test]
fn check_tries_settings_and_their_files_beside_a_running_node() {
    let node = SingleNode::start();
    for (variable, code, words) in [
        (("HTTP_APY", "off"), 0, "did you mean BLOCKRAFT_HTTP_API?"),
        (("RENEW_FROM", "absent"), 0, "renew_from"),
        (("HTTP_DENYLIST", "absent"), 1, "BLOCKRAFT_HTTP_DENYLIST"),
        (("HEARTBEAT_MS", "1s"), 1, "BLOCKRAFT_HEARTBEAT_MS"),
        (("SWARM_LISTEN", "nonsense"), 1, "BLOCKRAFT_SWARM_LISTEN"),
        (("DATA", "absent"), 1, "absent"),
    ] {
        let (found, said) = run(node.dir(), "config check", &[variable, ("HTTP_GATEWAY", "off")]);
        assert!(found == code && said.contains(words) && !said.contains("HTTP_GATEWAY"), "{said}");
    }
    assert_eq!(run(node.dir(), "secret --out other", &[]).0, 0);
    let line = "config check --data blockraft-data --secret-file other --name a --members a=127.0.0.1:1";
    assert!(run(node.dir(), line, &[]).1.contains("belongs to cluster"));
    assert_eq!(run(node.dir(), "ls", &[("CLIENT", "\"blockraft-data/client\" \r")]).0, 0);
}

#[test]
fn stray_characters_lead_to_the_one_directory_that_exists() {
    for typed in ["vol ", "vol\r", "vol\n", "\"vol\"", "'vol'"] {
        let directory = tempfile::tempdir().unwrap();
        let clean = directory.path().join("vol");
        let stray = directory.path().join(typed);
        let show = |typed| run(directory.path(), "config show --new", &[("DATA", typed)]);
        fs::create_dir(&clean).unwrap();
        fs::write(clean.join("blockraft.toml"), "heartbeat_ms = 7").unwrap();
        assert!(show(typed).1.contains("heartbeat_ms = 7"), "{typed:?}");
        fs::rename(&clean, stray).unwrap();
        assert!(show(typed).1.contains("heartbeat_ms = 7"), "{typed:?}");
        fs::create_dir(&clean).unwrap();
        for (code, said) in [show(typed), show("~/vol")] {
            assert!(code == 2 && said.contains("BLOCKRAFT_DATA"), "{said}");
        }
    }
}

#[test]
fn a_secret_in_the_wrong_place_is_never_printed() {
    let directory = tempfile::tempdir().unwrap();
    let (_, secret) = run(directory.path(), "secret", &[]);
    let key = secret.split("PRIVATE KEY-----").nth(1).unwrap().split_whitespace().next().unwrap();
    for name in ["SECRET_FILE", "SECRET", "DATA", "CONFIG", "NAME", "MEMBERS", "THREADS", "HTTP_KEY", "SWARM_PEERS"] {
        let (_, said) = run(directory.path(), "config show", &[(name, &secret)]);
        assert!(!said.contains(key) && said.contains(name), "{said}");
        assert!(!run(directory.path(), "serve --help", &[(name, &secret)]).1.contains(key));
    }
    for flag in ["--secret-file", "--listen", "--"] {
        let output = program(directory.path()).args(["serve", flag, &secret]).output().unwrap();
        assert!(output.status.code() == Some(2) && !String::from_utf8_lossy(&output.stderr).contains(key), "{flag}");
    }
}

#[test]
fn a_settings_file_that_is_not_read_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let check = |options| run(directory.path(), &format!("config check --data blockraft-data/node-2{options}"), &[]).1;
    assert_eq!(run(directory.path(), "init", &[]).0, 0);
    assert!(check("").contains("create blockraft-data/node-2/blockraft.toml"));
    for (count, dir) in ["blockraft-data/node-2", "blockraft-data", "."].into_iter().enumerate() {
        fs::write(directory.path().join(dir).join("blockraft.toml"), "").unwrap();
        assert_eq!(check("").matches("blockraft.toml is not read").count(), count);
    }
    assert!(!check(" --config blockraft.toml").contains("warning"));
}

#[test]
fn a_setting_that_turns_off_a_default_port_is_warned_of() {
    let directory = tempfile::tempdir().unwrap();
    let warns = |variables: &[_]| run(directory.path(), "config check", variables).1.contains("http_api is off");
    let gateway = ("HTTP_GATEWAY", "127.0.0.1:0");
    assert_eq!([warns(&[]), warns(&[gateway]), warns(&[gateway, ("HTTP_API", "off")])], [false, true, false]);
}

#[test]
fn a_single_node_keeps_its_default_ports_unless_a_setting_changes_their_exposure() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = ("HTTP_TOKENS_ON_LOOPBACK", "true");
    let (code, said) = run(directory.path(), "config show", &[tokens, ("HTTP_CORS", "true")]);
    assert!(code == 0 && said.contains("127.0.0.1:5001") && said.contains("127.0.0.1:8080"), "{said}");
    for other in [("HTTP_PUBLIC_READS", "true"), ("LISTEN", "127.0.0.1:1")] {
        let (code, said) = run(directory.path(), "config check", &[tokens, other]);
        assert!(code == 1 && said.contains("needs an address"), "{said}");
    }
}

#[test]
fn init_enables_http_only_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let run = |line| run(directory.path(), line, &[]);
    for line in ["init --api-port 7", "init --http --api-port 8079", "init --http --gateway-port 65534"] {
        assert_eq!(run(line).0, 2, "{line}");
    }
    assert_eq!((run("init").0, run("init --http --dir web").0), (0, 0));
    assert!(run("init").1.contains("--dir"));
    assert!(run("config show --data blockraft-data/node-3").1.contains(r#"http_api = "off""#));
    let (_, shown) = run("config show --data web/node-3");
    assert!(shown.contains("127.0.0.1:5003") && shown.contains("127.0.0.1:8082"), "{shown}");
}
