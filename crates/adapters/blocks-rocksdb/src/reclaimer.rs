//! The reclaimer thread: gives the bytes of deleted blocks back to the disk.
//!
//! RocksDB learns of garbage in blob files only when a compaction meets the deletes. After deletes alone that may take
//! days: their names fill no memtable. So the thread looks after many bytes were deleted, and compacts once at least half
//! of the blob files is garbage. Such a compaction writes no more bytes than it frees.

use std::sync::Weak;
use std::sync::mpsc::Receiver;

use crate::database::Database;

/// Runs the thread `blocks-rocksdb-reclaim`, until no sender is left or the database is closed.
///
/// The first look is at garbage from before the start.
pub(crate) fn run(database: &Weak<Database>, deleted: &Receiver<()>) {
    loop {
        let Some(open) = database.upgrade() else { return };
        // A failure of the disk shows in the next write, and a compaction ends early when the store closes.
        let _next_time = open.reclaim();
        drop(open);
        if deleted.recv().is_err() {
            return;
        }
    }
}
