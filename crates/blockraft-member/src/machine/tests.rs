//! Which entries the consensus loop may apply itself, and what a flush confirms.

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::MemoryTable;
use blockraft_catalog::batch::{self, BatchLimits};
use blockraft_catalog::table::{self, View, WriteBatch};
use blockraft_types::{BodyDigest, ChainDigest, EntryHead, EntryKind, GroupId, Position, Term};

use super::*;

#[derive(Debug)]
struct RoomyTable {
    table: MemoryTable,
    has_room: bool,
}

impl Table for RoomyTable {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), table::WriteError> {
        self.table.write(batch)
    }

    fn has_room_in_memory(&self) -> bool {
        self.has_room
    }

    fn flush(&self) -> Result<(), table::FlushError> {
        self.table.flush()
    }
}

fn machine(has_room: bool) -> CatalogMachine {
    let table: Arc<dyn Table> = Arc::new(RoomyTable { table: MemoryTable::new(), has_room });
    let catalog = Catalog::open(table, GroupId(0), GENESIS).unwrap();
    CatalogMachine::new(catalog, Arc::new(InlinePending::new(0)), Arc::new(AppliedFeed::new().0), Arc::default())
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
    let head = EntryHead::chained(GENESIS, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    Entry { head, body }
}

#[test]
fn only_a_few_puts_are_quick() {
    let machine = machine(true);
    let few = entry(&machine, (0..QUICK_PUTS_MAX).map(put));
    assert!(machine.is_quick(core::slice::from_ref(&few)));
    assert!(!machine.is_quick(&[few, entry(&machine, [put(0)])]));
    assert!(!machine.is_quick(&[entry(&machine, [put(0), Command::Delete { multihash: *block(0).multihash() }])]));
}

#[test]
fn no_entry_is_quick_if_it_would_wait_for_table_or_store() {
    let without_room = machine(false);
    assert!(!without_room.is_quick(&[entry(&without_room, [put(0)])]));
    let behind_store = machine(true);
    behind_store.inline.add(LogIndex(1), &block(1).into());
    assert!(!behind_store.is_quick(&[entry(&behind_store, [put(0)])]));
}

#[test]
fn a_background_flush_confirms_only_earlier_entries() {
    let mut machine = machine(true);
    let (before, early) = (machine.applied(), machine.background_flush().unwrap());
    machine.apply(&[entry(&machine, [put(0)])]).unwrap();
    assert_eq!(machine.background_flush().unwrap()().unwrap(), machine.applied());
    assert_eq!(machine.flusher.flushed(), machine.applied().position);
    assert_eq!(early().unwrap(), before);
}

const GENESIS: ChainDigest = ChainDigest::from_bytes([7; 16]);
