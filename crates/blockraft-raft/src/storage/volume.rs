//! The free space around a member's directory.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tracing::warn;

/// The free space of the volume, together with the space that the log in the directory `log` takes.
pub(crate) fn log_space(log: &Path) -> Option<u64> {
    let sizes = fs::read_dir(log).into_iter().flatten().filter_map(|entry| entry.ok()?.metadata().ok());
    Some(free_bytes(log)? + sizes.map(|file| file.blocks() * 512).sum::<u64>())
}

/// Creates the file `reserve` if there is ample space for it.
///
/// A compaction writes before it frees anything, so a member on a full volume can recover only with space set aside.
pub(crate) fn keep_reserve(reserve: &Path) {
    let is_whole = fs::metadata(reserve).is_ok_and(|file| RESERVE_BYTES <= file.len());
    if !is_whole && reserve.parent().and_then(free_bytes).is_some_and(|free| 4 * RESERVE_BYTES <= free) {
        let _tried_again_later = File::create(reserve).and_then(|file| allocate(&file));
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

/// `None` on a file system that doesn't know its size.
fn free_bytes(path: &Path) -> Option<u64> {
    let volume = rustix::fs::statvfs(path).ok().filter(|volume| volume.f_blocks != 0)?;
    Some(volume.f_bavail.saturating_mul(volume.f_frsize))
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn allocate(file: &File) -> std::io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, RESERVE_BYTES)?)
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn allocate(mut file: &File) -> std::io::Result<()> {
    std::io::Write::write_all(&mut file, &vec![0; RESERVE_BYTES as usize])
}

const RESERVE_BYTES: u64 = 8 << 20;
