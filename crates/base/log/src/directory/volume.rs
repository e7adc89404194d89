//! The file operations of a log, as traits, so that tests can cut the power between any two of them.

use std::fmt::Debug;
use std::io::{self, IoSlice};

/// The files in one directory. Creating, renaming or removing a file is durable only after [`sync`](Self::sync).
pub trait LogFileSystem: Debug + Send + Sync {
    /// The names of all files and subdirectories.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Opens an existing file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Box<dyn LogFileHandle>>;

    /// Reads the first `bytes_max` bytes of a file, or all of a shorter one. Needs no write permission.
    fn read(&self, name: &str, bytes_max: u64) -> io::Result<Vec<u8>>;

    /// Creates or overwrites a file, and syncs its content.
    fn create(&self, name: &str, content: &[u8]) -> io::Result<()>;

    /// Renames a file, and replaces `to` atomically.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Deletes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Syncs the directory, which makes its entries durable.
    fn sync(&self) -> io::Result<()>;
}

/// An open file. One thread at a time may change it, while any number of threads read.
pub trait LogFileHandle: Debug + Send + Sync {
    /// The length in bytes.
    fn length(&self) -> io::Result<u64>;

    /// Fills `buffer`, or fails with `UnexpectedEof`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Writes all `parts`, one after the other.
    fn write_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;

    /// Shortens the file.
    fn truncate(&self, length: u64) -> io::Result<()>;

    /// Makes the content and the length durable.
    fn sync(&self) -> io::Result<()>;

    /// Ensures that everything that can be read from the file is also durable, even after a failed sync: see
    /// `blockraft-page-cache`.
    fn reconcile(&self) -> io::Result<()>;
}
