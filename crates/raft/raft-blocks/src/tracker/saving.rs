//! Decides what a flush covers, and what a saved state must contain.
//!
//! The log is compacted up to a saved state. So each block that the state lists must be flushed in the store, be
//! pending in that state, or be recorded there as missing. The order is always: seal the state, store its pending
//! blocks, note which of them are still pending, flush the store, and only then write the state.

use core::time::Duration;
use std::collections::BTreeSet;
use std::io;

use crate::backend::{BlockStoreBackend, block_of};
use crate::key::Key;
use crate::rows::FrozenRowLayers;
use crate::rows::map::RowRange;
use crate::tracker::state::{BlockTracker, UnflushedWrites};

/// The repairs and block list changes that a running flush of the store covers.
pub(crate) struct StartedFlush {
    repairs: u64,
    /// The block list changes to write to the table once the store is flushed.
    pub(crate) rows: Option<FrozenRowLayers>,
}

impl<B: BlockStoreBackend> BlockTracker<B> {
    pub(super) fn load_pending(&mut self) -> io::Result<()> {
        for (key, bytes) in self.list.rows.all_pairs(RowRange::PendingWrites)? {
            let key = Key::new(&key);
            // Queue the saved block for writing to the store, unless its bytes are damaged. The startup check then
            // finds the skipped block missing from the store, and has it repaired.
            if let Ok(block) = block_of::<B>(&key, bytes.into()) {
                self.add_pending(&key, block)?;
            }
            self.unflushed.in_table.insert(key);
        }
        Ok(())
    }

    pub(super) fn count_unflushed(&mut self, blocks: &[B::Block]) {
        let bytes: usize = blocks.iter().map(|block| B::bytes(block).len()).sum();
        self.unflushed.bytes = self.unflushed.bytes.saturating_add(bytes);
        self.unflushed.blocks = self.unflushed.blocks.saturating_add(blocks.len());
    }

    /// Seals the current state of the block list, so that the next flush writes it to the table.
    pub(crate) fn seal(&mut self) -> io::Result<()> {
        self.unflushed.sealed_mark = self.pending_mark();
        self.list.seal()
    }

    /// Seals the replicated block list's write buffer if it is full. In the middle of a transaction, this is allowed
    /// only for a snapshot restore, since the next start repeats an interrupted restore.
    pub(crate) fn limit_rows(&mut self, is_restoring: bool) -> io::Result<()> {
        let rows = &self.list.rows;
        if rows.is_buffer_full() && (is_restoring || !rows.has_uncommitted()) { self.seal() } else { Ok(()) }
    }

    /// Whether the store should be flushed. The thresholds are low, because a large flush would delay the Raft log's
    /// syncs, and so cause elections.
    pub(crate) fn is_flush_due(&self) -> bool {
        let UnflushedWrites { bytes, blocks, repairs, .. } = self.unflushed;
        let is_large = bytes >= UNFLUSHED_BYTES_MAX || blocks.max(repairs as usize) >= UNFLUSHED_BLOCKS_MAX;
        self.is_durable && is_large || self.list.rows.sealed_buffers() > 0
    }

    /// Whether the caller must flush before it continues, because no background task will, or because too many sealed
    /// write buffers are in memory.
    pub(crate) fn must_flush(&self) -> bool {
        self.is_flush_due() && (self.schedule.is_none() || self.list.rows.sealed_buffers() > SEALED_BUFFERS_MAX)
    }

    /// The backpressure delay after applying `commands` commands: the longest time to wait for a running flush.
    pub(crate) fn pause_for(&self, commands: usize) -> Duration {
        backpressure(self.list.rows.sealed_buffers(), commands)
    }

    /// The write queue's mark when the state was last sealed. Blocks queued before it should reach the store before the
    /// next flush; otherwise their bytes must be saved in the table.
    pub(crate) const fn sealed_mark(&self) -> u64 {
        self.unflushed.sealed_mark
    }

    /// Records the start of a flush, and returns what it covers. Call it before flushing the store. Only one flush runs
    /// at a time, and none follows a failed one.
    pub(crate) fn begin_flush(&mut self) -> StartedFlush {
        self.unflushed.bytes = 0;
        self.unflushed.blocks = 0;
        let mut rows = self.list.rows.sealed_rows();
        if let Some(rows) = &mut rows {
            let pending =
                BTreeSet::from_iter(self.pending_writes.before(self.unflushed.sealed_mark).map(|(key, _)| key.clone()));
            for key in pending.symmetric_difference(&self.unflushed.in_table) {
                rows.set_pending(
                    key,
                    self.pending_writes.get(key).filter(|_| pending.contains(key)).map(B::bytes).cloned(),
                );
            }
            rows.is_extended |= !pending.is_empty();
            self.unflushed.in_table = pending;
        }
        StartedFlush { repairs: self.unflushed.repairs, rows }
    }

    /// Records that the store is flushed, and that the sealed block list changes are written to the table.
    pub(crate) fn flushed(&mut self, flush: &StartedFlush) {
        self.unflushed.repairs -= flush.repairs;
        if let Some(rows) = &flush.rows {
            self.list.rows.forget(rows);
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
