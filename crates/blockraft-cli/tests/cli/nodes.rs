use std::fs;
use std::process::{Command, Stdio};

use serde_json::json;
use xtask::live::daemon::Daemon;
use xtask::live::signal::Signal;

use crate::harness::{PROGRAM, SingleNode, TEST_TIMEOUT, program, run_in, wait_until};

#[test]
fn init_says_what_it_made_and_refuses_to_make_it_twice() {
    let dir = tempfile::tempdir().unwrap();
    let formed =
        run_in(dir.path(), &["init", "--dir", "cluster", "--nodes", "3", "--base-port", "4001", "--json"], b"");
    assert_eq!(formed.code, 0, "{}", formed.stderr);
    let [formed] = formed.objects().try_into().unwrap();
    assert_eq!(formed["members"][2]["node"], json!(3));
    assert_eq!(formed["members"][2]["address"], json!("127.0.0.1:4003"));
    let again = run_in(dir.path(), &["init", "--dir", "cluster"], b"");
    assert_eq!(again.code, 1);
    assert!(again.stderr.contains("cluster"), "{}", again.stderr);
}

#[test]
fn init_refuses_what_is_no_cluster() {
    let dir = tempfile::tempdir().unwrap();
    for (arguments, code) in [
        (vec!["init", "--nodes", "2"], 2),
        (vec!["init", "--address", "127.0.0.1:4001", "--address", "127.0.0.1:4001", "--address", "127.0.0.1:4001"], 2),
        (vec!["init", "--host", "0.0.0.0"], 2),
        (vec!["init", "--host", "::"], 2),
        (vec!["init", "--host", "224.0.0.1"], 2),
        (vec!["init", "--address", "[ff02::1]:4001"], 2),
        (vec!["init", "--nodes", "3", "--base-port", "65534"], 2),
        (vec!["init", "--address", "127.0.0.1:4001", "--nodes", "3"], 2),
        (vec!["init", "--address", "localhost"], 2),
        (vec!["init", "--address", "10.0.0.256:4001"], 2),
        (vec!["init", "--address", "db:4001", "--address", "db:4001", "--address", "db:4001"], 2),
    ] {
        let run = run_in(dir.path(), &arguments, b"");
        assert_eq!(run.code, code, "{arguments:?}: {}", run.stderr);
        assert!(fs::read_dir(dir.path()).unwrap().next().is_none(), "{arguments:?} left something");
    }
}

#[test]
fn serve_never_makes_a_directory_that_was_named() {
    let dir = tempfile::tempdir().unwrap();
    let run = run_in(dir.path(), &["serve", "--data", "nowhere"], b"");
    assert_eq!(run.code, 1);
    for word in ["nowhere", "--new", "blockraft init"] {
        assert!(run.stderr.contains(word), "{word}: {}", run.stderr);
    }
    assert!(!dir.path().join("nowhere").exists());
}

#[test]
fn serve_makes_a_single_node_in_a_new_directory_when_asked_and_serves_it_again() {
    let mut node = SingleNode::start_with(&["--data", "deep/blocks", "--new"]);
    let client = node.dir().join("deep/blocks/client");
    let client = client.to_str().unwrap();
    let put = node.run_with(&["put", "--quiet", "--client", client], b"kept");
    assert_eq!(put.code, 0, "{}", put.stderr);
    assert_eq!(node.terminate().code(), Some(0));

    let again = node.run(&["serve", "--data", "deep/blocks", "--new"]);
    assert_eq!(again.code, 1);
    assert!(again.stderr.contains("exists already") && again.stderr.contains("without --new"), "{}", again.stderr);

    node.start_again_with(&["--data", "deep/blocks"]);
    let get = node.run(&["get", "--client", client, put.text().trim()]);
    assert_eq!(get.stdout, b"kept", "{}", get.stderr);
}

#[test]
fn new_needs_the_name_of_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let run = run_in(dir.path(), &["serve", "--new"], b"");
    assert_eq!(run.code, 2, "{}", run.stderr);
    assert!(run.stderr.contains("--data"), "{}", run.stderr);
    assert!(fs::read_dir(dir.path()).unwrap().next().is_none(), "something was left");
}

/// As in `blockraft serve 2>&1 | head`: the traces can't be written, and the node must not fail.
#[test]
fn a_node_whose_standard_error_is_closed_serves_and_stops_as_told() {
    let mut node = SingleNode::start_by(Command::new(PROGRAM), Some(Stdio::piped()), &["-vv"]);
    let cid = node.put(b"unseen");
    assert_eq!(node.run(&["get", &cid]).stdout, b"unseen");
    assert_eq!(node.terminate().code(), Some(0));
}

#[test]
fn a_node_takes_as_many_open_files_as_it_may_have_and_says_so() {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"ulimit -S -n 100 && ulimit -H -n 128 && exec "$0" "$@""#, PROGRAM]);
    let mut node = SingleNode::start_by(shell, None, &[]);
    let cid = node.put(b"few files");
    assert_eq!(node.run(&["get", &cid]).stdout, b"few files");
    assert_eq!(node.terminate().code(), Some(0));
    let traces = node.traces();
    assert!(traces.contains("open_files_granted granted=128"), "{traces}");
}

/// Stores may take long to open, or hang on a faulty disk. A pipe in place of the file `witness` simulates the delay.
#[test]
fn a_node_that_is_still_starting_stops_as_told() {
    let mut node = SingleNode::start();
    assert_eq!(node.terminate().code(), Some(0));
    let witness = node.dir().join("blockraft-data/node-1/witness");
    let _made_by_then = fs::remove_file(&witness);
    assert!(Command::new("mkfifo").arg(&witness).status().unwrap().success());
    let mut starting = Daemon::spawn(program(node.dir()).arg("serve").stderr(Stdio::null())).unwrap();
    // Opening the pipe returns once the node has begun to read.
    let held = std::thread::spawn(move || fs::File::options().write(true).open(witness).unwrap());
    wait_until("the read of the pipe", TEST_TIMEOUT, || held.is_finished());
    assert_eq!(starting.ended(), None, "it ended by itself");
    starting.signal(Signal::Terminate).unwrap();
    assert!(starting.end(TEST_TIMEOUT).is_some(), "it goes on");
}

/// An empty variable in a unit or compose file counts as unset.
#[test]
fn an_empty_environment_variable_counts_as_none_where_there_is_a_default() {
    let node = SingleNode::start();
    let status = program(node.dir()).arg("status").env("BLOCKRAFT_CLIENT", "").output().unwrap();
    assert_eq!(status.status.code(), Some(0), "{}", String::from_utf8_lossy(&status.stderr));
    // Without a data directory, `serve` would form an unwanted cluster.
    let serve = program(node.dir()).arg("serve").env("BLOCKRAFT_DATA", "").output().unwrap();
    assert_eq!(serve.status.code(), Some(2), "{}", String::from_utf8_lossy(&serve.stderr));
}

#[test]
fn status_waits_for_a_leader_and_says_what_it_waited_for_in_vain() {
    let mut node = SingleNode::start();
    let ready = node.run(&["status", "--wait", "30", "--json"]);
    assert_eq!(ready.code, 0, "{}", ready.stderr);
    assert_eq!(ready.objects()[0]["leader"], json!(1));
    node.kill();
    let gone = node.run(&["status", "--wait", "1", "--timeout", "1"]);
    assert_eq!(gone.code, 5, "{}", gone.stderr);
}

#[test]
fn bench_measures_names_what_limits_puts_and_leaves_nothing() {
    let node = SingleNode::start();
    let kept = node.put(b"not the benchmark's");
    let bench = node.run(&["bench", "--seconds", "1", "--size", "1KiB", "--clients", "4", "--json"]);
    assert_eq!(bench.code, 0, "{}", bench.stderr);
    let lines = bench.objects();
    for (line, operation) in lines.iter().zip(["put", "get"]) {
        assert_eq!(line["operation"], json!(operation));
        assert!(line["blocks_per_second"].as_f64().unwrap() > 1.0 && line["failed"] == json!(0), "{line}");
    }
    let puts = lines[2]["put_times"]["put"]["count"].as_u64().unwrap();
    assert!(puts > 1 && lines[3]["limit"].is_string(), "{lines:?}");
    let left: Vec<_> = node.run(&["ls", "--json"]).objects().iter().map(|block| block["cid"].clone()).collect();
    assert_eq!(left, [json!(kept)]);
    // The earlier put is included, because the times are counted since the node's start.
    let status = node.run(&["status", "--json"]).objects();
    assert_eq!(status[0]["put_times"]["put"]["count"].as_u64(), Some(puts + 1));
    let histogram = status[0]["put_times"]["put"]["histogram"].as_array().unwrap();
    assert_eq!(histogram.iter().map(|step| step["count"].as_u64().unwrap()).sum::<u64>(), puts + 1);
    assert!(histogram.is_sorted_by(|one, next| one["up_to_ms"].as_f64() < next["up_to_ms"].as_f64()), "{histogram:?}");
}

/// A field that is recorded again stands beside its old value in every later line.
#[test]
fn no_line_of_the_trace_names_a_term_twice() {
    let mut node = SingleNode::start();
    node.put(b"x");
    assert!(node.terminate().success());
    let traces = node.traces();
    let spans: Vec<&str> = traces.lines().filter_map(|line| line.split_once("raft{")?.1.split('}').next()).collect();
    assert!(!spans.is_empty() && spans.iter().all(|span| span.matches("term=").count() < 2), "{traces}");
}
