//! Recent changes of a table in memory, with the earlier versions that views need.

use core::hash::BuildHasher;
use core::ops::{Bound, Range};
use std::collections::BTreeSet;

use blockraft_table::{Change, KeyRange};
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use parking_lot::Mutex;

/// Buffered changes to a table, in arrival order. *Version* n of the buffer consists of its first n changes.
#[derive(Default)]
pub(crate) struct WriteBuffer {
    /// The keys and values of all records, concatenated; each key is followed by its value.
    bytes: Vec<u8>,
    records: Vec<BufferRecord>,
    /// For each key, the index in `records` of its newest record.
    newest: HashTable<u32>,
    hasher: RandomState,
    /// A sorted index of the keys, built only if the buffer is scanned often.
    ordered: Mutex<SortedKeys>,
}

/// The value of a changed key; `None` if the key is removed.
pub(crate) type BufferedValue<'a> = Option<&'a [u8]>;

/// A key and its [`BufferedValue`], copied.
type BufferedChange = (Vec<u8>, Option<Vec<u8>>);

#[derive(Clone, Copy)]
struct BufferRecord {
    key_from: u32,
    value_from: u32,
    value_end: u32,
    is_removal: bool,
    /// Whether a later record in this buffer has the same key, and so supersedes this one.
    is_replaced: bool,
    /// The index of the previous record with the same key in this buffer, if any.
    earlier: Option<u32>,
}

/// A sorted index of a buffer's keys, built incrementally. It covers the first `records` records.
#[derive(Default)]
struct SortedKeys {
    keys: BTreeSet<Box<[u8]>>,
    records: usize,
    /// The number of range scans so far that searched all records instead of using the sorted set `keys`.
    unordered_scans: usize,
}

impl WriteBuffer {
    /// Returns an empty buffer to replace this one, preallocated for a quarter more data than this one contains.
    pub(crate) fn successor(&self) -> Self {
        Self {
            bytes: Vec::with_capacity(self.bytes.len() / 4 * 5),
            records: Vec::with_capacity(self.records.len() / 4 * 5),
            newest: HashTable::with_capacity(self.newest.len()),
            ..Self::default()
        }
    }

    /// The buffer's current version, which is the number of changes in it.
    pub(crate) const fn version(&self) -> usize {
        self.records.len()
    }

    /// The total size of all records in bytes, including their keys and values.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes.len() + self.records.len() * size_of::<BufferRecord>()
    }

    /// How much `change` would add to [`bytes`](Self::bytes). `None` for a range removal, which can't be buffered.
    pub(crate) fn bytes_of(change: &Change) -> Option<usize> {
        key_and_value(change).map(|(key, value)| key.len() + value.map_or(0, <[u8]>::len) + size_of::<BufferRecord>())
    }

    /// Appends `changes`, all of which must be [bufferable](Self::bytes_of). The caller must keep the buffer below 4
    /// GiB.
    pub(crate) fn add(&mut self, changes: &[Change]) {
        let Self { bytes, records, newest, hasher, .. } = self;
        for (key, value) in changes.iter().filter_map(key_and_value) {
            let number = records.len() as u32;
            let key_of = |number: &u32| records[*number as usize].key(bytes);
            let entry = newest.entry(
                hasher.hash_one(key),
                |known| key_of(known) == key,
                |known| hasher.hash_one(key_of(known)),
            );
            let earlier = match entry {
                Entry::Occupied(mut known) => Some(core::mem::replace(known.get_mut(), number)),
                Entry::Vacant(vacant) => {
                    vacant.insert(number);
                    None
                }
            };
            if let Some(earlier) = earlier {
                records[earlier as usize].is_replaced = true;
            }
            let key_from = bytes.len() as u32;
            bytes.extend_from_slice(key);
            let value_from = bytes.len() as u32;
            bytes.extend_from_slice(value.unwrap_or_default());
            let value_end = bytes.len() as u32;
            let is_removal = value.is_none();
            records.push(BufferRecord { key_from, value_from, value_end, is_removal, is_replaced: false, earlier });
        }
    }

    /// Returns a copy of the key's [`BufferedValue`] as of `version`, or `None` if that version has no change for the
    /// key.
    #[expect(clippy::option_option, reason = "a key is unchanged, removed or set")]
    pub(crate) fn copy(&self, version: usize, key: &[u8]) -> Option<Option<Vec<u8>>> {
        let record = |number: u32| self.records[number as usize];
        let mut number =
            *self.newest.find(self.hasher.hash_one(key), |known| record(*known).key(&self.bytes) == key)?;
        while version <= number as usize {
            number = record(number).earlier?;
        }
        Some(record(number).value(&self.bytes).map(<[u8]>::to_vec))
    }

    /// Returns the changes in `range` as of `version`, sorted by key, and stops after `sets_max` changes that set a
    /// value. The range's end must not be before its first key.
    ///
    /// Returns `None` if the sorted index doesn't cover `version` yet and the call only extended it. The caller then
    /// releases its lock and calls again.
    pub(crate) fn scan(&self, version: usize, range: KeyRange<'_>, sets_max: usize) -> Option<Vec<BufferedChange>> {
        let mut ordered = self.ordered.lock();
        if ordered.unordered_scans < UNORDERED_SCANS_MAX {
            ordered.unordered_scans += 1;
            let keys = self.new_keys(0..version).filter(|key| (range.first..range.end).contains(key));
            let mut keys: Vec<&[u8]> = keys.collect();
            keys.sort_unstable();
            return Some(self.changes(version, keys, sets_max));
        }
        let records = ordered.records..version.clamp(ordered.records, ordered.records + ORDERED_AT_ONCE);
        ordered.records = records.end;
        ordered.keys.extend(self.new_keys(records).map(Box::from));
        let keys = ordered.keys.range::<[u8], _>((Bound::Included(range.first), Bound::Excluded(range.end)));
        (version <= ordered.records).then(|| self.changes(version, keys.map(AsRef::as_ref), sets_max))
    }

    /// The keys that first appear in the given range of records.
    fn new_keys(&self, records: Range<usize>) -> impl Iterator<Item = &[u8]> {
        let firsts = self.records[records].iter().filter(|record| record.earlier.is_none());
        firsts.map(|record| record.key(&self.bytes))
    }

    fn changes<'a>(
        &self,
        version: usize,
        keys: impl IntoIterator<Item = &'a [u8]>,
        sets_max: usize,
    ) -> Vec<BufferedChange> {
        let mut found = Vec::new();
        let mut sets = 0;
        for key in keys {
            if sets == sets_max {
                break;
            }
            if let Some(value) = self.copy(version, key) {
                sets += usize::from(value.is_some());
                found.push((key.to_vec(), value));
            }
        }
        found
    }

    /// Returns the newest change of each key, sorted by key.
    pub(crate) fn sorted(&self) -> Vec<(&[u8], BufferedValue<'_>)> {
        let newest = self.records.iter().filter(|record| !record.is_replaced);
        let mut newest: Vec<_> = newest.map(|record| (head(record.key(&self.bytes)), record)).collect();
        newest.sort_unstable_by(|(left_head, left), (right_head, right)| {
            left_head.cmp(right_head).then_with(|| left.key(&self.bytes).cmp(right.key(&self.bytes)))
        });
        newest.into_iter().map(|(_, record)| (record.key(&self.bytes), record.value(&self.bytes))).collect()
    }
}

impl BufferRecord {
    fn key(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.key_from as usize..self.value_from as usize]
    }

    fn value(self, bytes: &[u8]) -> BufferedValue<'_> {
        (!self.is_removal).then(|| &bytes[self.value_from as usize..self.value_end as usize])
    }
}

/// The first 16 bytes of a key as an integer, which decides most comparisons without reading the whole key.
fn head(key: &[u8]) -> u128 {
    let mut head = [0; 16];
    head.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
    u128::from_be_bytes(head)
}

fn key_and_value(change: &Change) -> Option<(&[u8], BufferedValue<'_>)> {
    match change {
        Change::Set { key, value } => Some((key, Some(value))),
        Change::Remove { key } => Some((key, None)),
        Change::RemoveRange { .. } => None,
    }
}

/// How many scans of a buffer run without a sorted index. They filter all records, which is far cheaper than sorting
/// the keys. The limit is higher than the number of routine scans that a busy node makes during a buffer's lifetime.
pub(crate) const UNORDERED_SCANS_MAX: usize = 64;

/// Maximum number of records that one call adds to the sorted index. Limits how long a scan blocks writers.
const ORDERED_AT_ONCE: usize = 512;
