//! CAR files with several roots, with missing blocks and with very many links.

use std::fs;
use std::slice::from_ref;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;

use crate::harness::SingleNode;

/// A list of links in dag-json.
pub(crate) fn list_of(children: &[Cid]) -> Block {
    let children: Vec<String> = children.iter().map(|cid| format!(r#"{{"/":"{cid}"}}"#)).collect();
    Block::hash(HashCode::Sha2_256, format!("[{}]", children.join(",")))
}

/// The identity CID of a text in dag-json with less than 128 bytes.
pub(crate) fn identity(text: &[u8]) -> Cid {
    let mut bytes = vec![1, 0xa9, 2, 0, u8::try_from(text.len()).unwrap()];
    bytes.extend_from_slice(text);
    Cid::from_bytes(&bytes).unwrap()
}

/// A file of blocks in dag-json, each of them a root.
fn car_of(blocks: &[Block]) -> Vec<u8> {
    let roots: Vec<Cid> = blocks.iter().map(|block| block.cid(Codec::DAG_JSON)).collect();
    let (mut encoder, header) = CarEncoder::begin(&roots);
    let mut car = header.to_vec();
    for (root, block) in roots.iter().zip(blocks) {
        car.extend(encoder.section(root, block.bytes().clone()).concat());
    }
    car
}

fn incomplete() -> Block {
    list_of(&[Block::hash(HashCode::Sha2_256, "absent").cid(Codec::RAW)])
}

#[test]
fn a_complete_root_is_pinned_beside_an_incomplete_or_unreadable_one() {
    let node = SingleNode::start();
    let root = list_of(&[]).cid(Codec::DAG_JSON).to_string();
    for (other, code) in [(incomplete(), 3), (Block::hash(HashCode::Sha2_256, "{"), 1)] {
        let imported = node.run_with(&["import"], &car_of(&[other, list_of(&[])]));
        assert_eq!(imported.code, code, "{}", imported.stderr);
        assert_eq!(node.run(&["pin", "ls", "--quiet"]).text(), format!("{root}\n"));
        assert_eq!(node.run(&["pin", "rm", &root]).code, 0);
    }
}

#[test]
fn a_reference_stays_if_any_root_is_incomplete() {
    let node = SingleNode::start();
    fs::write(node.dir().join("whole.car"), car_of(&[list_of(&[])])).unwrap();
    let imported = node.run_with(&["import", "--ref", "site", "whole.car", "-"], &car_of(&[incomplete()]));
    assert!(imported.code == 3 && imported.stderr.contains("wasn't changed"), "{}", imported.stderr);
    assert_eq!(node.run(&["ref", "get", "site"]).code, 3);
}

#[test]
fn a_wide_block_is_imported_without_a_pin_and_exported() {
    let node = SingleNode::start();
    let children: Vec<Cid> = (0..10_001_u32).map(|number| identity(number.to_string().as_bytes())).collect();
    let wide = list_of(&children);
    let car = car_of(from_ref(&wide));
    let imported = node.run_with(&["import", "--no-pin"], &car);
    let exported = node.run(&["export", &wide.cid(Codec::DAG_JSON).to_string()]);
    assert_eq!((imported.code, exported.code), (0, 0), "{}{}", imported.stderr, exported.stderr);
    assert!(exported.stdout == car);
}
