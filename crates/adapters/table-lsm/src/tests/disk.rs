//! A directory in memory that can fail, fill up and lose power.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::thread::{self, ThreadId};

use blockraft_platform::Errno;
use blockraft_table::TableDiskSpace;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::storage::{FileName, Storage};
use crate::table::LsmTable;
use crate::tests::inputs::Random;
use crate::tree::{Tree, TreeSizes};

#[derive(Clone, Debug, Default)]
pub(super) struct Disk(Arc<Mutex<DiskState>>);

#[derive(Clone, Debug, Default)]
pub(super) struct DiskState {
    entries: BTreeMap<FileName, DirectoryEntry>,
    /// The number of calls so far that change or sync something.
    pub(super) calls: usize,
    /// The numbers of the calls that fail.
    pub(super) failing_calls: std::ops::Range<usize>,
    /// The error of those calls, if it matters.
    pub(super) errno: Option<Errno>,
    /// The next `failing_reads` reads that include this offset of this file fail.
    pub(super) bad_sector: Option<(FileName, u64)>,
    pub(super) failing_reads: usize,
    pub(super) ignores_syncs: bool,
    pub(super) volume_bytes: Option<usize>,
    /// The space that other programs use.
    pub(super) foreign_bytes: usize,
    pub(super) peak_bytes: usize,
    pub(super) written_bytes: usize,
    pub(super) reads: usize,
    /// The thread that created the latest file.
    pub(super) last_writer: Option<ThreadId>,
}

#[derive(Clone, Debug)]
struct DirectoryEntry {
    /// What the name may refer to after a power cut. The last one is current.
    versions: Vec<Option<FileContents>>,
    /// Whether the next sync writes the entry. As on Linux, a failed sync clears this.
    is_dirty: bool,
}

#[derive(Clone, Debug)]
struct FileContents {
    bytes: Bytes,
    is_synced: bool,
}

impl Disk {
    pub(super) fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock()
    }

    /// A table that does nothing in the background, since its write buffer never fills. Flush it through its tree.
    pub(super) fn table(&self) -> io::Result<LsmTable> {
        self.table_with(TreeSizes { buffer_bytes: 1 << 28, ..SMALL })
    }

    pub(super) fn table_with(&self, sizes: TreeSizes) -> io::Result<LsmTable> {
        Tree::open(Arc::new(self.clone()), sizes).map(LsmTable::on)
    }

    pub(super) fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.state().clone())))
    }

    /// The disk after a power cut: each name has any of its unsynced versions, and unsynced files are torn.
    pub(super) fn after_power_cut(&self, random: &mut Random) -> Self {
        let disk = Self::default();
        for (name, entry) in &self.state().entries {
            let Some(file) = &entry.versions[random.below(entry.versions.len())] else { continue };
            let length = if file.is_synced { file.bytes.len() } else { random.below(file.bytes.len() + 1) };
            disk.create(*name, &file.bytes[..length]).unwrap();
        }
        disk.sync().unwrap();
        disk
    }
}

impl DiskState {
    pub(super) fn used_bytes(&self) -> usize {
        self.entries.keys().filter_map(|name| self.file(*name).ok()).map(|file| file.bytes.len()).sum()
    }

    fn free_bytes(&self) -> Option<usize> {
        Some(self.volume_bytes?.saturating_sub(self.used_bytes() + self.foreign_bytes))
    }

    fn file(&self, name: FileName) -> io::Result<&FileContents> {
        self.entries.get(&name).and_then(|entry| entry.versions.last()?.as_ref()).ok_or(ErrorKind::NotFound.into())
    }

    fn set(&mut self, name: FileName, file: Option<FileContents>) {
        let entry = self.entries.entry(name).or_insert(DirectoryEntry { versions: vec![None], is_dirty: true });
        entry.versions.push(file);
        entry.is_dirty = true;
    }

    fn call(&mut self) -> io::Result<()> {
        self.calls += 1;
        if self.failing_calls.contains(&(self.calls - 1)) {
            return Err(self.errno.map_or_else(|| io::Error::other("injected failure"), io::Error::from));
        }
        Ok(())
    }
}

impl Storage for Disk {
    fn list(&self) -> io::Result<Vec<FileName>> {
        let state = self.state();
        Ok(state.entries.keys().copied().filter(|name| state.file(*name).is_ok()).collect())
    }

    fn create(&self, name: FileName, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        let length = bytes.len().min(state.free_bytes().unwrap_or(usize::MAX));
        let result = if length < bytes.len() { Err(ErrorKind::StorageFull.into()) } else { state.call() };
        state.set(
            name,
            Some(FileContents { bytes: Bytes::copy_from_slice(&bytes[..length]), is_synced: result.is_ok() }),
        );
        state.written_bytes += length;
        state.last_writer = Some(thread::current().id());
        state.peak_bytes = state.peak_bytes.max(state.used_bytes());
        result
    }

    fn read(&self, name: FileName) -> io::Result<Vec<u8>> {
        Ok(self.state().file(name)?.bytes.to_vec())
    }

    fn read_exact_at(&self, name: FileName, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut state = self.state();
        state.reads += 1;
        let offsets = offset..offset + buffer.len() as u64;
        if state.failing_reads > 0 && state.bad_sector.is_some_and(|(file, at)| file == name && offsets.contains(&at)) {
            state.failing_reads -= 1;
            return Err(Errno::IO.into());
        }
        state.file(name)?.bytes.get(offset as usize..).unwrap_or_default().read_exact(buffer)
    }

    fn rename(&self, from: FileName, to: FileName) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        let file = state.file(from)?.clone();
        state.set(to, Some(file));
        state.set(from, None);
        Ok(())
    }

    fn remove(&self, name: FileName) -> io::Result<()> {
        let mut state = self.state();
        state.call()?;
        state.file(name)?;
        state.set(name, None);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state();
        let result = state.call();
        let is_durable = result.is_ok() && !state.ignores_syncs;
        state.entries.retain(|_, entry| {
            if core::mem::take(&mut entry.is_dirty) && is_durable {
                entry.versions.drain(..entry.versions.len() - 1);
            }
            entry.versions.iter().any(Option::is_some)
        });
        result
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let state = self.state();
        let mut space = TableDiskSpace::default();
        space.volume_bytes = state.volume_bytes? as u64;
        space.free_bytes = state.free_bytes()? as u64;
        Some(space)
    }
}

/// So small that a few batches cause flushes, compactions of several steps, and cache evictions.
pub(super) const SMALL: TreeSizes = TreeSizes { cache_bytes: 32 << 10, buffer_bytes: 16 << 10, file_bytes_max: 10_000 };
