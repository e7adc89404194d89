//! Decides which runs to merge, and how much of a volume a compaction may use.

use blockraft_table::TableDiskSpace;

use crate::run::{Run, count_entries};

/// Returns the position from which all runs should be merged: that of the oldest run that is at most half as large as
/// all newer ones together. So the number of runs, and how often an entry is rewritten, grow with the logarithm of the
/// size. A run counts as at least `small_bytes`.
pub(crate) fn tier_start(runs: &[Run], small_bytes: usize) -> Option<usize> {
    let mut newer_bytes = 0;
    let mut start = None;
    for (position, run) in runs.iter().enumerate().rev() {
        let bytes = run.bytes().max(small_bytes);
        if bytes <= newer_bytes / 2 {
            start = Some(position);
        }
        newer_bytes += bytes;
    }
    start
}

/// Whether so much of the table may be overwritten or removed that all runs should be merged. Tombstones hide at
/// most `hidden_bytes_max`.
pub(crate) fn is_full_compaction_due(runs: &[Run], small_bytes: usize, hidden_bytes_max: usize) -> bool {
    let Some(oldest) = runs.first() else { return false };
    let bytes: usize = runs.iter().map(Run::bytes).sum();
    let newer_bytes = bytes - oldest.bytes();
    let removed_bytes = runs.iter().map(Run::file_bytes).sum::<usize>().saturating_sub(bytes);
    let tombstones: usize = runs.iter().flat_map(Run::files).map(|file| file.index.tombstones).sum();
    let splits: usize = runs.iter().map(|run| run.slices().len() - run.files().count()).sum();
    newer_bytes > oldest.bytes().max(small_bytes)
        || removed_bytes > (bytes / 2).max(small_bytes)
        || (tombstones > count_entries(runs) / 4 && bytes > small_bytes && hidden_bytes_max > bytes / 8)
        || splits > SPLITS_MAX
}

/// The size of new files. A compaction needs free space for one file per run, so a small volume gets small files.
pub(crate) fn file_bytes(space: Option<TableDiskSpace>, file_bytes_max: usize) -> usize {
    let share = space.and_then(|space| usize::try_from(space.volume_bytes / 512).ok());
    share.unwrap_or(usize::MAX).max(FILE_BYTES_MIN).min(file_bytes_max)
}

/// Whether a compaction may write a file that replaces `input_bytes`. It leaves a reserve for flushes and for the Raft
/// log, which only a step that halves its input may use.
pub(crate) fn has_space_for_step(space: TableDiskSpace, file_bytes: usize, input_bytes: usize) -> bool {
    let reserve = (space.volume_bytes / 32).clamp(RESERVE_MIN, RESERVE_MAX).min(space.volume_bytes / 8);
    let kept_free = if file_bytes <= input_bytes / 2 { reserve.min(space.free_bytes / 2) } else { reserve };
    space.free_bytes >= kept_free + file_bytes as u64
}

/// Each slice takes space in every manifest, so the number of those that range removals have split off is limited.
const SPLITS_MAX: usize = 1024;
const FILE_BYTES_MIN: usize = 64 << 10;
/// The reserve is a quarter of what a replicated block list keeps free, so compactions continue after it refuses
/// writes.
const RESERVE_MIN: u64 = 8 << 20;
const RESERVE_MAX: u64 = 256 << 20;
