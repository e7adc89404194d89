//! The storage of the block list: sets of block keys and key-value maps, in memory or as rows of a [`Table`].
//!
//! Changes collect in a *layer*, an in-memory write buffer. With a table, a layer is *sealed* at a commit, and written
//! as one batch only after the block store has been flushed. So the table never lists a block that a power cut could
//! lose, no matter when the table syncs by itself. Without a table, the one layer is the whole state.
//!
//! A row's key is the tag of its set followed by the block's key, and its value is empty. The other tags:
//!
//! | tag | key continues with | value |
//! |---|---|---|
//! | 0 | nothing | the [`TableHeader`] |
//! | 4 | a number | a request record of `Deduplicated` |
//! | 5 | a block's key | the bytes of a pending block |
//! | 6 | nothing | the [`ListRules`](crate::list::ListRules) |
//! | 7 | the application's key | its value |
//! | `0xe0` | a number | a part of the [`journal`] |
//! | 8 | a block's key | its [`Holds`](crate::holds::Holds) |
//! | from `0xf0` on | | rows that belong to one process, and are deleted at the next start |
//!
//! The header has version 2 while the table has pending blocks, rules or entries. Otherwise it has version 1.

pub(crate) mod gaps;
mod journal;
pub(crate) mod map;
pub(crate) mod read;
pub(crate) mod records;
pub(crate) mod space;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};

use blockraft_table::{Change, KeyRange, Table, WriteBatch};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::failure::list_failed;
use crate::key::Key;
use crate::rows::gaps::{RowGaps, behind};
use crate::rows::map::{RowRange, TEMPORARY};
use crate::rows::space::{TableSpaceGauge, UnsavedChangesSize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeySet {
    /// The blocks in the replicated block list.
    Listed,
    /// Listed blocks of which this member has no verified copy.
    Missing,
    /// Blocks that were deleted from the replicated list, but whose files may still be in the store.
    Deleted,
    /// Missing blocks that every other member lacks too, as found in one inquiry (a round of asking all members for the
    /// missing blocks).
    Lost(u64),
    /// Missing blocks that every other member lacks too, while one of those members has an unrecognised store.
    Unconfirmed,
    /// The keys that have entered or left the block list since the snapshot view with this id was frozen.
    Toggled(u64),
}

impl KeySet {
    fn row(self, key: &[u8]) -> Vec<u8> {
        match self {
            Self::Listed => [&[1], key].concat(),
            Self::Missing => [&[2], key].concat(),
            Self::Deleted => [&[3], key].concat(),
            Self::Lost(number) => [&[TEMPORARY, 0][..], &number.to_be_bytes(), key].concat(),
            Self::Unconfirmed => [&[TEMPORARY, 2], key].concat(),
            Self::Toggled(number) => [&[TEMPORARY, 1][..], &number.to_be_bytes(), key].concat(),
        }
    }
}

/// A page of sorted keys. It has all keys of the set up to `next`, or up to the end of the set.
#[derive(Default)]
pub(crate) struct KeyPage {
    pub(crate) keys: Vec<Key>,
    pub(crate) next: Option<Key>,
}

#[derive(Default)]
struct WriteBuffer {
    /// The buffered changes to each key set: `true` adds a key, and `false` is a tombstone that hides the key in older
    /// buffers and in the table.
    sets: BTreeMap<KeySet, BTreeMap<Key, bool>>,
    records: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    record_bytes: usize,
    /// The key ranges to delete from the table, each as an inclusive start and an exclusive end.
    dropped: Vec<(Vec<u8>, Vec<u8>)>,
    /// The table header as of the moment when this buffer was sealed.
    header: TableHeader,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct TableHeader {
    version: u8,
    /// The snapshot format number, which distinguishes a list written by `Blocks` from one written by `CidBlocks`.
    kind: u8,
    /// The number of keys in each of the [`STORED_SETS`].
    counts: [u64; 3],
    position: Option<Vec<u8>>,
}

pub(crate) struct BufferedRowTable {
    /// The backing table; access it through [`table`](Self::table). `None` if the block list is in memory, or has been
    /// closed.
    table: Option<Arc<dyn Table>>,
    /// Whether the block list is backed by a table. Stays true after [`close`](Self::close), or the member would
    /// mistake its unsaved changes for an in-memory state that needs no sync.
    has_table: bool,
    gaps: RowGaps,
    pub(crate) gauge: Arc<TableSpaceGauge>,
    /// The approximate number of bytes changed since the volume's free space was last measured.
    unmeasured_bytes: usize,
    kind: u8,
    recent: WriteBuffer,
    /// The write buffers that are sealed and waiting to be written to the table, oldest first.
    sealed: Vec<Arc<WriteBuffer>>,
    counts: BTreeMap<KeySet, u64>,
    /// The encoded Raft log position of the last `commit`.
    position: Option<Vec<u8>>,
    /// Whether commands have made changes since the last `commit`.
    has_uncommitted: bool,
    pub(crate) layer_rows_max: usize,
    pub(crate) failure: Arc<TableFailure>,
}

/// The first error of the table. It makes all later reads fail.
#[derive(Default)]
pub(crate) struct TableFailure(OnceLock<blockraft_raft::Error>);

impl TableFailure {
    pub(crate) fn has_failed(&self) -> bool {
        self.0.get().is_some()
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        self.0.get().map_or(Ok(()), |failure| Err(io::Error::other(failure.clone())))
    }

    fn record<T>(&self, result: Result<T, impl core::error::Error + 'static>) -> io::Result<T> {
        result.map_err(|error| io::Error::other(self.0.get_or_init(|| list_failed(&error)).clone()))
    }
}

/// Access to the table without the write buffers.
pub(crate) struct TableHandle(BufferedRowTable);

impl TableHandle {
    /// Measures the free space of the table's volume.
    pub(crate) fn measure(self) {
        self.0.table.iter().for_each(|table| self.0.gauge.measure_thoroughly(table.as_ref()));
    }

    /// Durably writes sealed buffers to the table.
    pub(crate) fn write(self, sealed: &FrozenRowLayers) -> io::Result<()> {
        let rows = self.0;
        let Some(table) = rows.table()?.map(Arc::as_ref) else { return Ok(()) };
        let batch = sealed.batch()?;
        let bytes: usize = batch.changes.iter().map(bytes_of).sum();
        rows.gauge.measure(table);
        if rows.gauge.needs_steps(UnsavedChangesSize { rows: batch.changes.len() as u64, bytes: bytes as u64 }) {
            rows.checked(journal::begin(table, &HEADER, batch.changes).and_then(|()| journal::finish(table)))?;
        } else {
            rows.checked(table.write(batch))?;
            rows.checked(table.flush())?;
        }
        rows.gauge.measure_thoroughly(table);
        Ok(())
    }
}

impl Default for BufferedRowTable {
    fn default() -> Self {
        Self {
            table: None,
            has_table: false,
            gaps: RowGaps::default(),
            gauge: Arc::default(),
            unmeasured_bytes: 0,
            kind: 0,
            recent: WriteBuffer::default(),
            sealed: Vec::new(),
            counts: BTreeMap::new(),
            position: None,
            has_uncommitted: false,
            layer_rows_max: LAYER_ROWS_MAX,
            failure: Arc::default(),
        }
    }
}

/// The sealed write buffers that one flush writes to the table. This has no reference to the table, because the
/// preceding flush of the block store may hang, and must not keep the table open.
pub(crate) struct FrozenRowLayers {
    layers: Vec<Arc<WriteBuffer>>,
    pending_writes: Vec<(Key, Option<Bytes>)>,
    /// Whether the table's header is written with format version 2 (`EXTENDED_VERSION`) instead of 1.
    pub(crate) is_extended: bool,
}

impl FrozenRowLayers {
    /// Saves a block that isn't in the store yet in the table, or removes the saved copy if `block` is `None`.
    pub(crate) fn set_pending(&mut self, key: &Key, block: Option<Bytes>) {
        self.pending_writes.push((key.clone(), block));
    }

    /// Merges all buffers into one write batch in key order, so that the table rewrites each page only once.
    fn batch(&self) -> io::Result<WriteBatch> {
        let change = |key, value| match value {
            Some(value) => Change::Set { key, value },
            None => Change::Remove { key },
        };
        let mut changes = Vec::with_capacity(self.layers.iter().map(|layer| layer.rows() + 1).sum());
        for layer in &self.layers {
            for (set, keys) in &layer.sets {
                let row = |(key, is_set): (&Key, &bool)| change(set.row(key.as_bytes()), is_set.then(Vec::new));
                changes.extend(keys.iter().map(row));
            }
            changes.extend(layer.records.iter().map(|(row, record)| change(row.clone(), record.clone())));
        }
        for (key, block) in &self.pending_writes {
            changes.push(change(RowRange::PendingWrites.row(key.as_bytes()), block.as_deref().map(<[u8]>::to_vec)));
        }
        if let Some(layer) = self.layers.last() {
            let version = if self.is_extended { EXTENDED_VERSION } else { VERSION };
            let header = postcard::to_vec(&TableHeader { version, ..layer.header.clone() });
            changes.push(change(HEADER.to_vec(), Some(header.map_err(io::Error::other)?)));
        }
        // Keep only the newest change of each row. The sort is stable, so that change comes last among those of its
        // row.
        changes.sort_by(|one, other| row_of(one).cmp(row_of(other)));
        changes.dedup_by(|newer, older| {
            let is_same_row = row_of(newer) == row_of(older);
            if is_same_row {
                core::mem::swap(newer, older);
            }
            is_same_row
        });
        let dropped = self.layers.iter().flat_map(|layer| &layer.dropped);
        changes.extend(dropped.cloned().map(|(first, end)| Change::RemoveRange { first, end }));
        Ok(WriteBatch { changes })
    }
}

impl BufferedRowTable {
    pub(crate) fn open(table: Arc<dyn Table>, kind: u8) -> io::Result<Self> {
        let mut rows = Self { kind, ..Self::default() };
        let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
        let mut header = rows.checked(table.get(&HEADER))?;
        if header.as_deref() == Some(journal::MARK) {
            rows.checked(journal::finish(table.as_ref()))?;
            header = rows.checked(table.get(&HEADER))?;
        }
        if let Some(bytes) = header {
            let header = postcard::from_bytes::<TableHeader>(&bytes).ok();
            let header = header.filter(|header| matches!(header.version, VERSION | EXTENDED_VERSION));
            let header = header.ok_or_else(|| invalid("the block list is damaged, or a newer release wrote it"))?;
            if header.kind != kind {
                return Err(invalid(
                    "the block list has another kind of key: don't switch between `Blocks` and `CidBlocks`",
                ));
            }
            rows.counts = STORED_SETS.into_iter().zip(header.counts).collect();
            rows.position = header.position;
        } else if !rows.checked(table.view().scan(KeyRange { first: &[], end: &BEYOND }, 1))?.is_empty() {
            return Err(invalid("the table holds other data: give the block list a table of its own"));
        }
        let changes = vec![Change::RemoveRange { first: vec![TEMPORARY], end: vec![TEMPORARY + 1] }];
        rows.checked(table.write(WriteBatch { changes }))?;
        // Flush, so that the log position that was just read is durable: the Raft log may now be compacted up to it.
        rows.checked(table.flush())?;
        rows.gauge.measure_thoroughly(table.as_ref());
        rows.check_space();
        Ok(Self { table: Some(table), has_table: true, ..rows })
    }

    pub(crate) const fn has_table(&self) -> bool {
        self.has_table
    }

    /// Returns the backing table, or `None` for a block list in memory. Every read calls this first, so that a closed
    /// or failed table gives an error instead of looking empty or complete.
    fn table(&self) -> io::Result<Option<&Arc<dyn Table>>> {
        self.check().map(|()| self.table.as_ref())
    }

    pub(crate) fn count(&self, set: KeySet) -> u64 {
        self.counts.get(&set).copied().unwrap_or(0)
    }

    pub(crate) fn contains(&self, set: KeySet, key: &Key) -> io::Result<bool> {
        self.begin_contains(set, key)?.exists(&self.failure)
    }

    /// Adds `key` to `set` or removes it, according to `is_present`. The caller must know that the key's presence
    /// really changes.
    pub(crate) fn change(&mut self, set: KeySet, key: Key, is_present: bool) {
        if is_present {
            self.gaps.fill(|| set.row(key.as_bytes()));
        }
        self.unmeasured_bytes += ROW_BYTES;
        let count = self.counts.entry(set).or_default();
        let keys = self.recent.sets.entry(set).or_default();
        *count = if is_present { count.saturating_add(1) } else { count.saturating_sub(1) };
        // Record the insertion or removal in the current write buffer. If the buffer already has a change for this key,
        // it is the opposite one, so the two cancel out.
        if keys.remove(&key).is_none() {
            keys.insert(key, is_present);
        }
    }

    /// Deletes all keys of `set`. The set must never be used again.
    pub(crate) fn drop_set(&mut self, set: KeySet) {
        self.recent.sets.remove(&set);
        if self.counts.remove(&set).is_some() && self.has_table() {
            self.recent.dropped.push((set.row(&[]), set.row(&BEYOND)));
        }
    }

    /// Returns a page of about `limit` keys of `set` that sort after `after`. Even an empty page may be followed by
    /// another.
    pub(crate) fn page(&self, set: KeySet, after: Option<&Key>, limit: usize) -> io::Result<KeyPage> {
        let table = self.table()?;
        if self.count(set) == 0 {
            return Ok(KeyPage::default());
        }
        let tag = set.row(&[]);
        let end = set.row(&BEYOND);
        let start = self.gaps.skip(after.map_or_else(|| tag.clone(), |key| behind(&set.row(key.as_bytes()))));
        let key_of = |row: &[u8]| row.strip_prefix(tag.as_slice()).map(Key::new);
        let Some(first) = key_of(&start).filter(|_| start < end) else { return Ok(KeyPage::default()) };
        let range = KeyRange { first: &start, end: &end };
        let stored = table.map(|table| self.checked(table.view().scan(range, limit))).transpose()?;
        let stored = stored.into_iter().flatten().filter_map(|(row, _)| Some((key_of(&row)?, true))).collect();
        let layers = self.layers().filter_map(|layer| layer.sets.get(&set));
        let layers = layers.map(|keys| keys.range(&first..).take(limit).map(|(key, is)| (key.clone(), *is)).collect());
        let sources: Vec<Vec<(Key, bool)>> = [stored].into_iter().chain(layers).collect();
        let ends = sources.iter().filter(|keys| keys.len() == limit).filter_map(|keys| Some(&keys.last()?.0));
        let next = ends.min().cloned();
        let merged = merge_newest(sources.into_iter(), next.as_ref());
        let removed = merged.iter().take_while(|(_, is_present)| !*is_present).last();
        if let Some((last_removed, _)) = removed {
            self.gaps.add(start, behind(&set.row(last_removed.as_bytes())));
        }
        Ok(KeyPage {
            keys: merged.into_iter().filter_map(|(key, is_present)| is_present.then_some(key)).collect(),
            next,
        })
    }

    /// Begins a transaction, unless one is open.
    pub(crate) const fn begin_change(&mut self) {
        self.has_uncommitted = true;
    }

    pub(crate) const fn has_uncommitted(&self) -> bool {
        self.has_uncommitted
    }

    pub(crate) fn commit(&mut self, position: &[u8]) {
        self.position = Some(position.to_vec());
        self.has_uncommitted = false;
        if self.is_measurement_due() {
            self.unmeasured_bytes = 0;
        }
    }

    /// Whether the next commit should be followed by [`measure`](Self::measure).
    pub(crate) const fn is_measurement_due(&self) -> bool {
        self.table.is_some() && self.unmeasured_bytes >= UNMEASURED_BYTES_MAX
    }

    /// Measures the free space of the table's volume, and recomputes whether it counts as full.
    pub(crate) fn measure(&self) {
        self.table.iter().for_each(|table| self.gauge.measure(table.as_ref()));
        self.check_space();
    }

    /// Recomputes whether the table's volume counts as full, from the last free space measurement and the size of the
    /// unsaved changes.
    pub(crate) fn check_space(&self) {
        let add = |sum: UnsavedChangesSize, layer: UnsavedChangesSize| UnsavedChangesSize {
            rows: sum.rows + layer.rows,
            bytes: sum.bytes + layer.bytes,
        };
        self.gauge.update_verdict(self.layers().map(WriteBuffer::size).fold(UnsavedChangesSize::default(), add));
    }

    pub(crate) fn position(&self) -> Option<&[u8]> {
        self.position.as_deref()
    }

    pub(crate) fn recent_rows(&self) -> usize {
        self.recent.rows()
    }

    pub(crate) fn is_buffer_full(&self) -> bool {
        let rows = self.recent_rows() + self.recent.record_bytes / ROW_BYTES;
        self.has_table() && (rows >= self.layer_rows_max || self.gauge.is_buffer_full(self.recent.size()))
    }

    /// Seals the current write buffer, so that the next flush writes it to the table, and starts a new one. Does
    /// nothing without a table.
    pub(crate) fn seal(&mut self, is_extended: bool) {
        if self.has_table() {
            self.recent.header = TableHeader {
                version: if is_extended { EXTENDED_VERSION } else { VERSION },
                kind: self.kind,
                counts: STORED_SETS.map(|set| self.count(set)),
                position: self.position.clone(),
            };
            self.sealed.push(Arc::new(core::mem::take(&mut self.recent)));
        }
    }

    #[cfg(test)]
    pub(crate) const fn sealed_buffers(&self) -> usize {
        self.sealed.len()
    }

    /// Returns the sealed write buffers for a flush to write, or `None` if there are none.
    pub(crate) fn sealed_rows(&self) -> Option<FrozenRowLayers> {
        let is_extended = self.sealed.last()?.header.version == EXTENDED_VERSION;
        Some(FrozenRowLayers { layers: self.sealed.clone(), pending_writes: Vec::new(), is_extended })
    }

    pub(crate) fn handle(&self) -> TableHandle {
        let failure = Arc::clone(&self.failure);
        TableHandle(Self { table: self.table.clone(), gauge: Arc::clone(&self.gauge), failure, ..Self::default() })
    }

    /// Drops the sealed buffers that have been written to the table.
    pub(crate) fn forget(&mut self, written: &FrozenRowLayers) {
        self.sealed.drain(..written.layers.len().min(self.sealed.len()));
        // Clear the cache of key ranges that contain only removed rows. Doing so at each save keeps the cache no larger
        // than the unsaved changes.
        self.gaps = RowGaps::default();
        self.check_space();
    }

    /// Releases the table explicitly, because a hanging call to the block store may keep this value from being dropped.
    pub(crate) fn close(&mut self) {
        self.failure.0.get_or_init(|| blockraft_raft::ErrorKind::Failed.saying("the member has stopped"));
        self.table = None;
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        self.failure.check()
    }

    fn checked<T>(&self, result: Result<T, impl core::error::Error + 'static>) -> io::Result<T> {
        self.failure.record(result)
    }

    /// Iterates over the write buffers, oldest first: the sealed ones, then the current one.
    fn layers(&self) -> impl DoubleEndedIterator<Item = &WriteBuffer> {
        self.sealed.iter().map(Arc::as_ref).chain([&self.recent])
    }
}

/// Merges the sorted rows of `sources`, which come oldest first, up to the key `last`. Keeps the newest row of each key.
fn merge_newest<K: Ord, V>(sources: impl DoubleEndedIterator<Item = Vec<(K, V)>>, last: Option<&K>) -> Vec<(K, V)> {
    let mut rows = Vec::from_iter(sources.rev().flatten().filter(|(key, _)| last.is_none_or(|last| key <= last)));
    // The stable sort merges runs that are already sorted, and keeps the newest row of each key first.
    rows.sort_by(|(one, _), (other, _)| one.cmp(other));
    rows.dedup_by(|older, newer| older.0 == newer.0);
    rows
}

fn row_of(change: &Change) -> &[u8] {
    let (Change::Set { key, .. } | Change::Remove { key } | Change::RemoveRange { first: key, .. }) = change;
    key
}

fn bytes_of(change: &Change) -> usize {
    row_of(change).len() + if let Change::Set { value, .. } = change { value.len() } else { 0 }
}

impl WriteBuffer {
    fn size(&self) -> UnsavedChangesSize {
        let keys = self.rows() - self.records.len();
        UnsavedChangesSize { rows: self.rows() as u64, bytes: (keys * ROW_BYTES + self.record_bytes) as u64 }
    }

    fn rows(&self) -> usize {
        self.sets.values().map(BTreeMap::len).sum::<usize>() + self.records.len()
    }
}

/// The number of changed rows at which a write buffer is full: about 9 MiB. With a larger buffer, more rows share each
/// page write of the table.
const LAYER_ROWS_MAX: usize = 1 << 17;
/// The assumed size of a table row in bytes. When a write buffer's size is estimated, a large value counts as one extra
/// row per this many bytes.
const ROW_BYTES: usize = 64;

/// The volume's free space is measured only once per this many changed bytes, since each measurement costs a system
/// call.
const UNMEASURED_BYTES_MAX: usize = 16 << 10;

const VERSION: u8 = 1;
const EXTENDED_VERSION: u8 = 2;
const STORED_SETS: [KeySet; 3] = [KeySet::Listed, KeySet::Missing, KeySet::Deleted];
const HEADER: [u8; 1] = [0];

/// Sorts after every key and every multihash, since no varint has this many bytes.
pub(crate) const BEYOND: [u8; 11] = [0xff; 11];
