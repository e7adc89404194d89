//! Seeded batches, and helpers to apply and read them.

use std::io;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use blockraft_table::table::Pair;
use blockraft_table::{Change, KeyRange, Table, WriteBatch};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_128;

use crate::table::LsmTable;
use crate::tree::CompactionStatus;

pub(super) struct Random(SplitMix64);

impl Random {
    pub(super) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        (self.0.next_u64() % end as u64) as usize
    }

    /// Keys that are often equal or prefixes of each other. Some are empty, and some longer than a bound or a block.
    pub(super) fn key(&mut self) -> Vec<u8> {
        let mut key = Vec::new();
        for _ in 0..self.below(5) {
            let repeats = match self.below(200) {
                0 => 5000,
                1..20 => 63 + self.below(3),
                _ => 1,
            };
            key.append(&mut vec![[0, 1, 2, 100, 254, 255][self.below(6)]; repeats]);
        }
        key
    }

    pub(super) fn batch(&mut self) -> WriteBatch {
        WriteBatch { changes: (0..self.below(40)).map(|_| self.change()).collect() }
    }

    fn change(&mut self) -> Change {
        let key = self.key();
        match self.below(300) {
            0 => Change::RemoveRange { first: key, end: self.key() },
            1..4 => Change::RemoveRange { end: [key.clone(), self.key()].concat(), first: key },
            4..70 => Change::Remove { key },
            70..73 => Change::Set { key, value: vec![self.below(256) as u8; 12_000] },
            _ => Change::Set { key, value: vec![self.below(256) as u8; self.below(200)] },
        }
    }
}

/// A key of 16 bytes that looks random.
pub(super) fn hashed_key(number: u32) -> Vec<u8> {
    xxh3_128(&number.to_be_bytes()).to_be_bytes().to_vec()
}

pub(super) fn sets(numbers: Range<u32>, value_bytes: usize) -> WriteBatch {
    let set = |number| Change::Set { key: hashed_key(number), value: vec![number as u8; value_bytes] };
    WriteBatch { changes: numbers.map(set).collect() }
}

pub(super) fn removals(numbers: Range<u32>) -> WriteBatch {
    WriteBatch { changes: numbers.map(|number| Change::Remove { key: hashed_key(number) }).collect() }
}

/// Writes and flushes a batch, without waking the background thread.
pub(super) fn save(table: &LsmTable, batch: WriteBatch) {
    table.tree.write(batch).and_then(|()| table.tree.flush()).unwrap();
}

pub(super) fn finish_compactions(table: &LsmTable) {
    while table.tree.compact() == CompactionStatus::Due {}
}

pub(super) fn wait_until(condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < WATCHDOG);
        thread::yield_now();
    }
}

pub(super) fn content(table: &dyn Table) -> io::Result<Vec<Pair>> {
    table.view().scan(ALL, usize::MAX).map_err(|error| *error.source.downcast().unwrap())
}

pub(super) const ALL: KeyRange<'static> = KeyRange { first: &[], end: &[255; 30_000] };
const WATCHDOG: Duration = Duration::from_secs(120);
