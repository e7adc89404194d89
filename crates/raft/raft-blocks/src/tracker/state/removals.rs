//! Tracks deleted blocks that wait for the member's state to be saved, or for their files to be removed.

use std::collections::BTreeSet;

use crate::key::Key;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct PendingBlockRemovals {
    /// The blocks deleted since the last save of the member's state began.
    pub(crate) unsaved: BoundedMultihashSet,
    /// The blocks deleted before the currently running save of the member's state began.
    pub(crate) saving: BoundedMultihashSet,
    /// Deleted blocks that no saved state lists any more, and that haven't been considered for removal since.
    pub(crate) saved: BoundedMultihashSet,
    /// The position of the scan that looks through all deleted keys for files to remove; `None` if no scan is due.
    pub(crate) scan: Option<RemovalScan>,
    /// Whether the saved state still lists already removed files as due for removal. The next start would delete them
    /// again, even if someone has put them back in order to adopt them.
    pub(crate) has_stale_rows: bool,
    /// Whether the last save found no space, so that the saved state may list blocks whose files are deleted.
    pub(crate) was_save_refused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RemovalScan {
    pub(crate) after: Option<Key>,
}

/// A set of multihashes with a size limit. Once it has overflowed, `contains` returns true for every multihash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct BoundedMultihashSet {
    pub(crate) known: BTreeSet<Key>,
    pub(crate) has_overflowed: bool,
}

impl BoundedMultihashSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.known.is_empty() && !self.has_overflowed
    }

    pub(crate) fn contains(&self, multihash: &Key) -> bool {
        self.has_overflowed || self.known.contains(multihash)
    }

    pub(crate) fn insert(&mut self, multihash: Key) {
        self.has_overflowed |= self.known.len() >= MULTIHASHES_MAX;
        if !self.has_overflowed {
            self.known.insert(multihash);
        }
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.has_overflowed |= other.has_overflowed;
        other.known.into_iter().for_each(|multihash| self.insert(multihash));
    }
}

impl PendingBlockRemovals {
    pub(crate) fn new() -> Self {
        Self {
            unsaved: BoundedMultihashSet::default(),
            saving: BoundedMultihashSet::default(),
            saved: BoundedMultihashSet::default(),
            scan: Some(RemovalScan { after: None }),
            has_stale_rows: false,
            was_save_refused: false,
        }
    }

    pub(crate) fn request_scan(&mut self) {
        self.scan = Some(RemovalScan { after: None });
    }
}

pub(crate) fn multihash_of(key: &Key) -> Key {
    Key::new(key.split().1)
}

/// The maximum number of multihashes in a `BoundedMultihashSet`, which then takes about 16 MiB.
pub(crate) const MULTIHASHES_MAX: usize = 1 << 18;
