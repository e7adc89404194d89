//! Notes the types of the items that this thread writes to a snapshot, or reads from one.
//!
//! Applications nest snapshots through plain `Write` and `Read`, so the notes are kept per thread.

use core::any::type_name;
use core::cell::RefCell;
use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::schema::types::{StoredType, TypeChange, unless_accepted};

/// The types of the items in one snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ItemTypes {
    pub(super) types: Vec<StoredType>,
    /// Whether the snapshot has no other bytes. Otherwise it may contain items that another thread encoded.
    pub(super) is_complete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotTypes {
    pub(super) checksum: u128,
    pub(super) items: ItemTypes,
}

impl ItemTypes {
    /// Checks `new` against the recorded type of the same name. A renamed type must match one of the recorded types.
    fn admit(&self, new: &StoredType) -> Result<(), TypeChange> {
        let is_known = self.types.iter().any(|old| old.name == new.name);
        let candidates = self.types.iter().filter(|old| if is_known { old.name == new.name } else { self.is_complete });
        candidates.map(|old| compare(old, new)).reduce(Result::or).unwrap_or(Ok(()))
    }

    /// Compares the types that `restore` no longer reads with the new ones among `read`. Only the end of a restore shows these.
    ///
    /// A new type without a match is a change if an old type has none either.
    pub(super) fn admit_replacements(&self, read: &[StoredType]) -> Result<(), TypeChange> {
        let vanished = || self.types.iter().filter(|old| read.iter().all(|new| new.name != old.name));
        let is_replaced = |old: &&StoredType| self.appeared(read).any(|new| compare(old, new).is_ok());
        let Some(old) = vanished().find(|old| !is_replaced(old)) else { return Ok(()) };
        // A type that `admit` refuses has come this far only as an accepted change.
        let mut admitted = self.appeared(read).filter(|new| self.admit(new).is_ok());
        let new = admitted.find(|new| vanished().all(|old| compare(old, new).is_err()));
        new.map_or(Ok(()), |new| compare(old, new))
    }

    /// Whether each type in `read` had a recorded type to be compared with.
    pub(super) fn covers(&self, read: &[StoredType]) -> bool {
        self.is_complete || self.appeared(read).all(|new| self.types.iter().any(|old| compare(old, new).is_ok()))
    }

    fn appeared<'a>(&self, read: &'a [StoredType]) -> impl Iterator<Item = &'a StoredType> {
        read.iter().filter(|new| self.types.iter().all(|old| old.name != new.name))
    }
}

fn compare(old: &StoredType, new: &StoredType) -> Result<(), TypeChange> {
    new.clone().succeed(old, "snapshot item")
}

/// The item types that this thread has seen in the snapshot that it is writing or restoring.
#[derive(Default)]
pub(super) struct SeenSnapshotItemTypes {
    pub(super) types: Vec<StoredType>,
    pub(super) item_bytes: usize,
    /// During a restore: the description of the snapshot, and the ids of the accepted changes.
    pub(super) expected: Option<(ItemTypes, Vec<String>)>,
    pub(super) refusal: Option<TypeChange>,
}

thread_local!(static NOTES: RefCell<Option<SeenSnapshotItemTypes>> = const { RefCell::new(None) });

pub(super) fn with_notes<T>(notes: SeenSnapshotItemTypes, work: impl FnOnce() -> T) -> (T, SeenSnapshotItemTypes) {
    /// Ends this thread's notes when dropped, also after a panic.
    struct SeenItemTypesGuard(Option<SeenSnapshotItemTypes>);

    impl Drop for SeenItemTypesGuard {
        fn drop(&mut self) {
            NOTES.set(self.0.take());
        }
    }

    let _outer = SeenItemTypesGuard(NOTES.replace(Some(notes)));
    (work(), NOTES.take().unwrap_or_default())
}

/// Notes that an item of the type `T` is about to be written or read. Fails if it would be misread.
pub(crate) fn note<T: DeserializeOwned>() -> io::Result<()> {
    let is_new = |notes: &SeenSnapshotItemTypes| notes.types.iter().all(|seen| seen.name != type_name::<T>());
    let new = NOTES.with_borrow(|notes| notes.as_ref().is_some_and(is_new)).then(StoredType::of::<T>);
    NOTES.with_borrow_mut(|notes| {
        let Some(notes) = notes else { return Ok(()) };
        if let (Some(new), Some((items, accepted)), None) = (&new, &notes.expected, &notes.refusal) {
            notes.refusal = unless_accepted(accepted, items.admit(new)).err();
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

/// The descriptions of snapshots that peers send.
#[derive(Default)]
pub(super) struct ReceivedSnapshotTypes {
    pub(super) newest: Option<SnapshotTypes>,
    /// The description of the snapshot that is about to be installed. A late message of another transfer doesn't
    /// replace it.
    pub(super) matched: Option<SnapshotTypes>,
}
