//! The section of a snapshot with the application's entries: each pair as `Some`, in ascending order, and then `None`.

use std::io::{self, Write};

use blockraft_raft::{Snapshot, SnapshotReader};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::rows::records::KeyValue;

/// Writes the section with the application's entries. Writes nothing if there are no entries.
pub(crate) fn write(entries: impl Iterator<Item = io::Result<KeyValue>>, out: &mut dyn Write) -> io::Result<()> {
    let mut entries = entries.peekable();
    if entries.peek().is_none() {
        return Ok(());
    }
    Snapshot::of_items([START]).write_to(out)?;
    for entry in entries {
        let (key, value) = entry?;
        Snapshot::of_items([Some((Buffer(key), Buffer(value)))]).write_to(out)?;
    }
    Snapshot::of_items([None::<(Buffer, Buffer)>]).write_to(out)
}

/// Reads the application's entries that follow the section header [`START`]. The caller must stop at the first error.
pub(crate) fn read(snapshot: &mut SnapshotReader<'_>) -> impl Iterator<Item = io::Result<KeyValue>> {
    let mut last: Option<Vec<u8>> = None;
    let items = core::iter::from_fn(|| snapshot.item::<Option<(Buffer, Buffer)>>().transpose());
    items.map(move |item| {
        let (Buffer(key), Buffer(value)) = item?;
        let is_ascending = last.replace(key.clone()).is_none_or(|last| last < key);
        let unsorted = || io::Error::new(io::ErrorKind::InvalidData, "the snapshot's entries aren't sorted");
        is_ascending.then_some((key, value)).ok_or_else(unsorted)
    })
}

/// A byte vector that is serialised as one byte string rather than element by element.
pub(crate) struct Buffer(Vec<u8>);

impl Serialize for Buffer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Buffer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(|bytes| Self(bytes.to_vec()))
    }
}

/// The section's header: its number, and a count field that is unused and always zero.
pub(crate) const START: (u8, u64) = (35, 0);
