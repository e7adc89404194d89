//! Decides what a flush covers, and what a saved state must contain.
//!
//! The log is compacted up to a saved state. So each block that the state lists must be flushed in the store, be
//! pending in that state, or be recorded there as missing. The order is always: seal the state, store its pending
//! blocks, note which of them are still pending, flush the store, and only then write the state.

use core::time::Duration;
use std::collections::BTreeSet;

use crate::key::Key;
use crate::tracker::BlockTracker;
use crate::tracker::effect::{Action, SavedPendingBlocks};
use crate::tracker::event::{FlushResult, SaveResult};
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::state::{OpenFlush, OpenSave, StartupPhase};
use crate::tracker::ticket::Ticket;

impl<Block: Clone, Waiter> BlockTracker<Block, Waiter> {
    pub(super) const fn count_unflushed(&mut self, blocks: usize, bytes: usize) {
        self.unflushed.bytes = self.unflushed.bytes.saturating_add(bytes);
        self.unflushed.blocks = self.unflushed.blocks.saturating_add(blocks);
    }

    /// The number of blocks in the state *repaired*.
    pub(super) fn unflushed_repairs(&self) -> u64 {
        self.unflushed.repairs + self.flushes.values().map(|flush| flush.repairs).sum::<u64>()
    }

    pub(super) const fn sealed(&mut self) {
        self.unflushed.sealed_at = self.pending_writes.end;
        self.unflushed.sealed_buffers += 1;
    }

    /// Whether the store should be flushed. The thresholds are low, because a large flush would delay the Raft log's
    /// syncs, and so cause elections.
    pub(super) fn is_flush_due(&self) -> bool {
        let bytes = self.unflushed.bytes;
        let blocks = self.unflushed.blocks.max(self.unflushed_repairs() as usize);
        let is_large = bytes >= UNFLUSHED_BYTES_MAX || blocks >= UNFLUSHED_BLOCKS_MAX;
        self.is_durable && is_large || self.unflushed.sealed_buffers > 0
    }

    /// Whether the caller must flush before it continues, because no background task will, or because too many sealed
    /// write buffers are in memory.
    pub(crate) fn must_flush(&self) -> bool {
        self.is_flush_due() && (self.schedule.is_none() || self.unflushed.sealed_buffers > SEALED_BUFFERS_MAX)
    }

    /// Starts a flush, unless one is running. The store has been offered the pending blocks before `offered`.
    pub(super) fn begin_flush(&mut self, offered: QueuePosition) -> Option<Action<Block, Waiter>> {
        if !self.flushes.is_empty() {
            return None;
        }
        let sealed_buffers = self.unflushed.sealed_buffers;
        if sealed_buffers > 0 && offered < self.unflushed.sealed_at {
            return Some(Action::StoreBeforeFlush(self.unflushed.sealed_at));
        }
        self.unflushed.bytes = 0;
        self.unflushed.blocks = 0;
        let repairs = core::mem::take(&mut self.unflushed.repairs);
        let in_table = if sealed_buffers > 0 { self.unstored_blocks() } else { self.unflushed.in_table.clone() };
        let pending = (sealed_buffers > 0).then(|| self.changes_to_table(&in_table));
        Some(Action::Flush { ticket: self.flushes.issue(OpenFlush { repairs, sealed_buffers, in_table }), pending })
    }

    /// Invariant 2, no member gives a copy up: a block that the sealed state lists, and that the flush doesn't cover
    /// because it is still pending, is saved with that state.
    fn unstored_blocks(&self) -> BTreeSet<Key> {
        self.pending_writes.before(self.unflushed.sealed_at).map(|(key, _)| key.clone()).collect()
    }

    /// The changes after which the table has the bytes of exactly the blocks `pending`.
    fn changes_to_table(&self, pending: &BTreeSet<Key>) -> SavedPendingBlocks<Block> {
        let mut changes = Vec::new();
        for key in pending.symmetric_difference(&self.unflushed.in_table) {
            let block = self.pending_writes.get(key).filter(|_| pending.contains(key));
            changes.push((key.clone(), block.cloned()));
        }
        SavedPendingBlocks { changes, has_any: !pending.is_empty() }
    }

    /// Ends a flush. If it has succeeded, the *repaired* blocks that it covers are now *stored*.
    pub(super) fn end_flush(&mut self, ticket: Ticket, result: FlushResult) {
        let Some(flush) = self.flushes.redeem(ticket) else { return };
        match result {
            FlushResult::Flushed => {
                self.unflushed.sealed_buffers -= flush.sealed_buffers;
                self.unflushed.in_table = flush.in_table;
            }
            FlushResult::Failed => self.unflushed.repairs += flush.repairs,
        }
    }

    /// Whether a saved state may list a block that has been deleted since.
    pub(super) fn has_unsaved_deletes(&self) -> bool {
        !self.removals.unsaved.is_empty() || !self.removals.saving.is_empty()
    }

    pub(super) fn is_save_due(&self) -> bool {
        self.startup == StartupPhase::Saving
            || self.has_unsaved_restore
            || self.has_unsaved_deletes()
            || self.removals.has_stale_rows
    }

    /// Starts a save of the member's state. It takes over the deletes of any earlier save that hasn't succeeded.
    pub(super) fn begin_save(&mut self) -> Action<Block, Waiter> {
        self.removals.saving.append(core::mem::take(&mut self.removals.unsaved));
        self.saves.values_mut().for_each(|earlier| earlier.is_superseded = true);
        let ends_start = self.startup == StartupPhase::Saving;
        Action::Save(self.saves.issue(OpenSave {
            ends_start,
            follows_restore: true,
            overlaps_removal: false,
            is_superseded: false,
        }))
    }

    pub(super) fn end_save(&mut self, ticket: Ticket, result: SaveResult) {
        let Some(save) = self.saves.redeem(ticket).filter(|save| !save.is_superseded) else { return };
        // Even without space for this save, the installed snapshot has replaced the earlier saved state.
        self.has_unsaved_restore &= !save.follows_restore || result == SaveResult::Failed;
        match result {
            SaveResult::Saved => {
                self.removals.saved.append(core::mem::take(&mut self.removals.saving));
                self.removals.has_stale_rows &= save.overlaps_removal;
                self.removals.was_save_refused = false;
                if save.ends_start && self.startup == StartupPhase::Saving {
                    self.startup = StartupPhase::Ready;
                }
            }
            // The files are deleted all the same, since that may be the only way to make space, and the log has their
            // deletes.
            SaveResult::NoSpace => {
                self.removals.was_save_refused |= !self.removals.saving.is_empty();
                self.removals.saved.append(core::mem::take(&mut self.removals.saving));
            }
            SaveResult::Failed => {}
        }
    }
}

/// Returns the delay for `commands` commands while `layers` sealed write buffers are waiting to be written to the
/// table. The delay grows until commands arrive no faster than the table absorbs them, so that no command has to wait
/// for an entire flush, and reads can run in between.
pub(crate) fn backpressure(layers: usize, commands: usize) -> Duration {
    let steps = layers.saturating_sub(1).min(SEALED_BUFFERS_MAX) as u32;
    let each = if steps == 0 { Duration::ZERO } else { FIRST_PAUSE * 3_u32.pow(steps - 1) };
    each.saturating_mul(u32::try_from(commands).unwrap_or(u32::MAX))
}

const UNFLUSHED_BYTES_MAX: usize = 8 << 20;
const UNFLUSHED_BLOCKS_MAX: usize = 8_192;

/// The maximum number of sealed write buffers in memory. Beyond it, commands wait until the buffers are written to the
/// table.
const SEALED_BUFFERS_MAX: usize = 5;
/// The backpressure delay for each command when two write buffers are waiting for the table. It triples with each
/// further buffer, up to a limit.
const FIRST_PAUSE: Duration = Duration::from_micros(50);
