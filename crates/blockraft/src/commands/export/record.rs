//! The names of exported blocks: the first ones in memory, and the others in temporary files.

use std::collections::BTreeSet;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::unix::fs::FileExt;

use blockraft_blocks::{Block, Cid, HashCode};
use blockraft_files::BlockRecord;

/// A set of CIDs with bounded memory.
#[derive(Debug)]
pub(crate) struct Record {
    first: BTreeSet<Key>,
    first_max: usize,
    /// Only the last table takes keys. A full table stays as it is, and gets a larger successor.
    tables: Vec<Table>,
}

/// The SHA-256 multihash of a CID: one length for all CIDs, and never [`FREE`].
type Key = [u8; KEY_BYTES];

/// A hash table with linear probing, at most half full.
#[derive(Debug)]
struct Table {
    file: File,
    slots: u64,
    keys: u64,
    /// Random, so that the author of a graph can't choose the slots.
    places: RandomState,
}

impl Record {
    /// An empty record with at most `first_max` names in memory.
    pub(crate) fn new(first_max: usize) -> Self {
        Self { first: BTreeSet::new(), first_max: first_max.max(1), tables: Vec::new() }
    }
}

impl BlockRecord for Record {
    fn insert(&mut self, cid: &Cid) -> io::Result<bool> {
        let mut key = FREE;
        key.copy_from_slice(Block::hash(HashCode::Sha2_256, cid.to_bytes()).multihash().as_bytes());
        if self.first.len() < self.first_max {
            return Ok(self.first.insert(key));
        }
        if self.first.contains(&key) {
            return Ok(false);
        }
        if self.tables.iter().all(Table::is_full) {
            let slots = self.tables.last().map_or(self.first_max as u64, |table| table.slots);
            self.tables.push(Table::new(GROWTH * slots)?);
        }
        for table in &mut self.tables {
            let Some(offset) = table.free_offset(&key)? else { return Ok(false) };
            if !table.is_full() {
                table.file.write_all_at(&key, offset)?;
                table.keys += 1;
            }
        }
        Ok(true)
    }
}

impl Table {
    fn new(slots: u64) -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        file.set_len(slots * KEY_BYTES as u64)?;
        Ok(Self { file, slots, keys: 0, places: RandomState::new() })
    }

    const fn is_full(&self) -> bool {
        self.slots <= 2 * self.keys
    }

    /// The place for `key` in the file; `None` if the table has the key.
    fn free_offset(&self, key: &Key) -> io::Result<Option<u64>> {
        let mut slot = self.places.hash_one(key) % self.slots;
        loop {
            let (mut found, offset) = (FREE, slot * KEY_BYTES as u64);
            self.file.read_exact_at(&mut found, offset)?;
            if found == *key {
                return Ok(None);
            }
            if found == FREE {
                return Ok(Some(offset));
            }
            slot = (slot + 1) % self.slots;
        }
    }
}

const KEY_BYTES: usize = 34;

/// A slot that was never written.
const FREE: Key = [0; KEY_BYTES];

/// A table has so many times the slots of the table before.
const GROWTH: u64 = 4;

#[cfg(test)]
mod tests;
