//! A map from CIDs to numbers for walks of any size. The first entries stay in memory, and the rest spill to temporary
//! files.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;

use blockraft_blocks::{Block, Cid, HashCode};

use crate::memory_budget::{MemoryBudget, MemoryReservation};
use crate::spill_file::SpillFile;

/// A map from CIDs to numbers. It never waits for memory: entries for which the memory budget has no spare capacity are
/// stored on disk.
#[derive(Debug)]
pub struct CidMap {
    first: BTreeMap<CidKey, u64>,
    budget: MemoryBudget,
    memory: MemoryReservation,
    /// The on-disk tables for entries that don't fit in memory. Only the last accepts new keys; when it is full, a
    /// larger one is appended.
    tables: Vec<SpilledHashTable>,
}

/// The last bytes of the SHA-256 hash of a CID. Zeros mark a free slot.
type CidKey = [u8; KEY_BYTES];

/// An on-disk hash table with linear probing over buckets, at most half full. Each slot stores a key and its value.
#[derive(Debug)]
struct SpilledHashTable {
    file: SpillFile,
    buckets: u64,
    keys: u64,
    /// Randomly seeded, so that the author of a DAG can't force its CIDs into the same bucket.
    hasher: RandomState,
}

impl CidMap {
    /// An empty map.
    #[must_use]
    pub fn new(budget: &MemoryBudget) -> Self {
        Self { first: BTreeMap::new(), budget: budget.clone(), memory: budget.charge(0), tables: Vec::new() }
    }

    /// Returns the number stored for `cid`, if any.
    ///
    /// # Errors
    ///
    /// Reading a temporary file failed.
    pub fn get(&mut self, cid: &Cid) -> io::Result<Option<u64>> {
        let key = key_of(cid);
        let mut found = self.first.get(&key).copied();
        for table in &mut self.tables {
            if found.is_none() {
                found = table.find(&key)?.1;
            }
        }
        Ok(found)
    }

    /// Stores `number` for `cid` unless a smaller number is already stored, and returns the previous number.
    ///
    /// # Errors
    ///
    /// Creating, reading or writing a temporary file failed.
    pub fn set_min(&mut self, cid: &Cid, number: u64) -> io::Result<Option<u64>> {
        let key = key_of(cid);
        if let Some(before) = self.first.get_mut(&key) {
            let smaller = number.min(*before);
            return Ok(Some(std::mem::replace(before, smaller)));
        }
        if self.tables.is_empty() && self.grow() {
            return Ok(self.first.insert(key, number));
        }
        if self.tables.iter().all(SpilledHashTable::is_full) {
            let first = (self.first.len() as u64).div_ceil(BUCKET_SLOTS);
            self.tables.push(SpilledHashTable::new(GROWTH * self.tables.last().map_or(first, |table| table.buckets))?);
        }
        for table in &mut self.tables {
            let (offset, before) = table.find(&key)?;
            if before.map_or(!table.is_full(), |before| number < before) {
                table.file.write_at(offset, &[&key[..], &number.to_le_bytes()[..]].concat())?;
                table.keys += u64::from(before.is_none());
            }
            if before.is_some() {
                return Ok(before);
            }
        }
        Ok(None)
    }

    /// Adds `cid`, and returns whether it is new.
    ///
    /// # Errors
    ///
    /// Creating, reading or writing a temporary file failed.
    pub fn add(&mut self, cid: &Cid) -> io::Result<bool> {
        Ok(self.set_min(cid, 0)?.is_none())
    }

    /// Reserves memory for one more in-memory entry if the budget can spare it, and returns whether it did.
    fn grow(&mut self) -> bool {
        let entries = self.first.len();
        let bytes = (self.first.len() + 1) * ENTRY_BYTES;
        let is_spare = bytes <= self.budget.total() / BUDGET_SHARE && self.budget.spare() >= ENTRY_BYTES;
        let fits = entries < ENTRIES_MIN || (entries < ENTRIES_MAX && is_spare);
        if fits {
            self.memory.resize(bytes);
        }
        fits
    }
}

fn key_of(cid: &Cid) -> CidKey {
    let hashed = Block::hash(HashCode::Sha2_256, cid.to_bytes());
    *hashed.multihash().as_bytes().last_chunk().expect("a SHA-256 hash is longer than a key")
}

impl SpilledHashTable {
    fn new(buckets: u64) -> io::Result<Self> {
        Ok(Self { file: SpillFile::new(buckets * BUCKET_BYTES as u64)?, buckets, keys: 0, hasher: RandomState::new() })
    }

    const fn is_full(&self) -> bool {
        self.buckets * BUCKET_SLOTS <= 2 * self.keys
    }

    /// Returns the file offset of the slot for `key`, and the value stored there; `None` if the slot is free.
    fn find(&mut self, key: &CidKey) -> io::Result<(u64, Option<u64>)> {
        let mut bucket = self.hasher.hash_one(key) % self.buckets;
        let mut slots = [0; BUCKET_BYTES];
        loop {
            let start = bucket * BUCKET_BYTES as u64;
            self.file.read_at(start, &mut slots)?;
            for (offset, slot) in (start..).step_by(SLOT_BYTES).zip(slots.as_chunks::<SLOT_BYTES>().0) {
                if slot.starts_with(key) {
                    return Ok((offset, slot.last_chunk().copied().map(u64::from_le_bytes)));
                }
                if slot.starts_with(&[0; KEY_BYTES]) {
                    return Ok((offset, None));
                }
            }
            bucket = (bucket + 1) % self.buckets;
        }
    }
}

const KEY_BYTES: usize = 24;
const SLOT_BYTES: usize = KEY_BYTES + size_of::<u64>();
const BUCKET_SLOTS: u64 = 8;
const BUCKET_BYTES: usize = BUCKET_SLOTS as usize * SLOT_BYTES;

/// Each new on-disk table has this many times as many slots as the previous one.
const GROWTH: u64 = 4;

/// The approximate memory of one in-memory entry in bytes, including `BTreeMap` overhead.
const ENTRY_BYTES: usize = 64;

/// The number of map entries that stay in memory even if the memory budget is used up. With spare memory, up to
/// `ENTRIES_MAX` do.
const ENTRIES_MIN: usize = 1 << 10;
const ENTRIES_MAX: usize = 1 << 18;

/// One map uses at most 1/`BUDGET_SHARE` of the memory budget.
const BUDGET_SHARE: usize = 32;
