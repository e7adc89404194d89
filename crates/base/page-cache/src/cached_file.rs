//! The operations on a file and its cached pages, on Linux.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;

use rustix::fs::{Advice, SeekFrom, fadvise, seek};
use rustix::io::Errno;

/// A file behind a page cache. Tests implement it to make syncs fail.
pub(crate) trait CachedFile {
    /// Fills `buffer`.
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    /// Drops clean pages from the cache. Without a `length`, the range extends to the end of the file.
    fn evict(&self, offset: u64, length: Option<NonZeroU64>) -> io::Result<()>;

    /// The first offset from `offset` on that isn't known to be in a hole.
    fn next_data(&self, offset: u64) -> Option<u64>;
}

impl CachedFile for File {
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn evict(&self, offset: u64, length: Option<NonZeroU64>) -> io::Result<()> {
        match fadvise(self, offset, length, Advice::DontNeed) {
            // A sandbox that forbids the call must not prevent every start.
            Ok(()) | Err(Errno::NOSYS | Errno::PERM) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn next_data(&self, offset: u64) -> Option<u64> {
        match seek(self, SeekFrom::Data(offset)) {
            Ok(data) => Some(data.max(offset)),
            Err(Errno::NXIO) => None,
            Err(_) => Some(offset),
        }
    }
}
