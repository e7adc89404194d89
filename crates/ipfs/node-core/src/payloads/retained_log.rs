//! The disk space used by the applied entries that a snapshot export keeps from being compacted.
//!
//! An entry's cost is its own size, including inlined blocks, plus the blocks that it deletes. Blocks still in the
//! catalog cost nothing, because they would be kept without the export too.

use std::collections::BTreeMap;

use blockraft_types::LogIndex;

/// The space that each log entry retained for a snapshot export takes, and the total.
#[derive(Debug, Default)]
pub(crate) struct RetainedLog {
    entries: BTreeMap<LogIndex, RetentionCost>,
    total: RetentionCost,
}

/// The space that retained log entries take, which a compaction would free.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetentionCost {
    /// The estimated disk space that a log compaction would free, in bytes.
    pub(crate) bytes: u64,
    /// The number of deleted blocks. Each has a record in memory.
    pub(crate) deleted_blocks: u64,
}

impl RetainedLog {
    pub(crate) fn add(&mut self, index: LogIndex, cost: RetentionCost) {
        for sum in [self.entries.entry(index).or_default(), &mut self.total] {
            sum.bytes += cost.bytes;
            sum.deleted_blocks += cost.deleted_blocks;
        }
    }

    /// Stops tracking the log entries up to index `pinned`, and returns the total cost of retaining the later entries.
    pub(crate) fn keep_after(&mut self, pinned: LogIndex) -> RetentionCost {
        while let Some(first) = self.entries.first_entry().filter(|first| *first.key() <= pinned) {
            let cost = first.remove();
            self.total.bytes -= cost.bytes;
            self.total.deleted_blocks -= cost.deleted_blocks;
        }
        self.total
    }
}

impl RetentionCost {
    pub(crate) const fn of_commands(count: usize) -> Self {
        Self { bytes: count as u64 * COMMAND_BYTES, deleted_blocks: 0 }
    }
}

/// The estimated size in bytes of a put or delete command in the log, excluding any inlined block.
const COMMAND_BYTES: u64 = 64;
