//! CAR files as other programs write them: split, padded, or with invalid text.

use std::fs;
use std::slice::from_ref;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;

use crate::cars::list_of;
use crate::harness::SingleNode;

fn car(roots: &[Cid], codec: Codec, block: &Block) -> Vec<u8> {
    let (mut encoder, header) = CarEncoder::begin(roots);
    [header.to_vec(), encoder.section(&block.cid(codec), block.bytes().clone()).concat()].concat()
}

#[test]
fn the_parts_of_a_dag_are_checked_together() {
    let node = SingleNode::start();
    for kind in ["repeated", "placeholder", "rootless"] {
        let leaf = Block::hash(HashCode::Sha2_256, kind);
        let top = list_of(&[leaf.cid(Codec::RAW)]);
        let root = top.cid(Codec::DAG_JSON);
        let roots = match kind {
            "repeated" => vec![root.clone()],
            "placeholder" => vec!["bafkqaaa".parse().unwrap()],
            _ => Vec::new(),
        };
        fs::write(node.dir().join("first.car"), car(from_ref(&root), Codec::DAG_JSON, &top)).unwrap();
        let run = node.run_with(&["import", "--ref", kind, "first.car", "-"], &car(&roots, Codec::RAW, &leaf));
        assert_eq!(run.code, 0, "{kind}: {}", run.stderr);
        assert_eq!(node.run(&["ref", "get", kind]).text(), format!("{root}\n"));
        assert_eq!(node.run(&["pin", "ls", &leaf.cid(Codec::RAW).to_string()]).code, 0);
    }
    let stray = car(&[], Codec::RAW, &Block::hash(HashCode::Sha2_256, "stray"));
    let run = node.run_with(&["import", "first.car", "-"], &stray);
    assert!(run.code == 1 && run.stderr.contains("not pinned"), "{}", run.stderr);
}

#[test]
fn a_block_with_invalid_text_is_pinned_and_exported() {
    let node = SingleNode::start();
    let block = Block::hash(HashCode::Sha2_256, b"\x81\x61\xff".to_vec());
    let root = block.cid(Codec::DAG_CBOR);
    let file = car(from_ref(&root), Codec::DAG_CBOR, &block);
    let run = node.run_with(&["import"], &file);
    assert_eq!(run.code, 0, "{}", run.stderr);
    assert_eq!(node.run(&["export", &root.to_string()]).stdout, file);
}

#[test]
fn a_fault_of_the_format_is_told_once_with_advice_that_works() {
    let node = SingleNode::start();
    let block = Block::hash(HashCode::Sha2_256, vec![1; 2_000]);
    let file = car(&[block.cid(Codec::RAW)], Codec::RAW, &block);
    let told = node.run_with(&["import"], &[&file[..], &[0; 9]].concat()).stderr;
    assert_eq!(told.matches("an empty section").count(), 1, "{told}");
    assert!(told.contains(&format!("head -c {} ", file.len())), "{told}");
    let told = node.run_with(&["import", "--block-max", "1KiB"], &file).stderr;
    assert!(told.matches("over the limit").count() == 1 && told.contains("--block-max"), "{told}");
    assert_eq!(node.run_with(&["import"], &file).code, 0);
}
