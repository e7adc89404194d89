//! A file in memory that can fail and lose power, and sample batches.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use blockraft_table::table::{Pair, ReadError};
use blockraft_table::{Change, KeyRange, Table, WriteBatch};
use redb::{BackendError, StorageBackend};

use crate::table::RedbTable;

#[derive(Clone, Debug)]
pub(super) struct Disk(Arc<Mutex<File>>);

#[derive(Debug)]
pub(super) struct File {
    pub(super) cached: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// Changes and syncs fail after so many.
    pub(super) calls_left: usize,
}

impl Disk {
    pub(super) fn new() -> Self {
        let disk = Self::holding(&[]);
        RedbTable::create(disk.clone()).unwrap();
        disk
    }

    pub(super) fn holding(bytes: &[u8]) -> Self {
        Self(Arc::new(Mutex::new(File { cached: bytes.to_vec(), durable: bytes.to_vec(), calls_left: usize::MAX })))
    }

    /// The cache is so small that unflushed pages reach the file.
    pub(super) fn table(&self) -> io::Result<RedbTable> {
        RedbTable::open_with(self.clone(), 16 << 10)
    }

    pub(super) fn file(&self) -> MutexGuard<'_, File> {
        self.0.lock().unwrap()
    }

    /// The disk after a power cut. Of the sectors that weren't synced, only the chosen ones were written.
    pub(super) fn torn(&self, survives: impl Fn(usize) -> bool) -> Self {
        let file = self.file();
        let mut bytes = file.durable.clone();
        if survives(1) {
            resize(&mut bytes, file.cached.len());
        }
        let sectors = bytes.chunks_mut(512).zip(file.cached.chunks(512)).enumerate();
        sectors.filter(|(sector, _)| survives(*sector)).for_each(|(_, (old, new))| old.copy_from_slice(new));
        Self::holding(&bytes)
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
        self.change(|file| resize(&mut file.cached, length as usize))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(|file| file.durable.clone_from(&file.cached))
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(|file| file.cached[offset as usize..][..data.len()].copy_from_slice(data))
    }
}

/// Without optimisation, `Vec::resize` writes one byte at a time.
fn resize(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.append(&mut vec![0; length - bytes.len()]);
}

/// Keys that lie between those of the other batches.
pub(super) fn batch(number: u8) -> WriteBatch {
    WriteBatch { changes: pairs(number).map(|(key, value)| Change::Set { key, value }).collect() }
}

pub(super) fn expected(batches: u8) -> Vec<Pair> {
    let mut pairs: Vec<Pair> = (0..batches).flat_map(pairs).collect();
    pairs.sort();
    pairs
}

pub(super) fn content(table: &RedbTable) -> Result<Vec<Pair>, ReadError> {
    table.view().scan(KeyRange { first: b"", end: b"\xff" }, usize::MAX)
}

fn pairs(batch: u8) -> impl Iterator<Item = Pair> {
    (0..12).map(move |key| (vec![key, batch], vec![key ^ batch; 400]))
}
