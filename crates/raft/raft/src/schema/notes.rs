//! Records the types of the items that this thread writes to a snapshot, or reads from one.
//!
//! The record is thread-local, because applications nest snapshots through plain `Write` and `Read`, which can't pass
//! it along.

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
    /// Whether items of these types account for every byte of the snapshot. If not, it may also contain items that
    /// another thread encoded.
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

    /// Checks for an item type that was both renamed and changed, which only shows at the end of a restore. `read` has
    /// the types that `restore` has read.
    ///
    /// Fails if a recorded type is neither in `read` nor matched by a newly named type, while a newly named type
    /// matches none of the types that are gone.
    pub(super) fn admit_replacements(&self, read: &[StoredType]) -> Result<(), TypeChange> {
        let vanished = || self.types.iter().filter(|old| read.iter().all(|new| new.name != old.name));
        let is_replaced = |old: &&StoredType| self.appeared(read).any(|new| compare(old, new).is_ok());
        let Some(old) = vanished().find(|old| !is_replaced(old)) else { return Ok(()) };
        // Look for a newly named type that matches none of the vanished ones. Skip those that `admit` refuses: they
        // would already have failed the restore unless the user had accepted the change.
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
    /// Set during a restore: the snapshot's recorded item types, and the ids of the type changes that the user has
    /// accepted.
    pub(super) expected: Option<(ItemTypes, Vec<String>)>,
    pub(super) refusal: Option<TypeChange>,
}

thread_local!(static NOTES: RefCell<Option<SeenSnapshotItemTypes>> = const { RefCell::new(None) });

pub(super) fn with_notes<T>(notes: SeenSnapshotItemTypes, work: impl FnOnce() -> T) -> (T, SeenSnapshotItemTypes) {
    /// Restores the previous value of `NOTES` when dropped, even after a panic.
    struct SeenItemTypesGuard(Option<SeenSnapshotItemTypes>);

    impl Drop for SeenItemTypesGuard {
        fn drop(&mut self) {
            NOTES.set(self.0.take());
        }
    }

    let _outer = SeenItemTypesGuard(NOTES.replace(Some(notes)));
    (work(), NOTES.take().unwrap_or_default())
}

/// Records that a snapshot item of type `T` is about to be written or read. During a restore, fails if `T` is
/// incompatible with the recorded item types.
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

/// Adds `bytes` to the number of snapshot bytes that belong to items of known types.
pub(crate) fn note_bytes(bytes: usize) {
    NOTES.with_borrow_mut(|notes| {
        if let Some(notes) = notes {
            notes.item_bytes = notes.item_bytes.wrapping_add(bytes);
        }
    });
}

/// The item types that peers have sent along with their snapshots.
#[derive(Default)]
pub(super) struct ReceivedSnapshotTypes {
    pub(super) newest: Option<SnapshotTypes>,
    /// The item types of the snapshot that is about to be installed. Kept apart from `newest`, so that a late message
    /// of another transfer can't replace them.
    pub(super) matched: Option<SnapshotTypes>,
}
