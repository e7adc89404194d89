//! A list on disk whose volume is nearly full.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::{Deduplicated, ErrorKind, Request};
use blockraft_table::memory::FailingTableOperation;
use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{KeyRange, MemoryTable, Table, TableDiskSpace, View, WriteBatch};
use blockraft_table_redb::RedbTable;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::rows::BufferedRowTable;
use crate::rows::map::RowRange;
use crate::tests::group::{Group, until};
use crate::tests::scans::{entries, remove_entry, save};
use crate::tests::store::{Cids, Store, delete, put};
use crate::{AttachedBlock, BlocksWithState, StateCommand, StateLogic, StateNode, Transaction};

/// A table on a volume of 256 MiB, of which the test sets the free space.
#[derive(Clone, Debug)]
struct Small {
    table: MemoryTable,
    disk: Arc<Mutex<Disk>>,
}

#[derive(Debug, Default)]
struct Disk {
    free_mib: u64,
    /// The number of changes in each batch.
    batches: Vec<usize>,
    failing_batch: Option<usize>,
}

impl Small {
    fn with_free_mib(free_mib: u64) -> Self {
        Self { table: MemoryTable::new(), disk: Arc::new(Mutex::new(Disk { free_mib, ..Disk::default() })) }
    }
}

impl Table for Small {
    fn view(&self) -> Box<dyn View + '_> {
        self.table.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        let mut disk = self.disk.lock();
        if disk.failing_batch == Some(disk.batches.len()) {
            self.table.inject(FailingTableOperation::Write);
        }
        disk.batches.push(batch.changes.len());
        self.table.write(batch)
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let mut space = TableDiskSpace::default();
        space.volume_bytes = 256 << 20;
        space.free_bytes = self.disk.lock().free_mib << 20;
        space.page_bytes = 100 << 20;
        Some(space)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

struct Jobs;

#[derive(Serialize, Deserialize)]
enum Command {
    Add(u8),
    /// Removes so many jobs, and records their number.
    Take(u8),
}

impl StateLogic for Jobs {
    type Command = Command;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, command: Command, _: Vec<AttachedBlock>) {
        match command {
            Command::Add(job) => transaction.insert([0, job], "some work"),
            Command::Take(count) => {
                for _ in 0..count {
                    let first = transaction.scan([0]).next();
                    first.into_iter().for_each(|(key, _)| transaction.remove(key));
                }
                transaction.insert("taken", [count]);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn one_full_voter_stops_growth_everywhere_but_no_removal() {
    let mut group = Group::<BlocksWithState<Jobs, Store>>::planned(3);
    let tables = BTreeMap::from_iter((1..=3).map(|id| (id, Small::with_free_mib(100))));
    for (id, table) in &tables {
        let app = Cids::on_disk(group.store(*id), table.clone()).unwrap().with_state();
        group.start_app(*id, app).await.unwrap();
    }
    group[1].append_entries((0..40).map(|job| StateCommand::new(Command::Add(job)))).await.unwrap();
    group[1].append_entries((0..4).map(|number| put(number).into())).await.unwrap();

    tables[&3].disk.lock().free_mib = 30;
    let knows = |id: u64| group[id].peers().iter().any(|peer| peer.blocks.is_some_and(|health| health.is_full));
    until(async || knows(1) && knows(2)).await;
    for id in 1..=3 {
        let error = group[id].append_entry(StateCommand::new(Command::Add(99))).await.err().unwrap();
        assert!(error.kind() == ErrorKind::StorageFull && error.to_string().contains("member 3"), "{error}");
        assert_eq!(group[id].append_entry(put(99).into()).await.err().unwrap().kind(), ErrorKind::StorageFull);
        group[id].execute(Command::Take(10)).await.unwrap();
        group[id].execute(Command::Add(39)).await.unwrap();
        group[id].append_entry(delete(id as u32).into()).await.unwrap();
    }
    // The dry runs have changed nothing.
    for id in 1..=3 {
        let counts = group[id].read(|app| (app.state().scan([0]).count(), app.blocks().count())).await.unwrap();
        assert_eq!(counts, (10, 1));
    }

    tables[&3].disk.lock().free_mib = 100;
    until(async || !knows(1)).await;
    group[1].execute(Command::Add(99)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_starts_on_a_full_volume_tries_the_commands_within_requests() {
    let mut group = Group::planned(1);
    let table = Small::with_free_mib(100);
    let request = |command| Request::from(StateCommand::new(command));
    for free_mib in [100, 10] {
        table.disk.lock().free_mib = free_mib;
        let app = Cids::on_disk(group.store(1), table.clone()).unwrap().with_state::<Jobs>();
        group.start_app(1, Deduplicated::new(app)).await.unwrap();
        let added = group[1].append_entries([1, 2, free_mib as u8].map(Command::Add).map(request)).await;
        assert_eq!(added.err().map(|error| error.kind()), (free_mib == 10).then_some(ErrorKind::StorageFull));
        assert!(group[1].append_entry(request(Command::Take(1))).await.unwrap().is_ok());
        group.shut_down(1).await;
    }
}

#[test]
pub(super) fn a_save_on_a_full_volume_takes_small_steps_and_survives_any_crash() {
    for crash in 0..6 {
        let table = Small::with_free_mib(200);
        let mut rows = BufferedRowTable::open(Arc::new(table.clone()), 0).unwrap();
        (0..2_000_u16).for_each(|key| rows.insert(RowRange::Entries, &key.to_be_bytes(), vec![1]));
        rows.commit(b"before");
        save(&mut rows).unwrap();
        // The newer layer removes a key that the older one sets, and the reverse.
        rows.insert(RowRange::Entries, &[0, 0], vec![2]);
        remove_entry(&mut rows, &[0, 1]);
        rows.seal(true);
        (0..2_000_u16).for_each(|key| remove_entry(&mut rows, &key.to_be_bytes()));
        rows.insert(RowRange::Entries, &[0, 1], vec![3]);
        rows.commit(b"after");
        *table.disk.lock() = Disk { free_mib: 4, batches: Vec::new(), failing_batch: Some(crash) };
        assert_eq!(save(&mut rows).is_ok(), crash == 5);

        table.table.cut_power(0);
        table.disk.lock().failing_batch = None;
        let rows = BufferedRowTable::open(Arc::new(table.clone()), 0).unwrap();
        assert!(table.disk.lock().batches.iter().all(|changes| *changes < 600));
        if crash == 0 {
            assert_eq!((rows.position(), entries(&rows, &[]).count()), (Some(&b"before"[..]), 2_000));
        } else {
            assert_eq!(rows.position(), Some(&b"after"[..]));
            assert_eq!(Vec::from_iter(entries(&rows, &[])), [(vec![0, 1], vec![3])]);
        }
        assert_eq!(table.view().scan(KeyRange { first: &[0xe0], end: &[0xff] }, 1).unwrap(), []);
    }
}

#[test]
fn a_journal_keeps_its_bytes() {
    let table = MemoryTable::new();
    let set = |key: &[u8], value: &[u8]| blockraft_table::Change::Set { key: key.to_vec(), value: value.to_vec() };
    let removal = [1, 2, 7, b'a'];
    let insertion = [0, 2, 7, b'b', 1, 9];
    let range = [2, 2, 7, b'c', 2, 7, b'd'];
    let header = [0, 1, 0, 8, 2, 0, 0, 0, 0, 1, 1, b'p'];
    let part = [&[4][..], &removal, &insertion, &range, &header].concat();
    let journal = [set(&[0], b"\xffjournal"), set(&[0xe0, 0, 0, 0, 0, 0, 0, 0, 1], &part)];
    let changes = journal.into_iter().chain([set(b"\x07a", &[]), set(b"\x07cc", &[])]).collect();
    table.write(WriteBatch { changes }).unwrap();
    let rows = BufferedRowTable::open(Arc::new(table), 0).unwrap();
    assert_eq!(rows.position(), Some(&b"p"[..]));
    assert_eq!(Vec::from_iter(entries(&rows, &[])), [(b"b".to_vec(), vec![9])]);
}

#[test]
fn removals_free_pages_within_the_file_of_a_table() {
    let directory = tempfile::tempdir().unwrap();
    let reusable_mib = |change: fn(&mut BufferedRowTable, u8)| {
        let table = Arc::new(RedbTable::open(directory.path().join("table")).unwrap());
        let mut rows = BufferedRowTable::open(Arc::<RedbTable>::clone(&table), 0).unwrap();
        (0..160).for_each(|key| change(&mut rows, key));
        save(&mut rows).unwrap();
        table.count_reusable_space();
        table.space().unwrap().reusable_bytes >> 20
    };
    assert_eq!(reusable_mib(|rows, key| rows.insert(RowRange::Entries, &[key], vec![key; 65_000])), 0);
    assert!((3..=5).contains(&reusable_mib(|rows, key| remove_entry(rows, &[key / 2]))));
}
