mod compaction;
mod damage;
mod engines;
mod files;
mod footers;
mod format;
mod mutated;
mod padding;
mod poison;
mod power;
mod quota;
mod read_threads;
mod rebuild;
mod size_limit;
mod stale;
mod store;
mod suite;
mod tombstones;
mod truncation;
mod unread;
mod upgrade;

use std::sync::Arc;

use blockraft_blocks::{Block, HashCode};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::{MemoryDisk, MemoryTable, OpenError, Options, Segments};

/// Segments so small that a few dozen blocks fill several.
fn small() -> Options {
    Options { segment_records_max: 16, extent_bytes: 4 << 10, reserve_bytes: 0, ..Options::default() }
}

fn open(disk: &MemoryDisk, table: &MemoryTable) -> Result<Segments, OpenError> {
    Segments::open(Arc::new(disk.clone()), Arc::new(table.clone()), small())
}

/// Block `n`, with 8 to 3,040 bytes of its own.
fn block(n: u64) -> Block {
    Block::hash(HashCode::Blake3, n.to_le_bytes().repeat(1 + (n as usize * 47) % 380))
}

/// A seeded sequence of numbers.
#[derive(Clone, Debug)]
struct TestRng(SplitMix64);

impl TestRng {
    fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.0.next_u64() % bound
    }
}
