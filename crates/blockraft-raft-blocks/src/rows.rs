//! Sets of keys, in memory or in a [`Table`].
//!
//! Changes collect in a layer in memory. With a table, a layer is *sealed* at a commit, and written as one batch only after the
//! block store has been flushed. So the table never lists a block that a power cut could take, whenever it syncs by itself.
//! Without a table, the one layer is the whole state.
//!
//! A row's key is the tag of its set followed by the block's key, and its value is empty. The tag 0 is the [`Header`], and the tag
//! 4 has the request records of `Deduplicated`. Tags from `0xf0` on belong to one process, and are deleted at the next start.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

use blockraft_table::{Change, KeyRange, Table, WriteBatch};
use serde::{Deserialize, Serialize};

use crate::backend::with_causes;
use crate::key::Key;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Set {
    /// The replicated state.
    Listed,
    /// Listed blocks of which this member has no verified copy.
    Missing,
    /// Blocks that left the list, and may still be in the store.
    Deleted,
    /// Missing blocks that every other member lacks too, as found in one inquiry.
    Lost(u64),
    /// The keys that have entered or left the list since a snapshot was taken.
    Toggled(u64),
}

impl Set {
    fn row(self, key: &[u8]) -> Vec<u8> {
        match self {
            Self::Listed => [&[1], key].concat(),
            Self::Missing => [&[2], key].concat(),
            Self::Deleted => [&[3], key].concat(),
            Self::Lost(number) => [&[TEMPORARY, 0][..], &number.to_be_bytes(), key].concat(),
            Self::Toggled(number) => [&[TEMPORARY, 1][..], &number.to_be_bytes(), key].concat(),
        }
    }
}

/// Sorted keys. They are all that the set has up to `next`, or up to its end.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) keys: Vec<Key>,
    pub(crate) next: Option<Key>,
}

#[derive(Default)]
pub(crate) struct Layer {
    /// `false` hides a key of an older layer.
    sets: BTreeMap<Set, BTreeMap<Key, bool>>,
    records: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    dropped: Vec<Set>,
}

#[derive(Serialize, Deserialize)]
struct Header {
    version: u8,
    /// The snapshot format, which tells `Blocks` from `CidBlocks`.
    kind: u8,
    /// The sizes of [`STORED_SETS`].
    counts: [u64; 3],
    position: Option<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct Rows {
    table: Option<Arc<dyn Table>>,
    kind: u8,
    recent: Layer,
    /// Oldest first.
    sealed: Vec<Arc<Layer>>,
    counts: BTreeMap<Set, u64>,
    /// The position of the last commit.
    pub(crate) position: Option<Vec<u8>>,
    /// The first error of the table.
    pub(crate) failure: Arc<OnceLock<String>>,
}

impl Rows {
    pub(crate) fn open(table: Arc<dyn Table>, kind: u8) -> io::Result<Self> {
        let mut rows = Self { kind, ..Self::default() };
        let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
        if let Some(bytes) = rows.checked(table.get(&HEADER))? {
            let header = postcard::from_bytes::<Header>(&bytes).ok().filter(|header| header.version == VERSION);
            let header = header.ok_or_else(|| invalid("the block list is damaged, or a newer release wrote it"))?;
            if header.kind != kind {
                return Err(invalid(
                    "the block list has another kind of key: don't switch between `Blocks` and `CidBlocks`",
                ));
            }
            (rows.counts, rows.position) = (STORED_SETS.into_iter().zip(header.counts).collect(), header.position);
        } else if !rows.checked(table.view().scan(KeyRange { first: &[], end: &BEYOND }, 1))?.is_empty() {
            return Err(invalid("the table holds other data: give the block list a table of its own"));
        }
        let changes = vec![Change::RemoveRange { first: vec![TEMPORARY], end: vec![TEMPORARY + 1] }];
        rows.checked(table.write(WriteBatch { changes }))?;
        // The log may be compacted up to the position that was just read.
        rows.checked(table.flush())?;
        Ok(Self { table: Some(table), ..rows })
    }

    pub(crate) const fn has_table(&self) -> bool {
        self.table.is_some()
    }

    pub(crate) fn count(&self, set: Set) -> u64 {
        self.counts.get(&set).copied().unwrap_or(0)
    }

    pub(crate) fn contains(&self, set: Set, key: &Key) -> io::Result<bool> {
        if self.count(set) == 0 {
            return Ok(false);
        }
        match (self.layers().rev().find_map(|layer| layer.sets.get(&set)?.get(key)), &self.table) {
            (Some(is_present), _) => Ok(*is_present),
            (None, Some(table)) => Ok(self.checked(table.get(&set.row(key.as_bytes())))?.is_some()),
            (None, None) => Ok(false),
        }
    }

    /// Returns whether that changed the set.
    pub(crate) fn set(&mut self, set: Set, key: &Key, is_present: bool) -> io::Result<bool> {
        let is_change = self.contains(set, key)? != is_present;
        if is_change {
            self.change(set, key.clone(), is_present);
        }
        Ok(is_change)
    }

    /// As [`set`](Self::set), for a caller who knows that it is a change.
    pub(crate) fn change(&mut self, set: Set, key: Key, is_present: bool) {
        let (count, keys) = (self.counts.entry(set).or_default(), self.recent.sets.entry(set).or_default());
        *count = if is_present { count.saturating_add(1) } else { count.saturating_sub(1) };
        // Two changes in one layer cancel each other.
        if keys.remove(&key).is_none() {
            keys.insert(key, is_present);
        }
    }

    /// Forgets a set that is never used again.
    pub(crate) fn drop_set(&mut self, set: Set) {
        self.recent.sets.remove(&set);
        if self.counts.remove(&set).is_some() && self.has_table() {
            self.recent.dropped.push(set);
        }
    }

    /// About `limit` keys behind `after`. Even an empty page may have a next one.
    pub(crate) fn page(&self, set: Set, after: Option<&Key>, limit: usize) -> io::Result<Page> {
        if self.count(set) == 0 {
            return Ok(Page::default());
        }
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let layers = self.layers().filter_map(|layer| layer.sets.get(&set));
        let layers = layers.map(|keys| keys.range(range).take(limit).map(|(key, is)| (key.clone(), *is)).collect());
        let sources: Vec<Vec<(Key, bool)>> = [self.stored(set, after, limit)?].into_iter().chain(layers).collect();
        let ends = sources.iter().filter(|keys| keys.len() == limit).filter_map(|keys| Some(&keys.last()?.0));
        let next = ends.min().cloned();
        let known = sources.into_iter().flatten().filter(|(key, _)| next.as_ref().is_none_or(|next| key <= next));
        let mut merged = BTreeMap::new();
        merged.extend(known);
        Ok(Page { keys: merged.into_iter().filter_map(|(key, is_present)| is_present.then_some(key)).collect(), next })
    }

    fn stored(&self, set: Set, after: Option<&Key>, limit: usize) -> io::Result<Vec<(Key, bool)>> {
        let Some(table) = &self.table else { return Ok(Vec::new()) };
        let (tag, end) = (set.row(&[]), set.row(&BEYOND));
        let first = after.map_or_else(|| tag.clone(), |key| [set.row(key.as_bytes()), vec![0]].concat());
        let pairs = self.checked(table.view().scan(KeyRange { first: &first, end: &end }, limit))?;
        Ok(pairs.iter().filter_map(|(row, _)| Some((Key::new(row.get(tag.len()..)?), true))).collect())
    }

    pub(crate) fn requests(&self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let range = KeyRange { first: &[REQUESTS], end: &[REQUESTS + 1] };
        let stored = self.table.as_ref().map(|table| self.checked(table.view().scan(range, usize::MAX))).transpose()?;
        let mut all = BTreeMap::from_iter(stored.into_iter().flatten().map(|(row, record)| (row, Some(record))));
        all.extend(self.layers().flat_map(|layer| layer.records.clone()));
        let number = |row: &[u8]| Some(u64::from_be_bytes(row.strip_prefix(&[REQUESTS])?.try_into().ok()?));
        Ok(all.into_iter().filter_map(|(row, record)| number(&row).zip(record)).collect())
    }

    pub(crate) fn set_request(&mut self, number: u64, record: Option<&[u8]>) {
        self.recent.records.insert([&[REQUESTS][..], &number.to_be_bytes()].concat(), record.map(<[u8]>::to_vec));
    }

    pub(crate) fn recent_rows(&self) -> usize {
        self.recent.rows()
    }

    /// Ends the recent layer, if there is a table for it.
    pub(crate) fn seal(&mut self) -> io::Result<()> {
        if self.has_table() {
            let (counts, position) = (STORED_SETS.map(|set| self.count(set)), self.position.clone());
            let header =
                postcard::to_extend(&Header { version: VERSION, kind: self.kind, counts, position }, Vec::new());
            self.recent.records.insert(HEADER.to_vec(), Some(header.map_err(io::Error::other)?));
            self.sealed.push(Arc::new(core::mem::take(&mut self.recent)));
        }
        Ok(())
    }

    pub(crate) const fn sealed_layers(&self) -> usize {
        self.sealed.len()
    }

    /// The work of making the sealed layers durable, which needs no lock. Pass its result to [`forget`](Self::forget).
    pub(crate) fn saving(&self) -> impl FnOnce() -> io::Result<usize> + use<> {
        let rows = Self { table: self.table.clone(), failure: Arc::clone(&self.failure), ..Self::default() };
        let layers = self.sealed.clone();
        move || {
            let Some(table) = rows.table.as_ref().filter(|_| !layers.is_empty()) else { return Ok(0) };
            rows.check()?;
            rows.checked(table.write(batch_of(&layers)))?;
            rows.checked(table.flush()).map(|()| layers.len())
        }
    }

    /// Drops the oldest layers, which the table now has.
    pub(crate) fn forget(&mut self, layers: usize) {
        self.sealed.drain(..layers.min(self.sealed.len()));
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |failure| Err(io::Error::other(failure.clone())))
    }

    fn checked<T>(&self, result: Result<T, impl core::error::Error>) -> io::Result<T> {
        let text = |error| with_causes("the block list failed", &error);
        result.map_err(|error| io::Error::other(self.failure.get_or_init(|| text(error)).clone()))
    }

    /// Oldest first.
    fn layers(&self) -> impl DoubleEndedIterator<Item = &Layer> {
        self.sealed.iter().map(Arc::as_ref).chain([&self.recent])
    }
}

/// One batch in key order, so that the table rewrites each page once for all layers.
fn batch_of(layers: &[Arc<Layer>]) -> WriteBatch {
    let change = |key, value| match value {
        Some(value) => Change::Set { key, value },
        None => Change::Remove { key },
    };
    let mut changes = Vec::with_capacity(layers.iter().map(|layer| layer.rows() + layer.dropped.len()).sum());
    for layer in layers {
        for (set, keys) in &layer.sets {
            changes.extend(keys.iter().map(|(key, is_set)| change(set.row(key.as_bytes()), is_set.then(Vec::new))));
        }
        changes.extend(layer.records.iter().map(|(row, record)| change(row.clone(), record.clone())));
    }
    // The sort is stable, so the newest change of a row comes last.
    changes.sort_by(|one, other| row_of(one).cmp(row_of(other)));
    let dropped = layers.iter().flat_map(|layer| &layer.dropped);
    changes.extend(dropped.map(|set| Change::RemoveRange { first: set.row(&[]), end: set.row(&BEYOND) }));
    WriteBatch { changes }
}

fn row_of(change: &Change) -> &[u8] {
    let (Change::Set { key, .. } | Change::Remove { key } | Change::RemoveRange { first: key, .. }) = change;
    key
}

impl Layer {
    fn rows(&self) -> usize {
        self.sets.values().map(BTreeMap::len).sum::<usize>() + self.records.len()
    }
}

const VERSION: u8 = 1;
const STORED_SETS: [Set; 3] = [Set::Listed, Set::Missing, Set::Deleted];
const HEADER: [u8; 1] = [0];
const REQUESTS: u8 = 4;
const TEMPORARY: u8 = 0xf0;

/// Sorts behind every key and every multihash, since no varint has so many bytes.
pub(crate) const BEYOND: [u8; 11] = [0xff; 11];
