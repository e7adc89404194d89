//! Data stored by the program of commit 868a06d, and by the `RaftNode` of 0.4.0 to 0.7.0, opened by the current code.
//!
//! The certificates of the clusters expire in December 2031. By then the authority in each cluster's directory has to
//! issue new ones.

mod archive;
mod cid_blocks;
mod cluster;
mod groups;
mod job_queue;
mod process;
mod raft_blocks;
mod segments;
mod type_records;

use blockraft_blocks::{Block, HashCode};

use crate::stored::cluster::Cluster;

#[test]
fn a_single_node_keeps_its_blocks() {
    if process::serve_if_told() {
        return;
    }
    let mut cluster = Cluster::unpack("lone", "a_single_node_keeps_its_blocks");
    cluster.start();
    assert_eq!(cluster.faults(), [""; 0]);
    let new = Block::hash(HashCode::Sha2_256, "put after the update");
    cluster.put(&new);
    cluster.stop();

    cluster.start();
    assert_eq!(cluster.faults(), [""; 0]);
    cluster.expect(&new);
}

#[test]
fn three_nodes_that_were_killed_keep_their_blocks() {
    if process::serve_if_told() {
        return;
    }
    let mut cluster = Cluster::unpack("three", "three_nodes_that_were_killed_keep_their_blocks");
    cluster.start_first(2);
    assert_eq!(cluster.faults(), [""; 0]);
    let new = Block::hash(HashCode::Sha2_256, vec![7; 100_000]);
    cluster.put(&new);
    cluster.create_owner("quorum");

    cluster.start();
    assert_eq!(cluster.faults(), [""; 0]);
    cluster.expect(&new);
    cluster.expect_owner("quorum");
    cluster.kill();

    cluster.start();
    assert_eq!(cluster.faults(), [""; 0]);
    cluster.expect(&new);
    cluster.expect_intact_catalogs();
}

/// The control of both tests.
#[test]
fn a_block_whose_bytes_are_missing_is_found() {
    if process::serve_if_told() {
        return;
    }
    let mut cluster = Cluster::unpack("lone", "a_block_whose_bytes_are_missing_is_found");
    cluster.start();
    let lost = cluster.longest();
    cluster.stop();
    cluster.erase(&lost);

    cluster.start();
    let faults = cluster.faults();
    assert!(matches!(&faults[..], [fault] if fault.contains(&lost.multihash().to_string())), "{faults:?}");
}
