//! A copy of the leader's data directory, served within the leader's term.

use std::fs;
use std::process::Command;

use crate::trio::{Trio, free_addresses};

#[test]
fn a_leader_outlives_an_old_copy_of_its_data_directory_from_the_same_term() {
    let mut trio = Trio::start();
    let leader = trio.leader();
    // A stop would end the term, so the idle leader is copied while it runs. `cp` fails if a file is renamed meanwhile.
    let data = format!("blockraft-data/node-{leader}");
    let copy = format!("copy-of-node-{leader}");
    trio.wait_until("copying the leader", |trio| {
        let _missing_at_first = fs::remove_dir_all(trio.dir().join(&copy));
        Command::new("cp").current_dir(trio.dir()).arg("-a").args([&data, &copy]).status().unwrap().success()
    });
    let [copied] = trio.done(&["recover", "--data", &copy]).try_into().unwrap();
    let copied = (copied["term"].as_u64().unwrap(), copied["last_index"].as_u64().unwrap());

    trio.put(b"the copy lacks this block");
    trio.wait_until("remembering the leader's progress", |trio| {
        let mut marks = (1..=3).filter(|node| *node != leader).map(|node| trio.kept_of(node, leader));
        marks.any(|mark| copied < (mark.term.0, mark.index.0))
    });
    trio.serve_with(9, leader, &["--listen", &free_addresses(1).remove(0)]);
    let (code, said) = trio.end(9);
    assert_eq!(code, Some(1), "{said}");
    trio.done(&["status", "--wait", "60"]);
    trio.put(b"all three go on");
    trio.stop(leader);

    // Without the member beside it, the copy is found to be stale.
    trio.serve_with(9, leader, &["--listen", &free_addresses(1).remove(0)]);
    let (code, said) = trio.end(9);
    assert_eq!(code, Some(7), "{said}");
}
