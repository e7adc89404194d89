//! The block list on disk.

use core::sync::atomic::{AtomicUsize, Ordering};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_raft::{App, ErrorKind, SnapshotPurpose};
use blockraft_table::memory::FailingTableOperation;
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, MemoryTable, Table, View, WriteBatch};
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};

use crate::blocks::Blocks;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::state::bytes;
use crate::tests::store::{Cids, Store, WriteOutcome, cid, delete, put};
use crate::tracker::event::Event;
use crate::tracker::saving::backpressure;

fn on_disk(size: u64) -> Group {
    Group { tables: Some(BTreeMap::new()), ..Group::planned(size) }
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_table_is_never_ahead_of_the_store() {
    for outcome in [WriteOutcome::Lost, WriteOutcome::Torn] {
        let mut group = on_disk(1).started(0).await;
        for number in 0..40 {
            group.put(1, [number]).await;
        }
        group[1].append_entries([delete(0), delete(39)]).await.unwrap();
        group.cut_power(1, outcome).await;
        group.start(1).await;
        assert!((16..39).contains(&group[1].read_stale(Cids::count).await.unwrap()));
        group.until_missing(1, 0).await;
        group.store(1).assert_holds(1..39);
    }
}

#[test]
fn lists_and_snapshots_are_those_of_a_plain_set_whatever_the_layers() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut blocks = on_disk(1).app(1);
    let mut plain = BTreeSet::from_iter(0..2_500);
    let mut frozen = Vec::new();
    plain.iter().for_each(|number| assert!(blocks.apply(put(*number))));
    for round in 0..6 {
        let expected = with(plain.iter().copied()).0;
        assert!(blocks.list(None).eq(expected.list(None)) && blocks.count() == plain.len());
        let take = |blocks: &Cids| {
            if round == 2 { blocks.snapshot() } else { blocks.0.snapshot_for(SnapshotPurpose::CatchUp).unwrap() }
        };
        frozen.push((take(&blocks), bytes(take(&expected))));
        for step in 0..1_500 {
            let number = rng.random_range(0..3_000);
            let is_put = rng.random();
            let is_change = if is_put { plain.insert(number) } else { plain.remove(&number) };
            assert_eq!(blocks.apply(if is_put { put(number) } else { delete(number) }), is_change);
            let database = blocks.database().unwrap();
            match step {
                300 => database.sync().unwrap(),
                700 | 1_100 => drop(database.background_sync()),
                _ => {}
            }
        }
    }
    assert!(frozen.into_iter().all(|(snapshot, expected)| bytes(snapshot) == expected));
}

/// Counts the rows that are read and written.
#[derive(Clone, Debug, Default)]
pub(super) struct CountingTable(MemoryTable, Arc<AtomicUsize>);

impl CountingTable {
    /// The rows since the last call.
    pub(super) fn take_count(&self) -> usize {
        self.1.swap(0, Ordering::Relaxed)
    }
}

impl Table for CountingTable {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(self.clone())
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.1.fetch_add(batch.changes.len(), Ordering::Relaxed);
        self.0.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.0.flush()
    }
}

impl View for CountingTable {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.get(key)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.0.view().scan(range, limit).inspect(|pairs| _ = self.1.fetch_add(pairs.len(), Ordering::Relaxed))
    }
}

#[test]
fn a_start_a_put_and_a_sync_touch_the_same_rows_at_any_size() {
    let rows = |count: u32| {
        let store = Store::default();
        let table = CountingTable::default();
        let run = |numbers: core::ops::Range<u32>| {
            let mut blocks = Cids::on_disk(store.clone(), table.clone()).unwrap();
            numbers.for_each(|number| assert!(blocks.apply(put(number))));
            let database = blocks.database().unwrap();
            database.commit(b"position").and_then(|()| database.sync()).unwrap();
            assert_eq!(
                {
                    let rows = &blocks.0.owner.inspect().list.rows;
                    rows.recent_rows() + rows.sealed_buffers()
                },
                0
            );
            table.take_count()
        };
        run(0..count);
        run(count..count + 10)
    };
    assert_eq!([rows(20), rows(2_000)], [25; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_member_moves_its_list_to_disk_at_a_restart() {
    let mut group = Group::of(1, 50).await;
    group.compact().await;
    group.put(1, [50]).await;
    group.crash(1).await;
    group.tables = Some(BTreeMap::new());
    for _ in 0..2 {
        group.start(1).await;
        group.until_missing(1, 0).await;
        assert_eq!(group[1].read(Cids::count).await.unwrap(), 51);
        assert!(group.store(1).take_calls().gets <= 1, "only the replayed put is read");
        group.cut_power(1, WriteOutcome::Lost).await;
    }
    let without_table = Cids::durable(group.store(1));
    assert_eq!(group.start_app(1, without_table).await.unwrap_err().kind(), ErrorKind::DataLost);
}

#[tokio::test(start_paused = true)]
async fn a_table_of_another_member_or_kind_is_refused() {
    let mut group = on_disk(1).started(1).await;
    group.shut_down(1).await;
    let table = group.table(1).unwrap();
    assert_says(&Blocks::on_disk(Arc::new(MemoryStore::new()), table).unwrap_err(), "don't switch");
    group.storages.clear();
    let blocks = group.app(1);
    assert_says(
        &group.start_app(1, blocks).await.unwrap_err(),
        "the storage is empty, but the application's database isn't",
    );
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_failed_read_of_the_list_stops_the_member_instead_of_hiding_a_block() {
    let mut group = on_disk(1).started(1).await;
    group.compact().await;
    pass(100).await;
    group.table(1).unwrap().inject(FailingTableOperation::Read);
    assert_says(
        &soon(group[1].read(|blocks| blocks.has(&cid(0)))).await.unwrap_err(),
        "can't read or write the block list",
    );
    group.start(1).await;
    assert!(group[1].read(|blocks| blocks.has(&cid(0))).await.unwrap());
}

#[test]
fn commands_slow_down_but_continue_while_the_table_lags() {
    let table = CountingTable::default();
    let mut blocks = Cids::on_disk(Store::default(), table.clone()).unwrap();
    let replica = Arc::clone(&blocks.0);
    replica.owner.tell(Event::TaskStarted);
    let running_flush = replica.flushing.lock();
    for layer in 0..5 {
        let start = std::time::Instant::now();
        blocks.0.apply((100 * layer..100 * layer + 100).map(put)).unwrap();
        assert!(backpressure(layer as usize, 100) <= start.elapsed());
        drop(blocks.database().unwrap().background_sync());
    }
    assert!(
        backpressure(1, 100).is_zero() && (1..5).all(|layers| backpressure(layers, 1) < backpressure(layers + 1, 1))
    );
    drop(running_flush);
    replica.flush().unwrap();
    assert_eq!(Cids::on_disk(Store::default(), table).unwrap().list(None).count(), 500);
}
