//! The location of each block, kept in a [`Table`] that can always be rebuilt from the segments.
//!
//! A row is written only for a durable record. The same batch also records how far the table covers the segments, so
//! that after a crash exactly the records behind that place are read again.

use std::io;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_table::key_list::KeyList;
use blockraft_table::table::Pair;
use blockraft_table::{Change, KeyRange, Table, WriteBatch};

use crate::table::{io_error, next_key};

/// Where a block's record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub(crate) segment: u64,
    /// Where the record's header begins.
    pub(crate) offset: u64,
    /// How long the body is.
    pub(crate) length: u32,
}

/// A place in the sequence of all records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) segment: u64,
    pub(crate) offset: u64,
}

/// How far the table covers the segments, and its number of blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Covered {
    /// The table holds all records before this place.
    pub(crate) up_to: Place,
    /// How many blocks the table knows.
    pub(crate) blocks: u64,
}

/// How many bytes of a segment are in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Bytes of live records, to which the index points.
    pub(crate) live_bytes: u64,
    /// Bytes of tombstones.
    pub(crate) tombstone_bytes: u64,
}

/// The index over its table. Clones share the table.
#[derive(Clone, Debug)]
pub(crate) struct Index {
    table: Arc<dyn Table>,
}

impl Index {
    pub(crate) fn new(table: Arc<dyn Table>) -> Self {
        Self { table }
    }

    pub(crate) fn get(&self, multihash: &Multihash) -> io::Result<Option<Location>> {
        let value = self.table.get(&row_key(multihash)).map_err(|error| io_error(error.source))?;
        value.map(|value| decode_location(&value).ok_or_else(|| damaged("row"))).transpose()
    }

    /// As [`get`](Self::get), for each block.
    pub(crate) fn get_many(&self, multihashes: &[Multihash]) -> io::Result<Vec<Option<Location>>> {
        let mut keys = KeyList::with_capacity(multihashes.len());
        multihashes.iter().for_each(|multihash| keys.push(&[ROW], multihash.as_bytes()));
        let values = self.table.view().get_many(&keys.as_slices()).map_err(|error| io_error(error.source))?;
        let decode = |value: Vec<u8>| decode_location(&value).ok_or_else(|| damaged("row"));
        values.into_iter().map(|value| value.map(decode).transpose()).collect()
    }

    /// Blocks behind `after`, in order.
    pub(crate) fn list(&self, after: Option<Multihash>, limit: usize) -> io::Result<Vec<(Multihash, Location)>> {
        let first = after.map_or_else(|| vec![ROW], |after| next_key(&row_key(&after)));
        let rows = self.scan(&first, &[ROW + 1], limit)?;
        rows.iter().map(|(key, value)| decode_row(key, value).ok_or_else(|| damaged("row"))).collect()
    }

    /// `None` if the table is new, or was written in another version.
    pub(crate) fn covered(&self) -> io::Result<Option<Covered>> {
        let value = self.table.get(&[COVERED]).map_err(|error| io_error(error.source))?;
        Ok(value.and_then(|value| decode_covered(&value)))
    }

    pub(crate) fn usages(&self) -> io::Result<Vec<(u64, Usage)>> {
        let rows = self.scan(&[USAGE], &[USAGE + 1], usize::MAX)?;
        rows.iter().map(|(key, value)| decode_usage(key, value).ok_or_else(|| damaged("usage"))).collect()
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
        rows: impl IntoIterator<Item = (Multihash, Option<Location>)>,
        usages: impl IntoIterator<Item = (u64, Option<Usage>)>,
        covered: Covered,
    ) -> io::Result<()> {
        let rows = rows.into_iter().map(|(multihash, location)| {
            change(row_key(&multihash), location.map(|location| encode_location(&location)))
        });
        let usages = usages.into_iter().map(|(segment, usage)| {
            let value = |usage: Usage| [usage.live_bytes.to_le_bytes(), usage.tombstone_bytes.to_le_bytes()].concat();
            change(usage_key(segment), usage.map(value))
        });
        let covered = Change::Set { key: vec![COVERED], value: encode_covered(&covered) };
        self.change(rows.chain(usages).chain([covered]))
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        self.table.flush().map_err(|error| io_error(error.source))
    }

    fn scan(&self, first: &[u8], end: &[u8], limit: usize) -> io::Result<Vec<Pair>> {
        self.table.view().scan(KeyRange { first, end }, limit).map_err(|error| io_error(error.source))
    }

    fn change(&self, changes: impl Iterator<Item = Change>) -> io::Result<()> {
        self.table.write(WriteBatch { changes: changes.collect() }).map_err(|error| io_error(error.source))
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

fn usage_key(segment: u64) -> Vec<u8> {
    [&[USAGE][..], &segment.to_be_bytes()].concat()
}

fn encode_location(location: &Location) -> Vec<u8> {
    let mut value = Vec::with_capacity(20);
    value.extend_from_slice(&location.segment.to_le_bytes());
    value.extend_from_slice(&location.offset.to_le_bytes());
    value.extend_from_slice(&location.length.to_le_bytes());
    value
}

fn decode_location(value: &[u8]) -> Option<Location> {
    let (segment, rest) = value.split_first_chunk()?;
    let (offset, rest) = rest.split_first_chunk()?;
    let length = u32::from_le_bytes(rest.try_into().ok()?);
    (length <= BLOCK_BYTES_MAX).then_some(Location {
        segment: u64::from_le_bytes(*segment),
        offset: u64::from_le_bytes(*offset),
        length,
    })
}

fn decode_row(key: &[u8], value: &[u8]) -> Option<(Multihash, Location)> {
    Some((Multihash::from_bytes(key.get(1..)?).ok()?, decode_location(value)?))
}

fn decode_usage(key: &[u8], value: &[u8]) -> Option<(u64, Usage)> {
    let segment = u64::from_be_bytes(key.get(1..)?.try_into().ok()?);
    let (live, tombstones) = value.split_first_chunk()?;
    let tombstone_bytes = u64::from_le_bytes(tombstones.try_into().ok()?);
    Some((segment, Usage { live_bytes: u64::from_le_bytes(*live), tombstone_bytes }))
}

fn encode_covered(covered: &Covered) -> Vec<u8> {
    let mut value = VERSION.to_le_bytes().to_vec();
    value.extend_from_slice(&covered.up_to.segment.to_le_bytes());
    value.extend_from_slice(&covered.up_to.offset.to_le_bytes());
    value.extend_from_slice(&covered.blocks.to_le_bytes());
    value
}

fn decode_covered(value: &[u8]) -> Option<Covered> {
    let (version, rest) = value.split_first_chunk()?;
    let (segment, rest) = rest.split_first_chunk()?;
    let (offset, rest) = rest.split_first_chunk()?;
    let blocks = u64::from_le_bytes(rest.try_into().ok()?);
    let up_to = Place { segment: u64::from_le_bytes(*segment), offset: u64::from_le_bytes(*offset) };
    (u16::from_le_bytes(*version) == VERSION).then_some(Covered { up_to, blocks })
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("a {what} of the block index is damaged"))
}

/// Another version is not read but rebuilt.
const VERSION: u16 = 1;

// The first byte of a key. Keys of one kind stand together.
const COVERED: u8 = b'c';
const ROW: u8 = b'm';
const USAGE: u8 = b'u';
