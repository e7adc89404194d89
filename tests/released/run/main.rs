//! The examples of commit 868a06d, and `block_store` of 0.4.0, run unchanged. The test `api` has the transport example.

use std::process::Command;

#[test]
fn three_members_count() {
    run(env!("CARGO_BIN_EXE_counter"), &[], "10 made 55 at");
}

#[test]
fn a_node_runs_on_a_store_of_ones_own() {
    run(env!("CARGO_BIN_EXE_swap_a_layer"), &[], "the store took in ");
}

#[test]
fn three_nodes_lose_their_leader_and_go_on() {
    run(env!("CARGO_BIN_EXE_three_nodes"), &[], "gone for everyone: true");
}

#[test]
fn bulk_goes_over_quic() {
    run(env!("CARGO_BIN_EXE_quic_bulk"), &["16", "256", "4"], "QUIC bulk, 256 KiB, 4 at once: ");
}

#[test]
fn three_members_replicate_a_block_store() {
    run(env!("CARGO_BIN_EXE_block_store"), &[], "leader: ");
}

fn run(program: &str, arguments: &[&str], said: &str) {
    let output = Command::new(program).args(arguments).output().expect("the example was built with this test");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains(said), "{text}{}", String::from_utf8_lossy(&output.stderr));
}
