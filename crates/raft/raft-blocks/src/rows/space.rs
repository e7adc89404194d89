//! Decides from the table's free space how large write buffers may get, how they are saved, and when the state must
//! stop growing.
//!
//! The *headroom* is the space that must remain free after all unsaved changes are written. It is reserved for the
//! commands that are already in flight, the log entries of later removals, and the [journal](crate::rows::journal) that
//! saves those removals.

use core::sync::atomic::{AtomicBool, Ordering};

use blockraft_table::{Table, TableDiskSpace};
use parking_lot::Mutex;

use crate::rows::journal::STEP_ROWS;

/// The number of rows and of bytes in changes that aren't written to the table yet.
#[derive(Clone, Copy, Default)]
pub(crate) struct UnsavedChangesSize {
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}

impl UnsavedChangesSize {
    /// The maximum disk space, in bytes, needed to save these changes in a single batch.
    fn cost(self, space: &TableDiskSpace) -> u64 {
        self.rows.saturating_mul(PAGE_BYTES).min(space.page_bytes).saturating_add(self.cost_in_steps())
    }

    /// The disk space, in bytes, needed to save these changes in steps: once for the journal, and twice for the rows,
    /// whose pages may be half empty.
    const fn cost_in_steps(self) -> u64 {
        self.bytes.saturating_mul(3)
    }
}

/// The last measurement of a table's disk space, and whether its volume counts as full.
#[derive(Default)]
pub(crate) struct TableSpaceGauge {
    /// The last measurement; `None` if the table can't report its disk space. Such a table never counts as full.
    space: Mutex<Option<TableDiskSpace>>,
    is_full: AtomicBool,
}

impl TableSpaceGauge {
    pub(crate) fn is_known(&self) -> bool {
        self.space.lock().is_some()
    }

    /// Whether the table's volume counts as full, so that commands that enlarge the replicated state must be refused.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Measures the free space of the table's volume, with one file system call.
    pub(crate) fn measure(&self, table: &dyn Table) {
        let measured = table.space();
        let mut space = self.space.lock();
        *space = measured.or(*space);
    }

    /// As [`measure`](Self::measure). If the volume is short of space, it also makes the table look for pages that
    /// removals have freed.
    pub(crate) fn measure_thoroughly(&self, table: &dyn Table) {
        self.measure(table);
        let is_short = self.space.lock().is_some_and(|space| surplus(&space) < headroom(&space));
        if is_short {
            table.count_reusable_space();
            self.measure(table);
        }
    }

    /// Recomputes whether the volume is full. A full volume needs an extra margin of free space to count as free again,
    /// so that the status doesn't flap.
    pub(crate) fn update_verdict(&self, unsaved: UnsavedChangesSize) {
        let guard = self.space.lock();
        let Some(space) = guard.as_ref() else { return };
        let margin = if self.is_full() { headroom(space) / 16 } else { 0 };
        // The volume also counts as full if the Raft log is short of space. Only the file system's free bytes count for
        // that, because the log can't use the free pages inside the table.
        let is_log_short = space.free_bytes < headroom(space) / 2 + margin;
        self.is_full.store(is_log_short || surplus(space) <= unsaved.cost(space) + margin, Ordering::Relaxed);
    }

    /// Whether a write buffer of this size should be sealed. The limit shrinks with the free space, so that the buffers
    /// waiting for a slow table need only a small part of that space.
    pub(crate) fn is_buffer_full(&self, layer: UnsavedChangesSize) -> bool {
        self.space.lock().is_some_and(|space| layer.cost(&space) >= LAYER_COST_MIN.max(surplus(&space) / 32))
    }

    /// Whether to save `batch` through a journal. A journal that can't be finished is never begun, since it would
    /// prevent a start.
    pub(crate) fn needs_steps(&self, batch: UnsavedChangesSize) -> bool {
        self.space.lock().is_some_and(|space| {
            let is_large = batch.rows > STEP_ROWS as u64 && space.page_bytes > 0;
            let fits_at_once = batch.cost(&space).saturating_add(headroom(&space)) <= space.free_bytes;
            is_large && !fits_at_once && batch.cost_in_steps() <= space.free_bytes.saturating_add(space.reusable_bytes)
        })
    }
}

/// Returns the disk space, in bytes, that the table may still fill: the volume's free space and the table's reusable
/// pages, minus the headroom that must stay free.
fn surplus(space: &TableDiskSpace) -> u64 {
    space.free_bytes.saturating_add(space.reusable_bytes).saturating_sub(headroom(space))
}

fn headroom(space: &TableDiskSpace) -> u64 {
    (space.volume_bytes / 8).clamp(HEADROOM_MIN, HEADROOM_MAX).min(space.volume_bytes / 2)
}

/// The minimum disk space, in bytes, that is kept free on the table's volume. It is twice the space that the shortest
/// Raft log takes.
const HEADROOM_MIN: u64 = 32 << 20;
const HEADROOM_MAX: u64 = 1 << 30;
const LAYER_COST_MIN: u64 = 2 << 20;
/// The assumed page size of the table. Each changed row may make the table copy or split one page.
const PAGE_BYTES: u64 = 4096;
