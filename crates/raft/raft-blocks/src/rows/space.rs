//! Decides from the table's free space how large layers get, how they are saved, and when the state must stop growing.
//!
//! The *headroom* is the space that growth must leave after all unsaved rows. It takes the commands that are already under way, the
//! log of later removals, and the [journal](crate::rows::journal) that saves those.

use core::sync::atomic::{AtomicBool, Ordering};

use blockraft_table::{Table, TableDiskSpace};
use parking_lot::Mutex;

use crate::rows::journal::STEP_ROWS;

/// The size of unsaved changes.
#[derive(Clone, Copy, Default)]
pub(crate) struct UnsavedChangesSize {
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}

impl UnsavedChangesSize {
    /// The most space that a save in one batch takes.
    fn cost(self, space: &TableDiskSpace) -> u64 {
        self.rows.saturating_mul(PAGE_BYTES).min(space.page_bytes).saturating_add(self.cost_in_steps())
    }

    /// The space that a save in steps takes: the journal, and the rows in pages that are half empty.
    const fn cost_in_steps(self) -> u64 {
        self.bytes.saturating_mul(3)
    }
}

/// The last measurement of a table's space, and the verdict from it.
#[derive(Default)]
pub(crate) struct TableSpaceGauge {
    /// `None` if the table doesn't know its space. It then never counts as full.
    space: Mutex<Option<TableDiskSpace>>,
    is_full: AtomicBool,
}

impl TableSpaceGauge {
    pub(crate) fn is_known(&self) -> bool {
        self.space.lock().is_some()
    }

    /// Whether commands that enlarge the state must be refused.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Measures the free space, with one file system call.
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

    /// Renews the verdict. A full volume needs some more space to count as free again, so that the verdict doesn't flap.
    pub(crate) fn update_verdict(&self, unsaved: UnsavedChangesSize) {
        let guard = self.space.lock();
        let Some(space) = guard.as_ref() else { return };
        let margin = if self.is_full() { headroom(space) / 16 } else { 0 };
        // The log can't use the table's free pages.
        let is_log_short = space.free_bytes < headroom(space) / 2 + margin;
        self.is_full.store(is_log_short || surplus(space) <= unsaved.cost(space) + margin, Ordering::Relaxed);
    }

    /// Layers shrink with the free space, so that those which wait for a slow table take only a small part of it.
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

/// The space that the state may still grow into.
fn surplus(space: &TableDiskSpace) -> u64 {
    space.free_bytes.saturating_add(space.reusable_bytes).saturating_sub(headroom(space))
}

fn headroom(space: &TableDiskSpace) -> u64 {
    (space.volume_bytes / 8).clamp(HEADROOM_MIN, HEADROOM_MAX).min(space.volume_bytes / 2)
}

/// The minimum headroom: twice the space that the shortest log takes.
const HEADROOM_MIN: u64 = 32 << 20;
const HEADROOM_MAX: u64 = 1 << 30;
const LAYER_COST_MIN: u64 = 2 << 20;
/// A changed row makes the table copy or split a page.
const PAGE_BYTES: u64 = 4096;
