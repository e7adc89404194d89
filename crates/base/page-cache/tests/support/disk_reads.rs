//! Checks with the kernel's I/O counters that a call reads from the disk, and not from the page cache.
#![expect(clippy::unwrap_used, reason = "clippy knows only the functions marked as tests, not what they call")]

use std::fs::{self, File};
use std::path::Path;

use rustix::fs::{Advice, fadvise};
use tempfile::TempDir;

/// A directory on the file system of the build, since /tmp may be memory.
pub(crate) fn directory() -> TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

/// Asserts that `open` reads at least `bytes` from the disk, although the file at `path` is cached.
///
/// Some file systems, such as tmpfs, never read from a disk. There, `open` must not do so either.
pub(crate) fn assert_bypasses_cache(path: &Path, bytes: u64, open: impl Fn()) {
    let read = || drop(fs::read(path).unwrap());
    // The first call also loads its own code from the disk.
    open();
    read();
    assert!(disk_bytes(read) < bytes, "the negative control failed: a plain read didn't use the cache");
    let opening = disk_bytes(open);

    let file = File::open(path).unwrap();
    file.sync_all().unwrap();
    fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    let uncached = disk_bytes(read);
    assert_eq!(bytes <= opening, bytes <= uncached, "opening read {opening} bytes, and an uncached read {uncached}");
}

/// The bytes that this thread reads from disks during `call`.
fn disk_bytes(call: impl FnOnce()) -> u64 {
    let total = || -> u64 {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("read_bytes: ")).unwrap().parse().unwrap()
    };
    let before = total();
    call();
    total() - before
}
