//! Notes the types of the items that a snapshot contains, and compares them with the types that `restore` reads.
//!
//! Applications nest snapshots through plain `Write` and `Read`, so the notes are kept per thread. Earlier releases must be able
//! to read a snapshot, so its description is separate and names it by its checksum: in the file `snapshot-types`, in a message
//! to the receiving member, or at the end of a backup.

use core::any::type_name;
use core::cell::RefCell;
use std::io::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::applied::Applied;
use crate::schema::{Change, Schema, StoredType, judge, load, not_kept, store};
use crate::snapshot::Snapshot;
use crate::storage::checked_file::{self, CHECKSUM_BYTES};
use crate::storage::files::{Files, RECEIVED, SNAPSHOT, if_found};

/// The types of the items in one snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Items {
    types: Vec<StoredType>,
    /// Whether the snapshot has no other bytes. Otherwise it may contain items that another thread encoded.
    is_complete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotTypes {
    checksum: u128,
    items: Items,
}

impl Items {
    /// A type is compared with the one of the same name. A renamed type must match any of the types.
    fn admit(&self, new: &StoredType) -> Result<(), Change> {
        let is_known = self.types.iter().any(|old| old.name == new.name);
        let candidates = self.types.iter().filter(|old| if is_known { old.name == new.name } else { self.is_complete });
        candidates.map(|old| new.clone().succeed(old, "snapshot item")).reduce(Result::or).unwrap_or(Ok(()))
    }

    /// These items as the description of the file `name`.
    pub(crate) fn of_file(self, files: &dyn Files, name: &str) -> io::Result<SnapshotTypes> {
        Ok(SnapshotTypes { checksum: checksum(files, name)?, items: self })
    }
}

/// What this thread has seen of the snapshot that it is writing or restoring.
#[derive(Default)]
struct Notes {
    types: Vec<StoredType>,
    item_bytes: usize,
    /// During a restore: the description of the snapshot, and the ids of the accepted changes.
    expected: Option<(Items, Vec<String>)>,
    refusal: Option<Change>,
}

thread_local!(static NOTES: RefCell<Option<Notes>> = const { RefCell::new(None) });

fn with_notes<T>(notes: Notes, work: impl FnOnce() -> T) -> (T, Notes) {
    /// Also ends the notes after a panic.
    struct Outer(Option<Notes>);

    impl Drop for Outer {
        fn drop(&mut self) {
            NOTES.set(self.0.take());
        }
    }

    let _outer = Outer(NOTES.replace(Some(notes)));
    (work(), NOTES.take().unwrap_or_default())
}

/// Notes that an item of the type `T` is about to be written or read. Fails if it would be misread.
pub(crate) fn note<T: DeserializeOwned>() -> io::Result<()> {
    let is_new = |notes: &Notes| notes.types.iter().all(|seen| seen.name != type_name::<T>());
    let new = NOTES.with_borrow(|notes| notes.as_ref().is_some_and(is_new)).then(StoredType::of::<T>);
    NOTES.with_borrow_mut(|notes| {
        let Some(notes) = notes else { return Ok(()) };
        if let (Some(new), Some((items, accepted)), None) = (&new, &notes.expected, &notes.refusal) {
            notes.refusal = judge(accepted, items.admit(new)).err();
        }
        notes.types.extend(new);
        notes.refusal.clone().map_or(Ok(()), |change| Err(io::Error::other(change)))
    })
}

/// Notes that `bytes` of the snapshot belong to an item.
pub(crate) fn note_bytes(bytes: usize) {
    NOTES.with_borrow_mut(|notes| {
        if let Some(notes) = notes {
            notes.item_bytes = notes.item_bytes.wrapping_add(bytes);
        }
    });
}

/// The same snapshot, and a function that returns its items once it is written.
pub(crate) fn observe(snapshot: Snapshot) -> (Snapshot, impl FnOnce() -> Items) {
    let items = Arc::new(Mutex::new(Items::default()));
    let result = Arc::clone(&items);
    let observed = Snapshot::of_bytes(move |out| {
        let mut counted = Counted { out, bytes: 0 };
        let (written, notes) = with_notes(Notes::default(), || snapshot.write_to(&mut counted));
        *items.lock() = Items { types: notes.types, is_complete: notes.item_bytes == counted.bytes };
        written
    });
    (observed, move || result.lock().clone())
}

struct Counted<'a> {
    out: &'a mut dyn Write,
    bytes: usize,
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes).inspect(|written| self.bytes = self.bytes.wrapping_add(*written))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Replaces the member's snapshot, after recording its types.
pub(crate) fn write_snapshot(files: &dyn Files, header: &Applied, snapshot: Snapshot) -> io::Result<u64> {
    let (body, items) = observe(snapshot);
    checked_file::write_with(files, SNAPSHOT, header, body, |name| record(files, items().of_file(files, name)?))
}

/// Records the description of the next snapshot. A crash may leave the present snapshot, so its description stays too.
pub(crate) fn record(files: &dyn Files, next: SnapshotTypes) -> io::Result<()> {
    let present = stored(files)?.filter(|present| present.checksum != next.checksum);
    store(files, SNAPSHOT_TYPES, &present.into_iter().chain([next]).collect::<Vec<_>>())
}

/// The description of the present snapshot.
fn stored(files: &dyn Files) -> io::Result<Option<SnapshotTypes>> {
    let Some(checksum) = if_found(checksum(files, SNAPSHOT))? else { return Ok(None) };
    let all: Vec<SnapshotTypes> = load(files, SNAPSHOT_TYPES).unwrap_or_default();
    Ok(all.into_iter().find(|types| types.checksum == checksum))
}

fn checksum(files: &dyn Files, name: &str) -> io::Result<u128> {
    let mut bytes = [0; CHECKSUM_BYTES];
    files.read_at(name, files.length(name)?.saturating_sub(CHECKSUM_BYTES as u64), &mut bytes)?;
    Ok(u128::from_le_bytes(bytes))
}

impl Schema {
    /// Runs `restore`, which reads the member's snapshot, and refuses the first item whose type has changed.
    ///
    /// The types that were read become the description, since a snapshot of an earlier release has none.
    pub(crate) fn restoring(&self, files: &dyn Files, restore: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let old = stored(files)?.map(|types| types.items);
        let expected = old.clone().map(|items| (items, self.accepted.clone()));
        let (restored, notes) = with_notes(Notes { expected, ..Notes::default() }, restore);
        notes.refusal.map_or(restored, |change| Err(io::Error::other(change)))?;
        if old.is_none_or(|old| old.types != notes.types) {
            let read = Items { types: notes.types, is_complete: true }.of_file(files, SNAPSHOT);
            read.and_then(|types| record(files, types)).unwrap_or_else(|error| not_kept(&error));
        }
        Ok(())
    }

    /// Keeps the description of a snapshot that a peer is sending.
    pub(crate) fn receive(&self, types: SnapshotTypes) {
        *self.received.lock() = Some(types);
    }

    /// Records the description of the received snapshot, if its sender gave one.
    pub(crate) fn record_received(&self, files: &dyn Files) -> io::Result<()> {
        let checksum = checksum(files, RECEIVED)?;
        let received = self.received.lock().take_if(|types| types.checksum == checksum);
        received.map_or(Ok(()), |types| record(files, types))
    }
}

pub(crate) const SNAPSHOT_TYPES: &str = "snapshot-types";
