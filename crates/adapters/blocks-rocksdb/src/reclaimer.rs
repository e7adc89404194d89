//! The reclaimer thread, which frees the disk space of deleted blocks.
//!
//! RocksDB notices garbage in blob files only when a compaction processes the deletes. If there are only deletes, that
//! may take days, because their keys are too small to fill a memtable. So this thread checks for garbage after many
//! bytes were deleted, and compacts once at least half of the blob data is garbage. Such a compaction writes no more
//! bytes than it frees.

use std::sync::Weak;
use std::sync::mpsc::Receiver;

use crate::database::BlockDatabase;

/// Runs the thread `blocks-rocksdb-reclaim`, until all senders of `deleted` are dropped or the database is closed.
///
/// Checks for garbage once at startup, in case some is left from an earlier run, and then on each signal.
pub(crate) fn run(database: &Weak<BlockDatabase>, deleted: &Receiver<()>) {
    loop {
        let Some(open) = database.upgrade() else { return };
        // Ignore errors. A disk failure will be reported by the next write, and an error is expected when closing the
        // store cancels the compaction.
        let _next_time = open.reclaim();
        drop(open);
        if deleted.recv().is_err() {
            return;
        }
    }
}
