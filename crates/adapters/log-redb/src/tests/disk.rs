//! A database file in memory that can fail and lose power. The other files are real, and lose nothing.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io};

use redb::{BackendError, StorageBackend};
use tempfile::TempDir;

use crate::directory::DATABASE;
use crate::error::OpenError;
use crate::store::{CACHE_BYTES, RedbLog};

#[derive(Clone, Debug)]
pub(super) struct Disk(Arc<Mutex<File>>, Arc<TempDir>);

#[derive(Debug)]
pub(super) struct File {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// Changes and syncs fail after so many.
    pub(super) calls_left: usize,
    pub(super) bytes_written: usize,
    pub(super) syncs: usize,
    /// The pages that were written and not cut off: what a file system allocates.
    pub(super) pages: BTreeSet<u64>,
}

impl Disk {
    pub(super) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        RedbLog::open(&directory).unwrap();
        let cached = fs::read(directory.path().join(DATABASE)).unwrap();
        let durable = cached.clone();
        let pages = BTreeSet::new();
        let file = File { cached, durable, calls_left: usize::MAX, bytes_written: 0, syncs: 0, pages };
        Self(Arc::new(Mutex::new(file)), directory.into())
    }

    pub(super) fn path(&self) -> &Path {
        self.1.path()
    }

    pub(super) fn log(&self) -> Result<RedbLog, OpenError> {
        RedbLog::open_with(self.1.path(), || Ok(self.clone()), 1 << 20)
    }

    /// With a smaller cache, redb writes some pages of a large transaction twice.
    pub(super) fn fully_cached_log(&self) -> RedbLog {
        RedbLog::open_with(self.1.path(), || Ok(self.clone()), CACHE_BYTES).unwrap()
    }

    pub(super) fn uncached_log(&self) -> RedbLog {
        RedbLog::open_with(self.1.path(), || Ok(self.clone()), 0).unwrap()
    }

    pub(super) fn file(&self) -> MutexGuard<'_, File> {
        self.0.lock().unwrap()
    }

    /// Cuts the power. Of the sectors that weren't synced, only the chosen ones reach the disk.
    pub(super) fn tear(&self, survives: impl Fn(usize) -> bool) {
        let File { cached, durable, calls_left, .. } = &mut *self.file();
        if survives(1) {
            resize(durable, cached.len());
        }
        let sectors = durable.chunks_mut(512).zip(cached.chunks(512)).enumerate();
        sectors.filter(|(sector, _)| survives(*sector)).for_each(|(_, (old, new))| old.copy_from_slice(new));
        *cached = durable.clone();
        *calls_left = usize::MAX;
    }

    fn change(&self, change: impl FnOnce(&mut File)) -> Result<(), BackendError> {
        let mut file = self.file();
        file.calls_left = file.calls_left.checked_sub(1).ok_or(io::Error::from(io::ErrorKind::StorageFull))?;
        change(&mut file);
        Ok(())
    }
}

impl StorageBackend for Disk {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file().cached.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(io::Read::read_exact(&mut self.file().cached.get(offset as usize..).unwrap_or_default(), out)?)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.file().pages.retain(|page| *page < length / 4096);
        self.change(|file| resize(&mut file.cached, length as usize))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file().syncs += 1;
        self.change(|file| file.durable.clone_from(&file.cached))
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.file().bytes_written += data.len();
        self.file().pages.extend(offset / 4096..(offset + data.len() as u64).div_ceil(4096));
        self.change(|file| file.cached[offset as usize..][..data.len()].copy_from_slice(data))
    }
}

/// Without optimisation, `Vec::resize` writes one byte at a time.
fn resize(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.append(&mut vec![0; length - bytes.len()]);
}
