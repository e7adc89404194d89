//! Row look-ups concurrent with the apply thread.

use std::sync::{Arc, mpsc as blocking};
use std::thread;

use blockraft_blocks::HashCode;
use blockraft_catalog::batch::{self, BatchLimits};
use blockraft_catalog::{Catalog, Command, MemoryTable};
use blockraft_driver::state_machine::StateMachine;
use blockraft_table::table::{FlushError, KeyRange, Pair, ReadError, View, WriteBatch, WriteError};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, LogIndex, Position, Term};

use super::*;
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::machine::CatalogMachine;
use crate::member::testing::WATCHDOG;

/// A table in which one read takes as long as the test wants: the first read after a [`Wait`] is set.
#[derive(Debug)]
struct SlowTable {
    table: MemoryTable,
    wait: Arc<Mutex<Option<Wait>>>,
}

struct SlowView<'a> {
    view: Box<dyn View + 'a>,
    wait: Arc<Mutex<Option<Wait>>>,
}

#[derive(Debug)]
struct Wait {
    /// Notified when the read has begun.
    begun: blocking::Sender<()>,
    /// The read ends at a message or when the sender is dropped.
    end: blocking::Receiver<()>,
}

impl Table for SlowTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(SlowView { view: self.table.view(), wait: Arc::clone(&self.wait) })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

impl View for SlowView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let wait = self.wait.lock().take();
        if let Some(Wait { begun, end }) = wait {
            begun.send(()).unwrap();
            let _ = end.recv();
        }
        self.view.get(key)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.view.scan(range, limit)
    }
}

#[test]
fn entries_are_applied_while_rows_are_looked_up() {
    let genesis = ChainDigest::from_bytes([7; 16]);
    let wait = Arc::new(Mutex::new(None));
    let table: Arc<dyn Table> = Arc::new(SlowTable { table: MemoryTable::new(), wait: Arc::clone(&wait) });
    let catalog = Catalog::open(table, GroupId(0), genesis).unwrap();
    let rows = catalog.reader();
    let (told, mut machine_inputs) = AppliedEntrySender::<BlockPayload>::new();
    let told = Arc::new(told);
    let mut machine =
        CatalogMachine::new(catalog, Arc::new(PendingInlineBlocks::new(1_000)), Arc::clone(&told), Arc::default());
    let name = Multihash::of(HashCode::Sha2_256, b"a block");
    let ticket = CatalogQueryId(1);

    thread::scope(|scope| {
        let (begun, has_begun) = blocking::channel();
        let (look_up, end) = blocking::channel();
        *wait.lock() = Some(Wait { begun, end });
        scope.spawn(|| told.check_rows(&rows, ticket, vec![name]));
        has_begun.recv_timeout(WATCHDOG).expect("the look-up reads");

        let (applied, is_applied) = blocking::channel();
        let entry = put(genesis, name);
        scope.spawn(move || applied.send(machine.apply(&[entry]).is_ok()));
        assert_eq!(is_applied.recv_timeout(WATCHDOG), Ok(true), "applying waits for no look-up");
        drop(look_up);
    });

    let first = machine_inputs.try_recv().unwrap();
    assert!(matches!(&first, ExchangeInput::Applied { created, .. } if *created == [name]), "{first:?}");
    let second = machine_inputs.try_recv().unwrap();
    assert!(
        matches!(&second, ExchangeInput::RowsChecked { absent, .. } if *absent == [name]),
        "as of the look: {second:?}"
    );
}

/// The first entry of a log, which puts a block.
fn put(genesis: ChainDigest, multihash: Multihash) -> Entry {
    let body = batch::encode([Command::Put { multihash, length: 7, inline: None }], BatchLimits::default()).unwrap();
    let position = Position { term: Term(1), index: LogIndex(1) };
    let digest = BodyDigest::of(&body);
    Entry { head: EntryMetadata::chained(genesis, position, EntryKind::Command, body.len() as u32, digest), body }
}
