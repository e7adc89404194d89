//! Saves a batch in small steps, on a volume that has no space for a copy of all pages that the batch changes.
//!
//! A table keeps the old pages until its next flush, so even a batch of removals can need as much space as the whole table. Here,
//! one batch first appends the changes as a *journal*, and replaces the header by [`MARK`]. Each step then applies some changes,
//! removes them from the journal, and is flushed. The last one writes the header. A start finishes the steps that a crash has left.
//!
//! Readers never see a partly applied batch, because the in-memory write buffers that are being saved still shadow the
//! affected rows.
//!
//! A row of the journal has the tag 0xe0 and a big-endian number. Its value is a list of [`JournalRecord`]s in postcard's encoding.

use std::io;

use blockraft_table::{Change, KeyRange, Table, WriteBatch};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
enum JournalRecord {
    Set(Vec<u8>, Vec<u8>),
    Remove(Vec<u8>),
    RemoveRange(Vec<u8>, Vec<u8>),
}

/// Durably stores `changes` as a journal. They must set the `header` row, and change each other row once, or remove it with a range.
pub(super) fn begin(table: &dyn Table, header: &[u8], changes: Vec<Change>) -> io::Result<()> {
    let mut records = Vec::from_iter(changes.into_iter().map(JournalRecord::from));
    // Sort the journal into the order in which it is applied. Removals of single rows come first, since they free space
    // for the rest. Range removals follow the writes, because they must also remove rows that this batch sets in the
    // range. The header comes last.
    records.sort_by_key(|record| match record {
        JournalRecord::Remove(_) => 0,
        JournalRecord::Set(row, _) if row == header => 3,
        JournalRecord::Set(..) => 1,
        JournalRecord::RemoveRange(..) => 2,
    });
    let mut changes = vec![Change::Set { key: header.to_vec(), value: MARK.to_vec() }];
    let mut records = records.into_iter().peekable();
    while records.peek().is_some() {
        let mut part = Vec::new();
        let mut bytes = 0;
        while let Some(record) = records.next_if(|_| bytes < PART_BYTES && part.len() < PART_RECORDS) {
            bytes += record.bytes();
            part.push(record);
        }
        let key = [&[TAG][..], &(changes.len() as u64).to_be_bytes()].concat();
        changes.push(Change::Set { key, value: postcard::to_vec(&part).map_err(io::Error::other)? });
    }
    commit(table, changes)
}

/// Applies the rest of the journal, if there is one.
pub(super) fn finish(table: &dyn Table) -> io::Result<()> {
    loop {
        let parts = table.view().scan(KeyRange { first: &[TAG], end: &[TAG + 1] }, STEP_PARTS);
        let mut changes = Vec::new();
        let mut bytes = 0;
        for (key, part) in parts.map_err(io::Error::other)? {
            if bytes >= STEP_PARTS * PART_BYTES {
                break;
            }
            bytes += part.len();
            let records: Vec<JournalRecord> = postcard::from_bytes(&part).map_err(io::Error::other)?;
            changes.extend(records.into_iter().map(Change::from));
            changes.push(Change::Remove { key });
        }
        if changes.is_empty() {
            return Ok(());
        }
        commit(table, changes)?;
    }
}

fn commit(table: &dyn Table, changes: Vec<Change>) -> io::Result<()> {
    table.write(WriteBatch { changes }).map_err(io::Error::other)?;
    table.flush().map_err(io::Error::other)
}

impl JournalRecord {
    const fn bytes(&self) -> usize {
        match self {
            Self::Set(one, other) | Self::RemoveRange(one, other) => one.len() + other.len(),
            Self::Remove(row) => row.len(),
        }
    }
}

impl From<Change> for JournalRecord {
    fn from(change: Change) -> Self {
        match change {
            Change::Set { key, value } => Self::Set(key, value),
            Change::Remove { key } => Self::Remove(key),
            Change::RemoveRange { first, end } => Self::RemoveRange(first, end),
        }
    }
}

impl From<JournalRecord> for Change {
    fn from(record: JournalRecord) -> Self {
        match record {
            JournalRecord::Set(key, value) => Self::Set { key, value },
            JournalRecord::Remove(key) => Self::Remove { key },
            JournalRecord::RemoveRange(first, end) => Self::RemoveRange { first, end },
        }
    }
}

/// The value that replaces the table's header while a journal is being applied. Earlier releases refuse such a table.
pub(super) const MARK: &[u8] = b"\xffjournal";
const TAG: u8 = 0xe0;

/// The maximum number of table rows that one journal step changes. That makes the table copy about 2 MiB of pages.
pub(super) const STEP_ROWS: usize = STEP_PARTS * PART_RECORDS;
const STEP_PARTS: usize = 8;
const PART_RECORDS: usize = 64;
const PART_BYTES: usize = 64 << 10;
