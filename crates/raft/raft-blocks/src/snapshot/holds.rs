//! The section of a snapshot with the recorded holds: each key with its holds as `Some`, in ascending order, and then
//! `None`.

use std::io::{self, Write};

use blockraft_raft::{Snapshot, SnapshotReader};

use crate::holds::Holds;
use crate::key::Key;
use crate::list::holders::{decode, encode};
use crate::rows::records::KeyValue;

/// Writes the section that records who holds each block. Writes nothing if there are no records.
pub(crate) fn write(records: impl Iterator<Item = io::Result<KeyValue>>, out: &mut dyn Write) -> io::Result<()> {
    let mut records = records.peekable();
    if records.peek().is_none() {
        return Ok(());
    }
    Snapshot::of_items([START]).write_to(out)?;
    for record in records {
        let (key, record) = record?;
        Snapshot::of_items([Some((Key::new(&key), decode(&record)?))]).write_to(out)?;
    }
    Snapshot::of_items([None::<(Key, Holds)>]).write_to(out)
}

/// Reads the records of block holders that follow the section header [`START`]. The caller must stop at the first
/// error.
pub(crate) fn read(snapshot: &mut SnapshotReader<'_>) -> impl Iterator<Item = io::Result<KeyValue>> {
    let mut last: Option<Key> = None;
    let items = core::iter::from_fn(|| snapshot.item::<Option<(Key, Holds)>>().transpose());
    items.map(move |item| {
        let (key, holds) = item?;
        let is_ascending = last.replace(key.clone()).is_none_or(|last| last < key);
        if !is_ascending || holds.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the snapshot's block holds are empty or not sorted",
            ));
        }
        Ok((key.as_bytes().to_vec(), encode(&holds)?))
    })
}

/// The section's header: its number, and a count field that is unused and always zero.
pub(crate) const START: (u8, u64) = (37, 0);
