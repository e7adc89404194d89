//! Mutated commands.

use blockraft_blocks::{Block, HashCode};
use blockraft_raft::{Snapshot, SnapshotReader};
use blockraft_test_inputs::check_parser;

use crate::command::Command;

#[test]
fn mutated_commands_put_only_intact_blocks() {
    let block = Block::hash(HashCode::Sha2_256, "block");
    // An item of a snapshot is a length, and then the encoding that commands have in the log.
    let samples = [Command::Delete(*block.multihash()), Command::Put(block)].map(|command| {
        let mut item = Vec::new();
        Snapshot::of_items([command]).write_to(&mut item).unwrap();
        item.split_off(4)
    });
    check_parser(&samples, |bytes| {
        let item = [&(bytes.len() as u32).to_le_bytes(), bytes].concat();
        let Ok(command) = SnapshotReader::new(&mut item.as_slice()).item() else { return false };
        if let Command::Put(block) = command {
            assert!(block.multihash().names(block.bytes()));
        }
        true
    });
}
