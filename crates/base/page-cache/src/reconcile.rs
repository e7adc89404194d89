//! Makes a file's cached contents agree with the disk.

use std::fs::File;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

/// Ensures that whatever is read from `file` afterwards is on the disk. This call blocks.
///
/// The call syncs the file, writes the cached pages in `unconfirmed` again if the disk lacks them, and drops the whole
/// file from the page cache. Later reads come from the disk until the cache is warm again.
///
/// `unconfirmed` is the byte range that recovery may read without knowing that it was synced; if in doubt, pass `..`.
/// The range is read twice, except for holes. Outside it, a page whose sync failed has its old contents or is unreadable.
///
/// Open the file for reading and writing, but not for appending. Nothing else may use it during the call.
///
/// # Errors
/// `InvalidInput` on Linux if the file is open for appending. Otherwise any file system error, including a failed
/// background write that hasn't been reported to any process yet. Don't use the file after an error; the call can
/// succeed at the next start. Unreadable pages are not an error, and are left for recovery to report.
pub fn reconcile(file: &File, unconfirmed: impl RangeBounds<u64>) -> io::Result<()> {
    // Sync first, because dirty pages can't be evicted from the page cache.
    file.sync_data()?;
    let start = match unconfirmed.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match unconfirmed.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    reconcile_synced(file, start..end)
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn reconcile_synced(mut file: &File, unconfirmed: Range<u64>) -> io::Result<()> {
    use std::io::{Seek, SeekFrom};

    use rustix::fs::{OFlags, fcntl_getfl};

    use crate::rewrite::rewrite_and_evict;

    if fcntl_getfl(file)?.contains(OFlags::APPEND) {
        let text = "the file is open for appending, so its pages can't be written again";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    // Save the file position and restore it afterwards, because seeking past holes changes it.
    let cursor = file.stream_position()?;
    rewrite_and_evict(file, unconfirmed.start..unconfirmed.end.min(file.metadata()?.len()))?;
    file.seek(SeekFrom::Start(cursor)).map(drop)
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn reconcile_synced(_file: &File, _unconfirmed: Range<u64>) -> io::Result<()> {
    Ok(())
}
