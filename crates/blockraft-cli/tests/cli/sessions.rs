use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::harness::program;
use crate::trio::Trio;

/// 32 MiB in which no two pieces are equal.
fn long_file() -> Vec<u8> {
    (0..8_u32 << 20).flat_map(|number| number.wrapping_mul(0x9e37_79b9).to_le_bytes()).collect()
}

/// Begins to put the long file.
fn put_long_file(nodes: &Trio, options: &[&str]) -> Child {
    std::fs::write(nodes.dir().join("long"), long_file()).unwrap();
    let mut command = program(nodes.dir());
    command.args(["put", "--json", "long"]).args(options);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

#[test]
fn no_put_ends_unknown_when_the_leader_is_killed_in_the_middle() {
    let mut nodes = Trio::start();
    let leader = nodes.leader();
    // With 16 puts at once, some lose their response in nearly every run.
    let mut putting = put_long_file(&nodes, &["--chunk", "256KiB", "--jobs", "16"]);
    let mut lines = BufReader::new(putting.stdout.take().unwrap()).lines();
    let first = lines.next().unwrap().unwrap();
    nodes.kill(leader);
    let outcomes = [first].into_iter().chain(lines.map(Result::unwrap));
    let outcomes: Vec<Value> = outcomes.map(|line| serde_json::from_str(&line).unwrap()).collect();
    assert_eq!(outcomes.len(), 128);
    for outcome in &outcomes {
        // A block is created once, and only by this command.
        assert_eq!(outcome["outcome"], json!("created"), "{outcome}");
    }
    assert_eq!(putting.wait().unwrap().code(), Some(0));
}

#[test]
fn a_put_ends_soon_after_the_last_node_and_says_that_the_rest_was_not_tried() {
    let mut nodes = Trio::start();
    // The pipe takes fewer than half of the 1,024 lines, so the command can't finish however late the nodes are killed.
    let mut putting = put_long_file(&nodes, &["--chunk", "32KiB", "--jobs", "2", "--timeout", "2"]);
    putting.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    (1..=3).for_each(|node| nodes.kill(node));
    let ended = putting.wait_with_output().unwrap();
    assert!(ended.stdout.lines().count() < 800, "the rest isn't tried");
    // The puts under way when the nodes were killed have an unknown outcome, which outranks unreachable members.
    assert!(matches!(ended.status.code(), Some(4 | 5)), "{ended:?}");
    assert!(String::from_utf8_lossy(&ended.stderr).contains("was not tried"));
}
