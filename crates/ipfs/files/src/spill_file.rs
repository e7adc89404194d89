//! A temporary file for the state of a walk that doesn't fit in memory.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};

/// An anonymous temporary file. It is never synced, so reads and writes normally only touch the page cache.
#[derive(Debug)]
pub(crate) struct SpillFile(File);

impl SpillFile {
    /// Creates a sparse, zero-filled temporary file that is `bytes` long.
    pub(crate) fn new(bytes: u64) -> io::Result<Self> {
        tempfile::tempfile().and_then(|file| file.set_len(bytes).map(|()| Self(file))).map_err(with_advice)
    }

    pub(crate) fn read_at(&mut self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.0.seek(SeekFrom::Start(offset)).and_then(|_| self.0.read_exact(bytes)).map_err(with_advice)
    }

    pub(crate) fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.seek(SeekFrom::Start(offset)).and_then(|_| self.0.write_all(bytes)).map_err(with_advice)
    }
}

fn with_advice(error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("a large DAG needs a writable TMPDIR with free space: {error}"))
}
