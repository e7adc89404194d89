//! A filtered table beside a plain one, and the look-ups that reach RocksDB.

use core::ops::Range;
use core::sync::atomic::{AtomicU64, Ordering};
use std::collections::VecDeque;
use std::{fs, thread};

use blockraft_table::{Change, Table, WriteBatch};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use tempfile::TempDir;

use super::{KeyFilter, RETRY_KEYS_PER_BYTE, SCANNED_PER_KEY, ScanOutcome};
use crate::table::SKIPPED_KEYS_MAX;
use crate::{BufferedTable, MissingDatabasePolicy, Options, RocksTable};

fn table_of(numbers: Range<u64>) -> (TempDir, RocksTable) {
    let dir = tempfile::tempdir().unwrap();
    let table = RocksTable::open(dir.path(), &Options::default(), MissingDatabasePolicy::Made).unwrap().behind(1);
    set(&table, numbers);
    (dir, table)
}

/// Neighbouring numbers have distant keys.
fn key(number: u64) -> Vec<u8> {
    number.reverse_bits().to_be_bytes().to_vec()
}

fn set(table: &dyn Table, numbers: Range<u64>) {
    let changes = numbers.map(|number| Change::Set { key: key(number), value: vec![7] }).collect();
    table.write(WriteBatch { changes }).unwrap();
}

fn remove(table: &dyn Table, numbers: Range<u64>) {
    table.write(WriteBatch { changes: numbers.map(|number| Change::Remove { key: key(number) }).collect() }).unwrap();
}

/// Of 100 look-ups of absent keys, how many reach RocksDB. All three ways to read must agree.
fn percent_asked(table: &dyn Table) -> u64 {
    let keys: Vec<Vec<u8>> = (u64::MAX - 10_000..u64::MAX).map(key).collect();
    let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
    let count = |are_absent: &dyn Fn() -> bool| {
        set_perf_stats(PerfStatsLevel::EnableCount);
        let mut context = PerfContext::default();
        context.reset();
        assert!(are_absent());
        context.metric(PerfMetric::BloomMemtableHitCount) + context.metric(PerfMetric::BloomMemtableMissCount)
    };
    let view = table.view();
    let asked = count(&|| keys.iter().all(|key| table.get(key).unwrap().is_none()));
    assert_eq!(asked, count(&|| keys.iter().all(|key| view.get(key).unwrap().is_none())));
    assert_eq!(asked, count(&|| view.get_many(&keys).unwrap().iter().all(Option::is_none)));
    asked / 100
}

#[test]
fn a_buffered_table_rules_out_absent_keys_once_its_writes_have_scanned_the_earlier_keys() {
    let (_dir, table) = table_of(0..4_000);
    let table = BufferedTable::new(table, 2_048);
    assert_eq!(percent_asked(&table), 100);
    set(&table, 4_000..4_500);
    assert_eq!(percent_asked(&table), 100);
    set(&table, 4_500..6_000);
    set(&table, 6_000..8_100);
    assert!(percent_asked(&table) < 5);
    assert!((0..8_100).all(|number| table.get(&key(number)).unwrap().is_some()));
}

#[test]
fn a_filter_grows_with_its_table_and_serves_meanwhile() {
    let (_dir, table) = table_of(0..0);
    let table = BufferedTable::new(table, 512);
    for first in (0..16_000).step_by(100) {
        set(&table, first..first + 100);
        assert!(first % 1_000 != 900 || percent_asked(&table) < 15, "at {first} keys");
    }
    assert!((0..16_000).all(|number| table.get(&key(number)).unwrap().is_some()));
}

#[test]
fn a_filter_that_is_full_of_removed_keys_is_built_again() {
    let (_dir, table) = table_of(0..0);
    let table = table.filtered(1_024..=1_024);
    for first in (0..5_000).step_by(100) {
        set(&table, first..first + 100);
        remove(&table, first..first + 100);
    }
    // The last write may have filled the filter.
    (0..10).for_each(|_| set(&table, 0..1));
    assert!(percent_asked(&table) < 10);
}

#[test]
fn a_nearly_full_filter_and_a_long_run_of_removed_keys_end_the_scan() {
    for (kept, removed, is_filtered) in [(700, 1_000, true), (900, 0, false), (1, 2 * SKIPPED_KEYS_MAX, false)] {
        let (_dir, table) = table_of(0..kept);
        remove(&table, kept..kept + removed);
        let table = table.filtered(1_024..=1_024);
        (0..10).for_each(|_| set(&table, 0..kept));
        assert_eq!(percent_asked(&table) < 10, is_filtered, "{kept} keys, {removed} removed");
    }
}

#[test]
fn one_write_scans_its_share_of_the_keys_unless_it_skips_too_many_removed_ones() {
    let kept = SKIPPED_KEYS_MAX / 2;
    for (removed, writes) in [(0, 1), (3 * kept, 2)] {
        let (_dir, table) = table_of(0..kept);
        remove(&table, kept..kept + removed);
        let table = table.filtered(1 << 17..=1 << 17);
        for _ in 0..writes {
            assert_eq!(percent_asked(&table), 100, "{removed} removed");
            set(&table, 0..kept / SCANNED_PER_KEY as u64);
        }
        assert!(percent_asked(&table) < 5, "{removed} removed");
    }
}

#[test]
fn a_table_with_too_many_keys_is_seldom_scanned() {
    let filter = KeyFilter::new(1_024..=1_024);
    let mut scanned = 0;
    let written = 10 * 1_024 * RETRY_KEYS_PER_BYTE as u64;
    for number in 0..written {
        let endless = |_: &[u8], count, bloom: &super::BloomFilter| {
            assert_eq!(count, SCANNED_PER_KEY);
            (scanned..).take(count).for_each(|number| bloom.insert(&key(written + number)));
            scanned += count as u64;
            ScanOutcome::Until(Vec::new())
        };
        filter.write([key(number).as_slice()].into_iter(), || (), endless, || 0);
        assert!(!filter.excludes(b"not scanned yet"));
    }
    assert!((written / 20..written / 5).contains(&scanned), "{scanned}");
}

#[test]
fn a_key_in_a_damaged_file_is_never_reported_as_absent() {
    let (dir, table) = table_of(0..5_000);
    table.flush().unwrap();
    let path = dir.path().join(table.database().live_files().unwrap()[0].name.trim_start_matches('/'));
    let mut bytes = fs::read(&path).unwrap();
    bytes[10_000] ^= 1;
    fs::write(&path, bytes).unwrap();
    let table = table.filtered(1 << 16..=1 << 16);
    set(&table, 5_000..10_000);
    let found: Vec<_> = (0..10_000).map(|number| table.get(&key(number))).collect();
    assert!(found.iter().any(Result::is_err));
    assert!(found.iter().flatten().all(Option::is_some));
}

#[test]
fn old_and_new_views_show_what_the_unfiltered_table_shows() {
    let keys: Vec<Vec<u8>> = (0..400).map(key).collect();
    let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
    // The filters are too small, often full, and large enough.
    for bytes in [0, 64, 160, 1_024] {
        let (_dir, plain) = table_of(0..100);
        let table = plain.clone().filtered(bytes..=2 * bytes);
        let mut views = VecDeque::new();
        let mut rng = SplitMix64::seed_from_u64(bytes as u64);
        for _ in 0..600 {
            let first = rng.next_u64() % 380;
            match rng.next_u64() % 3 {
                0 => set(&table, first..first + 5),
                1 => table.write_borrowed(&[(&key(first), Some(&[])), (&key(first + 1), None)]).unwrap(),
                _ => remove(&table, first..first + 20),
            }
            let expected = plain.view().get_many(&keys).unwrap();
            assert!(keys.iter().map(|key| table.get(key).unwrap()).eq(expected.iter().cloned()));
            views.push_back((table.view(), expected));
            if views.len() > 100 {
                let (view, expected) = views.pop_front().unwrap();
                assert_eq!(view.get_many(&keys).unwrap(), expected);
            }
        }
    }
}

#[test]
fn a_reader_finds_all_keys_while_a_writer_replaces_one() {
    // Key 0 stays.
    let (_dir, table) = table_of(0..2);
    let table = table.filtered(8..=8);
    let written = AtomicU64::new(1);
    thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let begun_at = written.load(Ordering::Acquire);
            while written.load(Ordering::Acquire) < begun_at + 3_000 {
                let first = written.load(Ordering::Acquire);
                let view = table.view();
                let candidates = first..=written.load(Ordering::Acquire) + 1;
                assert_eq!(candidates.filter(|number| view.get(&key(*number)).unwrap().is_some()).count(), 1);
                assert!(table.get(&key(0)).unwrap().is_some());
            }
        });
        for number in (2..).take_while(|_| !reader.is_finished()) {
            table.write_borrowed(&[(&key(number - 1), None), (&key(number), Some(&[]))]).unwrap();
            written.store(number, Ordering::Release);
        }
    });
}
