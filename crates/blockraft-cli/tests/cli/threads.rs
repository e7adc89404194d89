//! The choice between one thread and several workers.

use crate::harness::{SingleNode, program, run_in};
use crate::trio::Trio;

#[test]
fn a_node_runs_on_the_threads_that_the_flag_names() {
    for (threads, traced) in [("1", ONE), ("3", "chose_threads threads=3 consensus=\"thread\"")] {
        let mut node = SingleNode::start_with(&["--threads", threads]);
        assert_eq!(node.run(&["get", &node.put(b"hello")]).text(), "hello");
        assert!(node.terminate().success());
        let traces = node.traces();
        assert!(traces.contains(traced), "{traces}");
    }
}

#[test]
fn the_variable_gives_a_trio_both_models() {
    let trio = Trio::start();
    for (node, traced) in [(1, ONE), (2, "chose_threads threads=2 consensus=\"thread\"")] {
        trio.wait_until("the start", |trio| trio.traces(node).contains("serving"));
        assert!(trio.traces(node).contains(traced), "{}", trio.traces(node));
    }
}

#[test]
fn a_bad_number_of_threads_is_refused_and_an_empty_variable_is_unset() {
    let dir = tempfile::tempdir().unwrap();
    for flag in ["--threads=0", "--threads=-1", "--threads=1025", "--threads=many", "--threads="] {
        let run = run_in(dir.path(), &["serve", "--data", "absent", flag], b"");
        assert!(run.code == 2 && run.stderr.contains("from 1 to 1024"), "{flag}: {}", run.stderr);
    }
    // With a good value, the program gets as far as the missing directory.
    for (value, code) in [("0", 2), ("", 1), ("auto", 1), ("2\r", 1)] {
        let run = program(dir.path()).args(["serve", "--data", "absent"]).env("BLOCKRAFT_THREADS", value).output();
        assert_eq!(run.unwrap().status.code(), Some(code), "{value:?}");
    }
}

const ONE: &str = "chose_threads threads=1 consensus=\"task\"";
