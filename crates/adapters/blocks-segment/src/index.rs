//! The location of each block, kept in a [`Table`] that can always be rebuilt from the segments.
//!
//! A block is added to the index only once its record is durable. The same batch also stores a checkpoint, the position
//! up to which the segments are indexed, so that after a crash exactly the later records are replayed.
//!
//! A block with dead records (deleted or superseded copies) has a second entry, its [`DeadRecords`], which determines
//! how long its tombstone is needed.

use std::io;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_platform::DatabaseHealth;
use blockraft_table::key_list::KeyList;
use blockraft_table::table::{Cause, Pair, ReadError};
use blockraft_table::{Change, KeyRange, Table, WriteBatch};

use crate::table::error::io_error;
use crate::table::next_key;

/// Where a block's record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockLocation {
    pub(crate) segment: u64,
    /// The offset of the record's header in the segment file.
    pub(crate) offset: u64,
    /// The length of the record's body (the block), in bytes.
    pub(crate) length: u32,
}

/// A position in the store: a segment number and an offset in that segment. Positions sort in write order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordPosition {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
}

/// The position up to which the segments are indexed, and the number of indexed blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexCheckpoint {
    /// All records before this position have been applied to the index.
    pub(crate) up_to: RecordPosition,
    /// The number of blocks in the index.
    pub(crate) blocks: u64,
}

/// How many bytes of a segment are in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SegmentUsage {
    /// Bytes of live records, to which the index points.
    pub(crate) live_bytes: u64,
    /// The total size in bytes of the segment's tombstones (deletion records).
    pub(crate) tombstone_bytes: u64,
    /// Bytes of the tombstones that are still needed, because a block's `DeadRecords` entry refers to them.
    pub(crate) needed_tombstone_bytes: u64,
    pub(crate) tracking: DeadRecordTracking,
}

/// Whether the index's `DeadRecords` entries list all dead block records of a segment, and if not, why. If they don't,
/// any tombstone in a later segment may still be needed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DeadRecordTracking {
    #[default]
    Complete = 0,
    /// The segment is being compacted. The records that compaction has already examined are no longer listed in the
    /// index's `DeadRecords` entries.
    Emptying = 1,
    /// Part of the segment was damaged when the segment was indexed, so the records in that part are unknown.
    Gaps = 2,
    /// The segment was indexed with index version 1, which didn't track dead records.
    Unlisted = 3,
    /// The index may lack live records, because of a read error or a lost header. The segment is read again whenever
    /// the store is opened.
    Unread = 4,
}

impl DeadRecordTracking {
    pub(crate) fn needs_backfill(self) -> bool {
        matches!(self, Self::Unlisted | Self::Unread)
    }
}

/// Where a block's dead (deleted or superseded) records are. An index rebuild would treat such a record as live, unless
/// a later record or tombstone of the block exists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeadRecords {
    /// The segments that contain dead records of the block. If this is empty, the index stores no entry.
    pub(crate) segments: Vec<u64>,
    /// The segment that contains the block's latest tombstone. `None` if `segments` is empty.
    pub(crate) tombstone: Option<u64>,
}

/// The block index, stored in a table. Clones share the table.
#[derive(Clone, Debug)]
pub(crate) struct BlockIndex {
    table: Arc<dyn Table>,
    health: Option<Arc<DatabaseHealth>>,
}

impl BlockIndex {
    pub(crate) fn new(table: Arc<dyn Table>) -> Self {
        Self { table, health: None }
    }

    /// Creates an index that reports the table's errors to `health`, and marks it as damaged when it can't decode an
    /// entry.
    pub(crate) fn watched(table: Arc<dyn Table>, health: Arc<DatabaseHealth>) -> Self {
        Self { table, health: Some(health) }
    }

    pub(crate) fn get(&self, multihash: &Multihash) -> io::Result<Option<BlockLocation>> {
        let value = self.value_of(&row_key(multihash))?;
        value.map(|value| decode_location(&value).ok_or_else(|| self.damaged("row"))).transpose()
    }

    /// Looks up the locations of several blocks at once, like [`get`](Self::get).
    pub(crate) fn get_many(&self, multihashes: &[Multihash]) -> io::Result<Vec<Option<BlockLocation>>> {
        let mut keys = KeyList::with_capacity(multihashes.len());
        multihashes.iter().for_each(|multihash| keys.push(&[ROW], multihash.as_bytes()));
        let values = self.read(|| self.table.view().get_many(&keys.as_slices()))?;
        let decode = |value: Vec<u8>| decode_location(&value).ok_or_else(|| self.damaged("row"));
        values.into_iter().map(|value| value.map(decode).transpose()).collect()
    }

    pub(crate) fn dead_records(&self, multihash: &Multihash) -> io::Result<DeadRecords> {
        let value = self.value_of(&dead_records_key(multihash))?;
        value.map_or_else(
            || Ok(DeadRecords::default()),
            |value| decode_dead_records(&value).ok_or_else(|| self.damaged("grave")),
        )
    }

    /// Lists up to `limit` blocks that follow `after`, in order.
    pub(crate) fn list(&self, after: Option<Multihash>, limit: usize) -> io::Result<Vec<(Multihash, BlockLocation)>> {
        let first = after.map_or_else(|| vec![ROW], |after| next_key(&row_key(&after)));
        let rows = self.scan(&first, &[ROW + 1], limit)?;
        rows.iter().map(|(key, value)| decode_row(key, value).ok_or_else(|| self.damaged("row"))).collect()
    }

    /// Reads the stored checkpoint. Returns `None` if the index is new, or was written in a later format version.
    pub(crate) fn checkpoint(&self) -> io::Result<Option<IndexCheckpoint>> {
        let value = self.value_of(&[CHECKPOINT])?;
        Ok(value.and_then(|value| decode_checkpoint(&value)))
    }

    pub(crate) fn usages(&self) -> io::Result<Vec<(u64, SegmentUsage)>> {
        let rows = self.scan(&[USAGE], &[USAGE + 1], usize::MAX)?;
        rows.iter().map(|(key, value)| decode_usage(key, value).ok_or_else(|| self.damaged("usage"))).collect()
    }

    /// Empties the table before a rebuild.
    pub(crate) fn clear(&self) -> io::Result<()> {
        let mut first = Vec::new();
        loop {
            let rows = self.scan(&first, &[u8::MAX], 4_096)?;
            let Some((last, _)) = rows.last() else { return Ok(()) };
            first = next_key(last);
            self.change(rows.into_iter().map(|(key, _)| Change::Remove { key }))?;
        }
    }

    pub(crate) fn write(
        &self,
        rows: impl IntoIterator<Item = (Multihash, Option<BlockLocation>)>,
        dead_record_rows: impl IntoIterator<Item = (Multihash, DeadRecords)>,
        usages: impl IntoIterator<Item = (u64, Option<SegmentUsage>)>,
        checkpoint: IndexCheckpoint,
    ) -> io::Result<()> {
        let rows = rows.into_iter().map(|(multihash, location)| {
            change(row_key(&multihash), location.map(|location| encode_location(&location)))
        });
        let dead_record_rows = dead_record_rows
            .into_iter()
            .map(|(multihash, dead_records)| change(dead_records_key(&multihash), encode_dead_records(&dead_records)));
        let usages = usages.into_iter().map(|(segment, usage)| change(usage_key(segment), usage.map(encode_usage)));
        let checkpoint = Change::Set { key: vec![CHECKPOINT], value: encode_checkpoint(&checkpoint) };
        self.change(rows.chain(dead_record_rows).chain(usages).chain([checkpoint]))
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        self.table.flush().map_err(|error| self.failed(error.source))
    }

    fn damaged(&self, what: &str) -> io::Error {
        if let Some(health) = &self.health {
            health.mark_damaged();
        }
        io::Error::new(io::ErrorKind::InvalidData, format!("a {what} of the block index is damaged"))
    }

    /// Reports the error of a write or flush.
    fn failed(&self, cause: Cause) -> io::Error {
        if let Some(health) = &self.health {
            health.note(&cause);
        }
        io_error(cause)
    }

    fn read<T>(&self, read: impl Fn() -> Result<T, ReadError>) -> io::Result<T> {
        let read = || read().map_err(|error| error.source);
        self.health.as_ref().map_or_else(read, |health| health.read(read)).map_err(io_error)
    }

    fn value_of(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.read(|| self.table.get(key))
    }

    fn scan(&self, first: &[u8], end: &[u8], limit: usize) -> io::Result<Vec<Pair>> {
        self.read(|| self.table.view().scan(KeyRange { first, end }, limit))
    }

    fn change(&self, changes: impl Iterator<Item = Change>) -> io::Result<()> {
        self.table.write(WriteBatch { changes: changes.collect() }).map_err(|error| self.failed(error.source))
    }
}

fn change(key: Vec<u8>, value: Option<Vec<u8>>) -> Change {
    match value {
        Some(value) => Change::Set { key, value },
        None => Change::Remove { key },
    }
}

fn row_key(multihash: &Multihash) -> Vec<u8> {
    [&[ROW], multihash.as_bytes()].concat()
}

fn dead_records_key(multihash: &Multihash) -> Vec<u8> {
    [&[DEAD_RECORDS], multihash.as_bytes()].concat()
}

fn usage_key(segment: u64) -> Vec<u8> {
    [&[USAGE][..], &segment.to_be_bytes()].concat()
}

fn encode_location(location: &BlockLocation) -> Vec<u8> {
    let mut value = Vec::with_capacity(20);
    value.extend_from_slice(&location.segment.to_le_bytes());
    value.extend_from_slice(&location.offset.to_le_bytes());
    value.extend_from_slice(&location.length.to_le_bytes());
    value
}

fn decode_location(value: &[u8]) -> Option<BlockLocation> {
    let (segment, rest) = value.split_first_chunk()?;
    let (offset, rest) = rest.split_first_chunk()?;
    let length = u32::from_le_bytes(rest.try_into().ok()?);
    (length <= BLOCK_BYTES_MAX).then_some(BlockLocation {
        segment: u64::from_le_bytes(*segment),
        offset: u64::from_le_bytes(*offset),
        length,
    })
}

fn decode_row(key: &[u8], value: &[u8]) -> Option<(Multihash, BlockLocation)> {
    Some((Multihash::from_bytes(key.get(1..)?).ok()?, decode_location(value)?))
}

/// Encodes the tombstone's segment number (0 for none, since segments are numbered from 1), followed by the segments
/// with dead records. Returns `None` if there are no such segments.
fn encode_dead_records(dead_records: &DeadRecords) -> Option<Vec<u8>> {
    let numbers = [dead_records.tombstone.unwrap_or(0)].into_iter().chain(dead_records.segments.iter().copied());
    (!dead_records.segments.is_empty()).then(|| numbers.flat_map(u64::to_le_bytes).collect())
}

fn decode_dead_records(value: &[u8]) -> Option<DeadRecords> {
    let ([tombstone, segments @ ..], []) = value.as_chunks::<8>() else { return None };
    let tombstone = Some(u64::from_le_bytes(*tombstone)).filter(|segment| *segment != 0);
    Some(DeadRecords { segments: segments.iter().copied().map(u64::from_le_bytes).collect(), tombstone })
}

fn encode_usage(usage: SegmentUsage) -> Vec<u8> {
    let sizes = [usage.live_bytes, usage.tombstone_bytes, usage.needed_tombstone_bytes].map(u64::to_le_bytes);
    [sizes.as_flattened(), &[usage.tracking as u8]].concat()
}

fn decode_usage(key: &[u8], value: &[u8]) -> Option<(u64, SegmentUsage)> {
    let segment = u64::from_be_bytes(key.get(1..)?.try_into().ok()?);
    let (live, tombstones, needed, code) = match value.as_chunks::<8>() {
        (&[live, tombstones, needed], &[code]) => (live, tombstones, needed, code),
        // A segment's usage entry from index version 1 has only the live bytes and the tombstone bytes. That version
        // didn't list dead records.
        (&[live, tombstones], []) => (live, tombstones, [0; 8], DeadRecordTracking::Unlisted as u8),
        _ => return None,
    };
    let [live_bytes, tombstone_bytes, needed_tombstone_bytes] = [live, tombstones, needed].map(u64::from_le_bytes);
    let tracking = [
        DeadRecordTracking::Complete,
        DeadRecordTracking::Emptying,
        DeadRecordTracking::Gaps,
        DeadRecordTracking::Unlisted,
        DeadRecordTracking::Unread,
    ]
    .into_iter()
    .find(|one| *one as u8 == code)?;
    Some((segment, SegmentUsage { live_bytes, tombstone_bytes, needed_tombstone_bytes, tracking }))
}

fn encode_checkpoint(checkpoint: &IndexCheckpoint) -> Vec<u8> {
    let mut value = VERSION.to_le_bytes().to_vec();
    value.extend_from_slice(&checkpoint.up_to.segment.to_le_bytes());
    value.extend_from_slice(&checkpoint.up_to.offset.to_le_bytes());
    value.extend_from_slice(&checkpoint.blocks.to_le_bytes());
    value
}

fn decode_checkpoint(value: &[u8]) -> Option<IndexCheckpoint> {
    let (version, rest) = value.split_first_chunk()?;
    let (segment, rest) = rest.split_first_chunk()?;
    let (offset, rest) = rest.split_first_chunk()?;
    let blocks = u64::from_le_bytes(rest.try_into().ok()?);
    let up_to = RecordPosition { segment: u64::from_le_bytes(*segment), offset: u64::from_le_bytes(*offset) };
    (1..=VERSION).contains(&u16::from_le_bytes(*version)).then_some(IndexCheckpoint { up_to, blocks })
}

/// The index format version. An index of version 1 is upgraded in place; one of a later version is discarded and
/// rebuilt.
const VERSION: u16 = 2;

// Key prefixes: the first byte of an index key identifies the kind of entry.
const CHECKPOINT: u8 = b'c';
const DEAD_RECORDS: u8 = b'g';
const ROW: u8 = b'm';
const USAGE: u8 = b'u';

#[cfg(test)]
mod tests;
