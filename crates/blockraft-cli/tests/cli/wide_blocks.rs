//! A block with more than 10,000 links, through every front end.

use std::fs;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;
use blockraft_test_inputs::sized;
use serde_json::json;

use crate::cars::list_of;
use crate::harness::SingleNode;
use crate::migration::serve_rpc;
use crate::trio::{Trio, free_addresses};

/// The root, and a CAR file in the order of an export.
fn wide_dag() -> (String, Vec<u8>) {
    let leaves: Vec<Block> = (0..LEAVES).map(leaf_block).collect();
    let cids: Vec<Cid> = leaves.iter().map(|leaf| leaf.cid(Codec::RAW)).collect();
    let top = list_of(&cids);
    let root = top.cid(Codec::DAG_JSON);
    let (mut encoder, header) = CarEncoder::begin(std::slice::from_ref(&root));
    let mut car = header.to_vec();
    for (cid, block) in [(&root, &top)].into_iter().chain(cids.iter().zip(&leaves)) {
        car.extend(encoder.section(cid, block.bytes().clone()).concat());
    }
    (root.to_string(), car)
}

fn leaf_block(number: usize) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_string())
}

/// A CAR file without roots, with the first `count` leaves.
fn car_of_leaves(count: usize) -> Vec<u8> {
    let (mut encoder, header) = CarEncoder::begin(&[]);
    let mut car = header.to_vec();
    for leaf in (0..count).map(leaf_block) {
        car.extend(encoder.section(&leaf.cid(Codec::RAW), leaf.bytes().clone()).concat());
    }
    car
}

#[test]
fn the_rpc_pins_walks_and_exports_a_wide_block() {
    let (_node, http) = SingleNode::start_with_http();
    let (root, car) = wide_dag();
    assert_eq!(http.upload("dag/import", &car).done()[0]["Root"]["PinErrorMsg"], "");
    assert_eq!(http.rpc("repo/gc").done().len(), 0);
    assert!(http.rpc(&format!("dag/export?arg={root}")).body == car);
    assert_eq!(http.rpc(&format!("refs?arg={root}&recursive=true")).done().len(), LEAVES);
    assert_eq!(http.rpc("pin/ls?type=indirect&stream=true").done().len(), LEAVES);
    assert_eq!(http.rpc(&format!("dag/stat?arg={root}&progress=false")).done()[0]["UniqueBlocks"], LEAVES + 1);
    http.rpc(&format!("pin/rm?arg={root}")).done();
    assert_eq!(http.request("POST /pins", Some(&json!({ "cid": root }))).status, 202);
}

#[test]
fn a_wide_block_is_taken_over() {
    let (source, address) = serve_rpc();
    let target = SingleNode::start();
    let (root, car) = wide_dag();
    let imported = source.run_with(&["import"], &car);
    assert_eq!(imported.code, 0, "{}", imported.stderr);
    // Each missing leaf costs an HTTP request.
    let prepared = target.run_with(&["import", "--no-pin"], &car_of_leaves(sized(LEAVES - 200, 1)));
    assert_eq!(prepared.code, 0, "{}", prepared.stderr);
    target.done(&["import", "--from", &address]);
    target.done(&["gc", "--remove"]);
    assert!(target.run(&["export", &root]).stdout == car);
}

#[test]
fn three_nodes_pin_a_wide_block_and_a_backup_restores_the_pin() {
    let mut trio = Trio::start();
    let (root, car) = wide_dag();
    fs::write(trio.dir().join("wide.car"), &car).unwrap();
    trio.done(&["import", "wide.car"]);
    trio.done(&["backup", "create", "safe"]);
    (1..=3).for_each(|node| trio.kill(node));
    fs::remove_dir_all(trio.dir().join("blockraft-data")).unwrap();
    trio.done(&["backup", "restore", "safe", "--data", "blockraft-data", "--address", &free_addresses(1).remove(0)]);
    trio.serve(1);
    trio.done(&["status", "--wait", "60"]);
    trio.done(&["gc", "--remove"]);
    assert!(trio.run(&["export", &root]).stdout == car);
    assert_eq!(trio.done(&["pin", "rm", &root])[0]["outcome"], "unpinned");
}

const LEAVES: usize = 10_001;
