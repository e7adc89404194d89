//! Records the types of the items that a snapshot contains, and compares them with the types that `restore` reads.
//!
//! This type description is kept apart from the snapshot, and refers to it by checksum. It is in the file
//! `snapshot-types`, in a message to the receiving member, or at the end of a backup.

use std::io::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::applied::AppliedState;
use crate::schema::notes::{ItemTypes, SeenSnapshotItemTypes, SnapshotTypes, with_notes};
use crate::schema::types::unless_accepted;
use crate::schema::{MemberTypeSchema, TypeCheckMode, load, not_kept, store};
use crate::snapshot::Snapshot;
use crate::storage::checked_file::{self, CHECKSUM_BYTES};
use crate::storage::files::{FileStore, RECEIVED, SNAPSHOT, if_found};

impl ItemTypes {
    /// Pairs these item types with the checksum of the snapshot file `name`, which they describe.
    pub(crate) fn of_file(self, files: &dyn FileStore, name: &str) -> io::Result<SnapshotTypes> {
        Ok(SnapshotTypes { checksum: checksum(files, name)?, items: self })
    }
}

struct CountingWriter<'a> {
    out: &'a mut dyn Write,
    bytes: usize,
}

impl Write for CountingWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write(bytes).inspect(|written| self.bytes = self.bytes.wrapping_add(*written))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Stores the item types of the snapshot that is about to replace the current one. Those of the current snapshot are
/// kept too, since a crash may leave it in place.
pub(crate) fn record(files: &dyn FileStore, next: SnapshotTypes) -> io::Result<()> {
    let present = stored(files)?.filter(|present| present.checksum != next.checksum);
    store(files, SNAPSHOT_TYPES, &present.into_iter().chain([next]).collect::<Vec<_>>())
}

/// Returns the stored item types of the current snapshot file, if there are any.
fn stored(files: &dyn FileStore) -> io::Result<Option<SnapshotTypes>> {
    let Some(checksum) = if_found(checksum(files, SNAPSHOT))? else { return Ok(None) };
    let all: Vec<SnapshotTypes> = load(files, SNAPSHOT_TYPES).unwrap_or_default();
    Ok(all.into_iter().find(|types| types.checksum == checksum))
}

pub(crate) fn checksum(files: &dyn FileStore, name: &str) -> io::Result<u128> {
    let mut bytes = [0; CHECKSUM_BYTES];
    files.read_at(name, files.length(name)?.saturating_sub(CHECKSUM_BYTES as u64), &mut bytes)?;
    Ok(u128::from_le_bytes(bytes))
}

impl MemberTypeSchema {
    /// Wraps `snapshot` so that writing it records the types of its items. The returned function yields those types
    /// afterwards.
    pub(crate) fn observe(&self, snapshot: Snapshot) -> (Snapshot, impl FnOnce() -> ItemTypes + use<>) {
        let items = Arc::new(Mutex::new(ItemTypes::default()));
        let result = Arc::clone(&items);
        let observed = match self.check {
            TypeCheckMode::Off => snapshot,
            TypeCheckMode::On => Snapshot::of_bytes(move |out| {
                let mut counted = CountingWriter { out, bytes: 0 };
                let (written, notes) = with_notes(SeenSnapshotItemTypes::default(), || snapshot.write_to(&mut counted));
                *items.lock() = ItemTypes { types: notes.types, is_complete: notes.item_bytes == counted.bytes };
                written
            }),
        };
        (observed, move || result.lock().clone())
    }

    /// Replaces the member's snapshot file, after recording the types of the snapshot's items.
    pub(crate) fn write_snapshot(
        &self,
        files: &dyn FileStore,
        header: &AppliedState,
        snapshot: Snapshot,
    ) -> io::Result<u64> {
        let (body, items) = self.observe(snapshot);
        checked_file::write_with(files, SNAPSHOT, header, body, |name| record(files, items().of_file(files, name)?))
    }

    /// Runs `restore`, which reads the member's snapshot, and refuses the first item whose type has changed.
    ///
    /// The types that were read are then stored as the snapshot's item types, since an earlier release didn't record
    /// any.
    pub(crate) fn restoring(&self, files: &dyn FileStore, restore: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.check == TypeCheckMode::Off {
            return restore();
        }
        let old = stored(files)?.map(|types| types.items).unwrap_or_default();
        let expected = Some((old.clone(), self.accepted.clone()));
        let (restored, notes) =
            with_notes(SeenSnapshotItemTypes { expected, ..SeenSnapshotItemTypes::default() }, restore);
        notes.refusal.map_or(restored, |change| Err(io::Error::other(change)))?;
        unless_accepted(&self.accepted, old.admit_replacements(&notes.types)).map_err(io::Error::other)?;
        if !old.covers(&notes.types) {
            self.log_unchecked("snapshot items", files);
        }
        if old.types != notes.types {
            let read = ItemTypes { types: notes.types, is_complete: true }.of_file(files, SNAPSHOT);
            read.and_then(|types| record(files, types)).unwrap_or_else(|error| not_kept(&error));
        }
        Ok(())
    }

    /// Remembers the item types of a snapshot that a peer is sending.
    pub(crate) fn receive(&self, types: SnapshotTypes) {
        self.received.lock().newest = Some(types);
    }

    /// Whether the item types of the received snapshot with this checksum have yet to arrive. If they have arrived,
    /// sets them aside for `record_received`.
    pub(crate) fn awaits_description(&self, checksum: u128) -> bool {
        let mut received = self.received.lock();
        received.matched = received.newest.take_if(|types| types.checksum == checksum);
        received.matched.is_none() && self.check == TypeCheckMode::On
    }

    /// Stores the item types of the received snapshot, if its sender provided them.
    pub(crate) fn record_received(&self, files: &dyn FileStore) -> io::Result<()> {
        let checksum = checksum(files, RECEIVED)?;
        let received = self.received.lock().matched.take_if(|types| types.checksum == checksum);
        received.map_or(Ok(()), |types| record(files, types))
    }
}

pub(crate) const SNAPSHOT_TYPES: &str = "snapshot-types";
