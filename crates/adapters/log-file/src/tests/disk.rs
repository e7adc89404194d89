//! A directory in memory with a page cache, failing operations and power cuts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::sync::Arc;

use blockraft_log::directory::{LogFileHandle, LogFileSystem};
use parking_lot::{Mutex, MutexGuard};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use crate::appender::AppenderOptions;
use crate::error::OpenError;
use crate::frame::ChecksumSalt;
use crate::store::FileLog;

pub(super) type Files = BTreeMap<String, Vec<u8>>;

#[derive(Clone, Debug)]
pub(super) struct Disk(Arc<Mutex<State>>);

#[derive(Debug)]
pub(super) struct State {
    inodes: Vec<Inode>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// Each holds the changes of names that become durable together.
    unsynced_names: Vec<Vec<(String, Option<usize>)>>,
    random: SplitMix64,
    /// The number of operations that succeed before one fails.
    pub(super) fails_after: Option<u64>,
    /// No file can grow or be created.
    pub(super) is_full: bool,
    pub(super) defect: Option<Defect>,
    /// The writes and syncs of segments.
    pub(super) calls: Vec<Call>,
}

/// For negative controls: a call that does nothing, as if the log had omitted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    FileSync,
    DirectorySync,
    Reconcile,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    /// Has the address of each part.
    Write(Vec<usize>),
    Sync {
        changes_length: bool,
    },
}

#[derive(Debug, Default)]
struct Inode {
    cached: Vec<u8>,
    durable: Vec<u8>,
    dirty_sectors: BTreeSet<usize>,
}

impl Inode {
    /// Writes the length and the dirty sectors that `is_chosen` picks, and forgets that the others are dirty.
    fn flush(&mut self, mut is_chosen: impl FnMut() -> bool) {
        if is_chosen() {
            self.durable.resize(self.cached.len(), if is_chosen() { 0 } else { 0xA5 });
        }
        let length = self.cached.len().min(self.durable.len());
        for sector in std::mem::take(&mut self.dirty_sectors).into_iter().filter(|_| is_chosen()) {
            let range = (sector * SECTOR).min(length)..((sector + 1) * SECTOR).min(length);
            self.durable[range.clone()].copy_from_slice(&self.cached[range]);
        }
    }
}

impl State {
    fn operate(&mut self) -> io::Result<()> {
        let fails = self.fails_after == Some(0);
        self.fails_after = self.fails_after.and_then(|left| left.checked_sub(1));
        if fails { Err(io::Error::other("an injected failure")) } else { Ok(()) }
    }

    fn change_names(&mut self, changes: Vec<(String, Option<usize>)>) {
        apply(&mut self.names, &changes);
        self.unsynced_names.push(changes);
    }

    fn flush_some(&mut self, inode: usize) {
        // Mostly complete writes are the ones that are hard to tell from intact ones.
        let odds = [2, 2, 10, u64::MAX][self.random.next_u32() as usize % 4];
        self.inodes[inode].flush(|| !self.random.next_u64().is_multiple_of(odds));
    }
}

fn apply(names: &mut BTreeMap<String, usize>, changes: &[(String, Option<usize>)]) {
    for (name, inode) in changes {
        names.remove(name);
        names.extend(inode.map(|inode| (name.clone(), inode)));
    }
}

impl Disk {
    pub(super) fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            inodes: Vec::new(),
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            unsynced_names: Vec::new(),
            random: SplitMix64::seed_from_u64(seed),
            fails_after: None,
            is_full: false,
            defect: None,
            calls: Vec::new(),
        })))
    }

    pub(super) fn with_files(files: &Files) -> Self {
        let disk = Self::new(0);
        files.iter().for_each(|(name, content)| disk.create(name, content).unwrap());
        disk.sync().unwrap();
        disk
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(super) fn files(&self) -> Files {
        let state = self.state();
        state.names.iter().map(|(name, inode)| (name.clone(), state.inodes[*inode].cached.clone())).collect()
    }

    pub(super) fn open_log(&self, segment_bytes: u64) -> Result<FileLog, OpenError> {
        self.open_tuned(AppenderOptions { segment_bytes, ..AppenderOptions::default() })
    }

    pub(super) fn open_tuned(&self, tuning: AppenderOptions) -> Result<FileLog, OpenError> {
        let salt = |first: u64| ChecksumSalt(first.wrapping_mul(0x9E37_79B9_7F4A_7C15));
        FileLog::open_with(Arc::new(self.clone()), AppenderOptions { salt, ..tuning })
    }

    /// Keeps a random part of the unsynced sectors, lengths and names.
    pub(super) fn cut_power(&self) {
        let state = &mut *self.state();
        for changes in std::mem::take(&mut state.unsynced_names) {
            if state.random.next_u32().is_multiple_of(2) {
                apply(&mut state.durable_names, &changes);
            }
        }
        state.names = state.durable_names.clone();
        for inode in 0..state.inodes.len() {
            state.flush_some(inode);
            state.inodes[inode].cached = state.inodes[inode].durable.clone();
        }
    }
}

impl LogFileSystem for Disk {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(self.state().names.keys().rev().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn LogFileHandle>> {
        let inode = *self.state().names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Box::new(File { disk: self.clone(), inode, is_segment: name.ends_with(".segment") }))
    }

    fn read(&self, name: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        let state = self.state();
        let inode = *state.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(state.inodes[inode].cached.iter().copied().take(bytes_max as usize).collect())
    }

    fn create(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        if state.is_full {
            return Err(io::ErrorKind::StorageFull.into());
        }
        state.operate()?;
        let inode = state.inodes.len();
        state.inodes.push(Inode::default());
        state.change_names(vec![(name.into(), Some(inode))]);
        drop(state);
        let file = File { disk: self.clone(), inode, is_segment: false };
        file.write_at(&mut [IoSlice::new(content)], 0)?;
        file.sync()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        state.operate()?;
        let inode = state.names[from];
        state.change_names(vec![(from.into(), None), (to.into(), Some(inode))]);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.operate()?;
        state.change_names(vec![(name.into(), None)]);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state();
        state.operate()?;
        if state.defect != Some(Defect::DirectorySync) {
            state.durable_names = state.names.clone();
            state.unsynced_names.clear();
        }
        Ok(())
    }
}

#[derive(Debug)]
struct File {
    disk: Disk,
    inode: usize,
    is_segment: bool,
}

impl LogFileHandle for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.disk.state().inodes[self.inode].cached.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let state = self.disk.state();
        let bytes = state.inodes[self.inode].cached.get(offset as usize..offset as usize + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        let state = &mut *self.disk.state();
        if self.is_segment {
            state.calls.push(Call::Write(parts.iter().map(|part| part.as_ptr().addr()).collect()));
        }
        let mut bytes = parts.iter().map(|part| &**part).collect::<Vec<_>>().concat();
        let offset = offset as usize;
        let mut result = state.operate();
        if result.is_err() && offset + bytes.len() > SECTOR {
            bytes.truncate(state.random.next_u32() as usize % bytes.len());
        }
        let inode = &mut state.inodes[self.inode];
        if state.is_full && inode.cached.len() < offset + bytes.len() {
            bytes.truncate(inode.cached.len() - offset);
            result = Err(io::ErrorKind::StorageFull.into());
        }
        let end = offset + bytes.len();
        inode.cached.resize(inode.cached.len().max(end), 0);
        inode.cached[offset..end].copy_from_slice(&bytes);
        inode.dirty_sectors.extend(offset / SECTOR..end.div_ceil(SECTOR));
        result
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let mut state = self.disk.state();
        state.operate()?;
        state.inodes[self.inode].cached.truncate(length as usize);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let state = &mut *self.disk.state();
        // Like Linux, a failed sync leaves the pages that it didn't write clean and cached.
        state.operate().inspect_err(|_| state.flush_some(self.inode))?;
        let inode = &mut state.inodes[self.inode];
        if self.is_segment {
            state.calls.push(Call::Sync { changes_length: inode.cached.len() != inode.durable.len() });
        }
        if !(self.is_segment && state.defect == Some(Defect::FileSync)) {
            inode.flush(|| true);
        }
        Ok(())
    }

    fn reconcile(&self) -> io::Result<()> {
        let mut state = self.disk.state();
        if state.defect != Some(Defect::Reconcile) {
            let inode = &mut state.inodes[self.inode];
            inode.dirty_sectors.extend(0..inode.cached.len().div_ceil(SECTOR));
        }
        drop(state);
        self.sync()
    }
}

const SECTOR: usize = 512;
