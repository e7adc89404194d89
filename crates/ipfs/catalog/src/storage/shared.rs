//! The state that a catalog shares with its readers and flushers: the table, and the applied and flushed positions.

use core::sync::atomic::{AtomicU64, Ordering};
use std::sync::Weak;

use blockraft_types::{LogIndex, Position};

use crate::audit::underflows::UnderflowCount;
use crate::pins::pin::PinLimits;
use crate::pins::pin_changes::{ChangedPins, PinChanges};
use crate::pins::pin_id::PinId;
use crate::storage::row::{CatalogState, StorageSlot};
use blockraft_table::table::Table;
use parking_lot::{Mutex, MutexGuard};

#[derive(Debug)]
pub(crate) struct SharedCatalog<T> {
    table: T,
    progress: Mutex<ApplyProgress>,
    /// The index of the entry that opened the newest open import; 0 if no open import needs the garbage collection age
    /// of existing blocks to be reset.
    ///
    /// This in-memory copy is never lower than the value implied by the table's current contents.
    newest_import: AtomicU64,
    /// The index of the entry with the first `CollectOlder`; 0 until then. Set before that entry's changes are written
    /// to the table.
    collects_since: AtomicU64,
    pin_changes: Mutex<PinChanges>,
    underflows: AtomicU64,
    /// The number of snapshots installed since the catalog was opened.
    installs: AtomicU64,
    on_audit: Mutex<Option<Weak<dyn Fn() + Send + Sync>>>,
}

/// The applied and flushed positions. Invariant: `flushed <= applied.position`.
#[derive(Clone, Copy, Debug)]
struct ApplyProgress {
    applied: CatalogState,
    slot: StorageSlot,
    pin_limits: PinLimits,
    flushed: Position,
    flushes: FlushHealth,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlushHealth {
    Healthy,
    Failed,
}

impl<T: Table> SharedCatalog<T> {
    /// Creates the shared state for a freshly opened table. Its content was read from storage, so it counts as flushed.
    pub(crate) fn new(table: T, applied: CatalogState, slot: StorageSlot) -> Self {
        let pin_limits = PinLimits::FORMAT;
        let flushed = applied.position;
        let progress = ApplyProgress { applied, slot, pin_limits, flushed, flushes: FlushHealth::Healthy };
        Self {
            table,
            progress: Mutex::new(progress),
            newest_import: AtomicU64::new(0),
            collects_since: AtomicU64::new(0),
            pin_changes: Mutex::new(PinChanges::default()),
            underflows: AtomicU64::new(0),
            installs: AtomicU64::new(0),
            on_audit: Mutex::new(None),
        }
    }

    pub(crate) const fn table(&self) -> &T {
        &self.table
    }

    pub(crate) fn applied(&self) -> CatalogState {
        self.progress().applied
    }

    /// Publishes the new applied state. Call it after writing the table, so that a reader who sees the position also
    /// sees the entry's changes.
    pub(crate) fn advance(&self, applied: CatalogState) {
        let progress = &mut *self.progress();
        assert!(progress.applied.position.index < applied.position.index, "entries are applied once, in order");
        progress.applied = applied;
    }

    /// The index of the entry that opened the newest open import. Call it after reading block records, so that the
    /// result is at least as recent as they are.
    pub(crate) fn newest_import(&self) -> LogIndex {
        LogIndex(self.newest_import.load(Ordering::SeqCst))
    }

    /// Raises `newest_import` to at least `newest`. Call it before writing the corresponding state to the table.
    pub(crate) fn expect_import(&self, newest: Option<LogIndex>) {
        self.newest_import.fetch_max(newest.unwrap_or(LogIndex::ZERO).0, Ordering::SeqCst);
    }

    /// Sets `newest_import`, which may lower it. Call it after writing the corresponding state to the table.
    pub(crate) fn set_import(&self, newest: Option<LogIndex>) {
        self.newest_import.store(newest.unwrap_or(LogIndex::ZERO).0, Ordering::SeqCst);
    }

    /// The index of the entry with the first `CollectOlder` (garbage collection) command; `None` if there was none yet.
    /// Call this after reading block records, so that the result is at least as recent as they are.
    pub(crate) fn collects_since(&self) -> Option<LogIndex> {
        Some(LogIndex(self.collects_since.load(Ordering::SeqCst))).filter(|since| *since != LogIndex::ZERO)
    }

    /// Records the index of the first `CollectOlder`. Call it before writing that entry's changes to the table.
    pub(crate) fn set_collects_since(&self, since: Option<LogIndex>) {
        self.collects_since.store(since.unwrap_or(LogIndex::ZERO).0, Ordering::SeqCst);
    }

    /// Publishes the ids of changed pins to polling readers. Call it after writing the changes to the table.
    pub(crate) fn change_pins(&self, pins: &[PinId]) {
        if !pins.is_empty() {
            self.pin_changes.lock().add(pins);
        }
    }

    /// Returns the pins that changed since the cursor `seen`. Call it before reading the pins, so that no change is
    /// missed.
    pub(crate) fn changed_pins(&self, seen: Option<u64>) -> ChangedPins {
        self.pin_changes.lock().since(seen)
    }

    pub(crate) fn note(&self, UnderflowCount(count): UnderflowCount) {
        self.underflows.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn underflows(&self) -> u64 {
        self.underflows.load(Ordering::Relaxed)
    }

    pub(crate) fn on_audit(&self, hook: Weak<dyn Fn() + Send + Sync>) {
        *self.on_audit.lock() = Some(hook);
    }

    pub(crate) fn begin_audit(&self) {
        let hook = self.on_audit.lock().as_ref().and_then(Weak::upgrade);
        if let Some(hook) = hook {
            hook();
        }
    }

    pub(crate) fn pin_limits(&self) -> PinLimits {
        self.progress().pin_limits
    }

    pub(crate) fn limit_pins(&self, limits: PinLimits) {
        self.progress().pin_limits = limits;
    }

    /// The active storage slot.
    pub(crate) fn slot(&self) -> StorageSlot {
        self.progress().slot
    }

    /// Publishes the state of an installed snapshot. Call it after the table has durably switched to `slot`.
    pub(crate) fn install(&self, applied: CatalogState, slot: StorageSlot) {
        self.pin_changes.lock().forget();
        let progress = &mut *self.progress();
        self.installs.fetch_add(1, Ordering::SeqCst);
        progress.applied = applied;
        progress.slot = slot;
        progress.flushed = applied.position;
    }

    pub(crate) fn installs(&self) -> u64 {
        self.installs.load(Ordering::SeqCst)
    }

    pub(crate) fn flushed(&self) -> Position {
        self.progress().flushed
    }

    pub(crate) fn raise_flushed(&self, flushed: Position) {
        let progress = &mut *self.progress();
        progress.flushed = progress.flushed.max(flushed);
        assert!(progress.flushed <= progress.applied.position, "only what was applied can be flushed");
    }

    pub(crate) fn fail_flushes(&self) {
        self.progress().flushes = FlushHealth::Failed;
    }

    pub(crate) fn flush_failed(&self) -> bool {
        self.progress().flushes == FlushHealth::Failed
    }

    fn progress(&self) -> MutexGuard<'_, ApplyProgress> {
        // A panic under this lock, such as a failed assertion, leaves `ApplyProgress` valid: it consists of plain
        // values that are each assigned in one step.
        self.progress.lock()
    }
}
