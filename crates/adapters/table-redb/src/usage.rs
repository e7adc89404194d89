//! Tracks how much of the table's file is in use, since redb reports that only by walking the whole tree.

use std::time::Instant;

use blockraft_table::Change;

#[derive(Default)]
pub(crate) struct SpaceUsage {
    /// An upper bound on the B-tree's size in bytes; `None` until it is first measured.
    tree_bytes_max: Option<u64>,
    is_exact: bool,
    next_count: Option<Instant>,
}

impl SpaceUsage {
    /// Raises the size estimate by the worst case for `changes`: each inserted entry may split a page, and a large
    /// entry is rounded up to a power of two.
    pub(crate) fn add(&mut self, changes: &[Change]) {
        self.is_exact = false;
        let Some(tree_bytes) = &mut self.tree_bytes_max else { return };
        for change in changes {
            if let Change::Set { key, value } = change {
                *tree_bytes = tree_bytes.saturating_add(PAGE_BYTES + 2 * (key.len() + value.len()) as u64);
            }
        }
    }

    pub(crate) fn is_count_due(&self) -> bool {
        !self.is_exact && self.next_count.is_none_or(|next| Instant::now() >= next)
    }

    /// Records the tree size from a measurement that started at `began`, and delays the next one so that measuring
    /// takes at most a tenth of the time.
    pub(crate) fn counted(&mut self, tree_bytes: u64, began: Instant) {
        *self =
            Self { tree_bytes_max: Some(tree_bytes), is_exact: true, next_count: Some(began + 10 * began.elapsed()) };
    }

    /// Estimates how many bytes of the table's file are free for new data, given that the file takes `allocated` bytes
    /// on its volume.
    pub(crate) fn reusable_bytes(&self, allocated: u64) -> u64 {
        // Allow for the space used by the page checksums and by redb's internal tables.
        let overhead = allocated / 256 + (1 << 20);
        self.tree_bytes_max.map_or(0, |tree_bytes| allocated.saturating_sub(tree_bytes).saturating_sub(overhead))
    }
}

const PAGE_BYTES: u64 = 4096;
