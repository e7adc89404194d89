//! What scans of the rows return, and what they cost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_raft::App;
use blockraft_table::MemoryTable;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};

use crate::key::Key;
use crate::replica::paged;
use crate::rows::map::RowRange;
use crate::rows::records::{KeyValue, scan};
use crate::rows::{BufferedRowTable, KeySet};
use crate::tests::lists::CountingTable;
use crate::tests::store::{Cids, Store};

pub(super) fn save(rows: &mut BufferedRowTable) -> std::io::Result<()> {
    rows.seal(true);
    let sealed = rows.sealed_rows().unwrap();
    rows.handle().write(&sealed).map(|()| rows.forget(&sealed))
}

pub(super) fn entries(rows: &BufferedRowTable, first: &[u8]) -> impl Iterator<Item = KeyValue> {
    scan(first.to_vec(), |first, limit| rows.pairs(RowRange::Entries, first, limit)).map(Result::unwrap)
}

pub(super) fn remove_entry(rows: &mut BufferedRowTable, key: &[u8]) {
    let removal = rows.plan_record(RowRange::Entries, key, None).unwrap();
    rows.change_record(RowRange::Entries, key, removal);
}

fn keys(rows: &BufferedRowTable, after: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    paged(Some(Key::new(after)), |after| rows.page(KeySet::Listed, after, 4))
        .map(|key| key.unwrap().as_bytes().to_vec())
}

/// Changes an entry and a block of the same name.
fn change(rows: &mut BufferedRowTable, key: &[u8], is_present: bool) {
    if rows.contains(KeySet::Listed, &Key::new(key)).unwrap() != is_present {
        rows.change(KeySet::Listed, Key::new(key), is_present);
    }
    if is_present {
        rows.insert(RowRange::Entries, key, key.to_vec());
    } else {
        remove_entry(rows, key);
    }
}

#[test]
pub(super) fn every_reader_of_a_closed_list_fails() {
    let mut rows = BufferedRowTable::open(Arc::new(MemoryTable::new()), 0).unwrap();
    change(&mut rows, b"saved", true);
    save(&mut rows).unwrap();
    change(&mut rows, b"recent", true);
    rows.close();
    for set in [KeySet::Listed, KeySet::Missing] {
        assert!(rows.page(set, None, 10).is_err() && rows.contains(set, &Key::new(b"saved")).is_err());
    }
    assert!(rows.get(RowRange::Entries, b"saved").is_err() && rows.get(RowRange::Entries, b"recent").is_err());
    assert!(rows.pairs(RowRange::Entries, &[], 10).is_err() && rows.all_pairs(RowRange::Requests).is_err());
}

#[test]
fn a_closed_list_is_still_a_database_whose_sync_fails() {
    let mut blocks = Cids::on_disk(Store::default(), MemoryTable::new()).unwrap();
    blocks.0.owner.inspect().list.rows.close();
    assert!(blocks.database().unwrap().sync().is_err());
}

#[test]
pub(super) fn draining_queues_reads_a_few_rows_for_each_key() {
    const JOBS: u16 = 400;
    let job = |queue: u8, number: u16| [&[queue][..], &number.to_be_bytes()].concat();
    let table = CountingTable::default();
    let mut rows = BufferedRowTable::open(Arc::new(table.clone()), 0).unwrap();
    for (queue, number) in (0..2).flat_map(|queue| (1..=JOBS).map(move |number| (queue, number))) {
        change(&mut rows, &job(queue, number), true);
    }
    save(&mut rows).unwrap();
    table.take_count();
    for number in 1..=JOBS {
        for queue in 0..2 {
            change(&mut rows, &job(queue, JOBS + number), true);
            // An urgent job enters among the removed ones.
            change(&mut rows, &job(queue, number / 2), true);
            for expected in [job(queue, number / 2), job(queue, number)] {
                assert_eq!(entries(&rows, &[queue]).next().unwrap().0, expected);
                assert_eq!(keys(&rows, &[queue]).next().unwrap(), expected);
                change(&mut rows, &expected, false);
            }
        }
        if number % 150 == 0 {
            rows.seal(true);
        }
    }
    let read = table.take_count();
    assert!(read < 2 * 50 * usize::from(JOBS), "{read} rows");
}

#[test]
pub(super) fn scans_are_those_of_a_plain_map_whatever_was_removed() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut rows = BufferedRowTable::open(Arc::new(MemoryTable::new()), 0).unwrap();
    let mut plain = BTreeSet::new();
    for step in 0..4_000 {
        // Such keys are often direct neighbours.
        let key = Vec::from_iter((0..rng.random_range(1..5)).map(|_| rng.random_range(0..3_u8)));
        let is_present = rng.random_bool(if step % 400 < 100 { 0.9 } else { 0.2 });
        change(&mut rows, &key, is_present);
        assert!(if is_present { plain.replace(key.clone()) } else { plain.take(&key) }.is_none_or(|old| old == key));
        let first = &key[..rng.random_range(0..=key.len())];
        let expected = || plain.range(first.to_vec()..).cloned();
        assert!(entries(&rows, first).map(|(key, _)| key).eq(expected()));
        assert!(keys(&rows, first).eq(expected().filter(|key| key != first)));
        match step % 400 {
            100 => save(&mut rows).unwrap(),
            200 | 300 => rows.seal(true),
            _ => {}
        }
    }
}

#[test]
pub(super) fn a_page_of_large_values_is_short() {
    // This table has only the default `scan_page`.
    let mut rows = BufferedRowTable::open(Arc::new(CountingTable::default()), 0).unwrap();
    let expected = BTreeMap::from_iter((0..12).map(|key| (vec![key], vec![key; 600 << 10])));
    for (key, value) in &expected {
        rows.insert(RowRange::Entries, key, value.clone());
    }
    for _in_a_layer_and_in_the_table in 0..2 {
        assert_eq!(rows.pairs(RowRange::Entries, &[], 256).unwrap().pairs.len(), 2);
        assert!(entries(&rows, &[]).eq(expected.clone()));
        save(&mut rows).unwrap();
    }
}
