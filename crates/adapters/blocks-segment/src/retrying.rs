//! Reads a segment file during recovery, when a read error must not be mistaken for damage.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::disk::DiskFile;

/// A file that retries failed reads, and remembers whether an error persisted.
#[derive(Debug)]
pub(crate) struct RetryingFile {
    file: Arc<dyn DiskFile>,
    has_failed: AtomicBool,
}

impl RetryingFile {
    pub(crate) fn new(file: Arc<dyn DiskFile>) -> Self {
        Self { file, has_failed: AtomicBool::new(false) }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    pub(crate) fn into_inner(self) -> Arc<dyn DiskFile> {
        self.file
    }
}

impl DiskFile for RetryingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        for _ in 1..READS_MAX {
            if let Ok(read) = self.file.read_at(buffer, offset) {
                return Ok(read);
            }
        }
        self.file.read_at(buffer, offset).inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(bytes, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        self.file.allocate(offset, length)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.truncate(length)
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }
}

const READS_MAX: usize = 3;
