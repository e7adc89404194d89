//! Measures and reserves free space on the volume of a member's directory.

use std::fs::{self, File};
use std::path::Path;

use blockraft_platform::{VolumeSpace, allocate, allocated_bytes, is_allocated};
use tracing::warn;

/// The free space of the volume, together with the space that the log in the directory `log` takes.
pub(crate) fn log_space(log: &Path) -> Option<u64> {
    // Query each file by its path, because on Windows a directory entry has an outdated length while the file is open.
    let files = fs::read_dir(log).into_iter().flatten().filter_map(|entry| entry.ok()?.path().symlink_metadata().ok());
    Some(free_bytes(log)? + files.map(|file| allocated_bytes(&file)).sum::<u64>())
}

/// Creates the file `reserve` and allocates its disk space, unless that is already done or free space is low.
///
/// A compaction writes before it frees anything, so a member on a full volume can recover only with space set aside.
pub(crate) fn keep_reserve(reserve: &Path) {
    let is_intact = is_allocated(reserve, RESERVE_BYTES);
    if !is_intact && reserve.parent().and_then(free_bytes).is_some_and(|free| free >= 4 * RESERVE_BYTES) {
        let _tried_again_later = File::create(reserve).and_then(|file| allocate(&file, RESERVE_BYTES));
    }
}

/// Deletes the file `reserve` if the volume is nearly full.
pub(crate) fn release_reserve_if_full(reserve: &Path) {
    if let Some(free) = free_bytes(reserve).filter(|free| *free < RESERVE_BYTES)
        && fs::remove_file(reserve).is_ok()
    {
        warn!(file = %reserve.display(), free, "disk_reserve_used");
    }
}

/// The free space of the volume; `None` on a file system that doesn't know its size.
fn free_bytes(path: &Path) -> Option<u64> {
    VolumeSpace::at(path).ok().filter(|volume| volume.bytes != 0).map(|volume| volume.free_bytes)
}

const RESERVE_BYTES: u64 = 8 << 20;
