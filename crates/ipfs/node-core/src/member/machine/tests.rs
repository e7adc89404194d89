//! What a flush confirms.

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::MemoryTable;
use blockraft_catalog::batch::{self, BatchLimits};
use blockraft_types::{BodyDigest, ChainDigest, EntryKind, EntryMetadata, GroupId, Position, Term};

use super::*;

fn machine() -> CatalogMachine {
    let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
    let catalog = Catalog::open(table, GroupId(0), GENESIS).unwrap();
    CatalogMachine::new(
        catalog,
        Arc::new(PendingInlineBlocks::new(0)),
        Arc::new(AppliedEntrySender::new().0),
        Arc::default(),
    )
}

fn block(number: usize) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().to_vec())
}

fn put(number: usize) -> Command {
    Command::Put { multihash: *block(number).multihash(), length: block(number).bytes().len() as u32, inline: None }
}

/// An entry that has passed the gate.
fn entry(machine: &CatalogMachine, commands: impl IntoIterator<Item = Command>) -> Entry {
    let body = batch::encode(commands, BatchLimits::default()).unwrap();
    machine.bodies.decode(&body);
    let position = Position { term: Term(1), index: LogIndex(1) };
    let head = EntryMetadata::chained(GENESIS, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    Entry { head, body }
}

#[test]
fn a_background_flush_confirms_only_earlier_entries() {
    let mut machine = machine();
    let before = machine.applied();
    let early = machine.background_flush().unwrap();
    machine.apply(&[entry(&machine, [put(0)])]).unwrap();
    assert_eq!(machine.background_flush().unwrap()().unwrap(), machine.applied());
    assert_eq!(machine.flusher.flushed(), machine.applied().position);
    assert_eq!(early().unwrap(), before);
}

const GENESIS: ChainDigest = ChainDigest::from_bytes([7; 16]);
