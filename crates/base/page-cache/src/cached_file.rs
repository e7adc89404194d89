//! The operations on a file and its cached pages, on Linux.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;

use rustix::fs::{Advice, SeekFrom, fadvise, seek};
use rustix::io::Errno;

/// A file whose reads and writes go through a page cache. Tests implement this trait to make syncs fail.
pub(crate) trait CachedFile {
    /// Reads exactly enough bytes to fill `buffer`, starting at `offset`.
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    /// Drops clean pages from the cache. Without a `length`, the range extends to the end of the file.
    fn evict(&self, offset: u64, length: Option<NonZeroU64>) -> io::Result<()>;

    /// Skips holes in a sparse file: returns the first offset at or after `offset` that may contain data, or `None` if
    /// no data follows.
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
            // Ignore the error if a sandbox forbids `fadvise`; otherwise the node could never start there.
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
