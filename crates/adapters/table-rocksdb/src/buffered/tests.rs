//! A buffered table beside a plain one, and over a table that is slow or fails.

use core::mem::ManuallyDrop;
use core::panic::AssertUnwindSafe;
use core::sync::atomic::{AtomicUsize, Ordering};
use std::collections::VecDeque;
use std::panic::catch_unwind;
use std::thread::{self, ThreadId};

use blockraft_table::memory::FailingTableOperation;
use blockraft_table::suite::{self, Directory, PowerCutSupport};
use blockraft_table::table::Pair;
use blockraft_table::{Change, KeyRange, MemoryTable};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::{Arc, BufferedTable, BufferedValue, FlushError, Mutex, ReadError, Table, View, WriteBatch, WriteError};

struct TestDirectory(MemoryTable, usize);

impl Directory for TestDirectory {
    fn open(&self) -> Box<dyn Table> {
        Box::new(buffer(self.0.clone(), self.1))
    }

    fn cut_power(&self) -> PowerCutSupport {
        self.0.cut_power(self.0.unflushed() / 2);
        PowerCutSupport::Done
    }
}

/// A table that counts its scans, and whose writes wait for `gate`.
#[derive(Debug, Default)]
struct Watched {
    table: MemoryTable,
    gate: Mutex<()>,
    scans: AtomicUsize,
}

struct WatchedView<'a>(Box<dyn View + 'a>, &'a AtomicUsize);

impl Table for Watched {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(WatchedView(self.table.view(), &self.scans))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        drop(self.gate.lock());
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

impl View for WatchedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.0.get(key)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.scan(range, limit)
    }
}

fn buffer<T: Table>(table: T, bytes_max: usize) -> BufferedTable<T> {
    BufferedTable::over(table, write_copies, bytes_max)
}

fn write_copies<T: Table>(table: &T, changes: &[(&[u8], BufferedValue<'_>)]) -> Result<(), WriteError> {
    assert!(changes.is_sorted_by(|(left, _), (right, _)| left < right));
    let change = |(key, value): &(&[u8], BufferedValue<'_>)| match value {
        Some(value) => Change::Set { key: key.to_vec(), value: value.to_vec() },
        None => Change::Remove { key: key.to_vec() },
    };
    table.write(WriteBatch { changes: changes.iter().map(change).collect() })
}

fn key(number: u64) -> Vec<u8> {
    // Keys differ within their first 16 bytes and behind them.
    [(number / 8).to_be_bytes(), [0; 8], (number % 8).to_be_bytes()].concat()
}

fn set(number: u64, value: u8) -> WriteBatch {
    WriteBatch { changes: vec![Change::Set { key: key(number), value: vec![value] }] }
}

fn all(table: &dyn Table) -> Vec<Pair> {
    table.view().scan(ALL, usize::MAX).unwrap()
}

/// Sets the keys from `first` on until the buffer is full, and returns the next key.
fn fill<T: Table>(table: &BufferedTable<T>, first: u64) -> u64 {
    let mut next = first;
    while !table.is_full() {
        table.write(set(next, 1)).unwrap();
        next += 1;
    }
    next
}

#[test]
fn it_keeps_every_claim_of_the_trait() {
    for bytes_max in [0, 100, 1_000, usize::MAX] {
        suite::run(&|| Box::new(TestDirectory(MemoryTable::new(), bytes_max))).unwrap();
    }
}

#[test]
fn old_and_new_views_show_what_a_plain_table_shows() {
    for bytes_max in [200, 2_000, 20_000] {
        let buffered = buffer(MemoryTable::new(), bytes_max);
        let plain = MemoryTable::new();
        let mut rng = SplitMix64::seed_from_u64(bytes_max as u64);
        let mut below = |bound: u64| rng.next_u64() % bound;
        let mut views = VecDeque::new();
        for round in 0..3_000_u32 {
            let change = |_| match (key(below(KEYS)), below(1_000)) {
                (first, 0) => Change::RemoveRange { first, end: key(below(KEYS)) },
                (key, 1..500) => Change::Remove { key },
                (key, length) => Change::Set { key, value: round.to_be_bytes().repeat(length as usize % 3) },
            };
            let batch = WriteBatch { changes: (0..round % 5).map(change).collect() };
            buffered.write(batch.clone()).unwrap();
            plain.write(batch).unwrap();
            let keys: Vec<Vec<u8>> = (0..5).map(|_| key(below(KEYS))).collect();
            let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
            assert_eq!(buffered.get(keys[0]).unwrap(), plain.get(keys[0]).unwrap());
            views.push_front((buffered.view(), plain.view()));
            views.truncate(100);
            for (view, expected) in [&views[0], &views[below(views.len() as u64) as usize]] {
                assert_eq!(view.get(keys[0]).unwrap(), expected.get(keys[0]).unwrap());
                assert_eq!(view.get_many(&keys).unwrap(), expected.get_many(&keys).unwrap());
                let range = KeyRange { first: keys[1], end: keys[2] };
                let limit = below(12) as usize;
                assert_eq!(view.scan(range, limit).unwrap(), expected.scan(range, limit).unwrap());
            }
        }
    }
}

#[test]
fn small_batches_reach_the_table_as_one_batch_by_the_drop() {
    let table = MemoryTable::new();
    let buffered = buffer(table.clone(), 10_000);
    (0..100).for_each(|number| buffered.write(set(number, 1)).unwrap());
    assert_eq!(table.unflushed(), 0);
    drop(buffered);
    assert_eq!((table.unflushed(), all(&table).len()), (1, 100));
}

#[test]
fn writes_and_reads_go_on_while_the_table_is_slow_to_take_a_full_buffer() {
    let slow = Arc::new(Watched::default());
    let buffered = buffer(Arc::clone(&slow), 1_000);
    let closed = slow.gate.lock();
    let next = fill(&buffered, 0);
    buffered.write(set(0, 2)).unwrap();
    let count = fill(&buffered, next);
    assert!(next < count && all(&slow.table).is_empty());
    let expected: Vec<Pair> = (0..count).map(|number| (key(number), vec![1 + u8::from(number == 0)])).collect();
    assert_eq!(all(&buffered), expected);
    assert!(expected.iter().all(|(key, value)| buffered.get(key).unwrap().as_ref() == Some(value)));
    drop(closed);
    buffered.flush().unwrap();
    assert_eq!(all(&slow.table.copy()), expected);
}

#[test]
fn the_failure_of_a_buffer_is_reported_and_final() {
    let table = MemoryTable::new();
    let buffered = buffer(table.clone(), 1_000);
    table.inject(FailingTableOperation::Write);
    let next = fill(&buffered, 0);
    buffered.write(set(next, 1)).unwrap();
    assert!(buffered.flush().is_err());
    assert!(buffered.write(set(0, 2)).is_err() && buffered.flush().is_err());
    let expected: Vec<Pair> = (0..=next).map(|number| (key(number), vec![1])).collect();
    assert_eq!(all(&buffered), expected);
    drop(buffered);
    assert_eq!(all(&table), []);
}

#[test]
fn a_panic_of_the_table_is_final_too() {
    let buffered = BufferedTable::over(MemoryTable::new(), |_, _| panic!("the table is broken"), 1_000);
    buffered.write(set(0, 1)).unwrap();
    assert!(catch_unwind(AssertUnwindSafe(|| buffered.flush())).is_err());
    // Not dropped before the check: a second panic during a failed assertion would abort all tests.
    let buffered = ManuallyDrop::new(buffered);
    assert!(buffered.write(set(1, 1)).is_err());
    drop(ManuallyDrop::into_inner(buffered));
}

#[test]
fn a_panic_of_the_thread_is_reported() {
    let buffered = BufferedTable::over(MemoryTable::new(), |_, _| panic!("the table is broken"), 1_000);
    let next = fill(&buffered, 0);
    buffered.write(set(next, 1)).unwrap();
    assert!(buffered.flush().is_err() && buffered.write(set(0, 2)).is_err());
}

#[test]
fn one_thread_passes_all_full_buffers_on_and_ends_with_the_table() {
    static WRITERS: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());
    let table = Arc::new(MemoryTable::new());
    let write = |table: &Arc<MemoryTable>, changes: &[(&[u8], BufferedValue<'_>)]| {
        WRITERS.lock().push(thread::current().id());
        write_copies(table, changes)
    };
    let buffered = BufferedTable::over(Arc::clone(&table), write, 1_000);
    (0..200).for_each(|number| buffered.write(set(number, 1)).unwrap());
    drop(buffered);
    assert_eq!(Arc::strong_count(&table), 1);
    let mut writers = WRITERS.lock();
    assert_eq!(writers.pop(), Some(thread::current().id()));
    assert!(writers.len() > 3 && writers.iter().all(|writer| *writer == writers[0]), "{writers:?}");
}

#[test]
fn a_scan_gets_past_many_removed_keys_with_few_scans_of_the_table() {
    let watched = Arc::new(Watched::default());
    let changes = (0..=1_000).map(|number| Change::Set { key: key(number), value: vec![1] }).collect();
    watched.write(WriteBatch { changes }).unwrap();
    let buffered = buffer(Arc::clone(&watched), 1 << 20);
    let changes = (0..1_000).map(|number| Change::Remove { key: key(number) }).collect();
    buffered.write(WriteBatch { changes }).unwrap();
    assert_eq!(buffered.view().scan(ALL, 1).unwrap(), [(key(1_000), vec![1])]);
    assert!(watched.scans.load(Ordering::Relaxed) <= 10);
}

#[test]
fn every_scan_of_a_large_buffer_finds_all_keys() {
    let buffered = buffer(MemoryTable::new(), 1 << 20);
    (0..2_000).rev().for_each(|number| buffered.write(set(number, 1)).unwrap());
    let expected: Vec<Pair> = (0..2_000).map(|number| (key(number), vec![1])).collect();
    (0..crate::buffer::UNORDERED_SCANS_MAX + 12).for_each(|_| assert!(all(&buffered) == expected));
}

#[test]
fn a_buffer_has_no_capacity_while_it_is_read_or_full() {
    let buffered = buffer(MemoryTable::new(), 1_000);
    assert!(buffered.has_memory_capacity());
    let filling = Arc::clone(&buffered.shared.buffers.read().filling);
    let scan = filling.read();
    assert!(!buffered.has_memory_capacity());
    drop(scan);
    fill(&buffered, 0);
    assert!(!buffered.has_memory_capacity());
}

const KEYS: u64 = 60;
const ALL: KeyRange<'static> = KeyRange { first: &[], end: &[u8::MAX] };
