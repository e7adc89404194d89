//! A directory in memory that loses power on demand.
//!
//! Synced data survives. For each unsynced sector, file length and file name, a random seed decides whether the old or
//! the new state survives.

use core::panic::{RefUnwindSafe, UnwindSafe};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;

use blockraft_platform::Errno;
use parking_lot::Mutex;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::traits::{Disk, DiskFile};

/// An in-memory `Disk` that can simulate power cuts and I/O errors.
///
/// Clones share the same files.
#[derive(Clone, Debug)]
pub struct MemoryDisk {
    state: Arc<Mutex<MemoryDiskState>>,
}

// Every update leaves the simulated disk consistent, so it may be used after a caught panic.
impl UnwindSafe for MemoryDisk {}
impl RefUnwindSafe for MemoryDisk {}

/// Whether syncs make data durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncBehavior {
    /// Syncs make data durable, as on a real disk.
    #[default]
    Honest,
    /// Syncs report success but make nothing durable. Power-cut tests use this to prove that they detect lost data.
    Swallowed,
}

#[derive(Debug)]
struct MemoryDiskState {
    rng: SplitMix64,
    syncs: SyncBehavior,
    capacity_bytes: u64,
    quota_bytes: u64,
    files: BTreeMap<FileId, FileState>,
    names: BTreeMap<String, FileId>,
    durable_names: BTreeMap<String, FileId>,
    unsynced_names: Vec<(String, Option<FileId>)>,
    next_file: FileId,
    steps: u64,
    power: SimulatedPowerState,
    bad_sectors: Vec<BadSector>,
    counters: DiskCounters,
    #[cfg(test)]
    bytes_read: usize,
    #[cfg(test)]
    peak_bytes: u64,
    open_files: usize,
    open_files_max: usize,
    preferred_page_bytes: Option<NonZeroU32>,
}

/// A simulated bad sector: the next `reads` reads that include the byte at `offset` fail.
#[derive(Debug)]
struct BadSector {
    file: FileId,
    offset: usize,
    reads: u64,
}

/// How much a [`MemoryDisk`] has written and synced so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Bytes written to files.
    pub bytes_written: u64,
    /// The number of file syncs.
    pub syncs: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SimulatedPowerState {
    On,
    /// The power will go off in the middle of the mutating disk operation with this sequence number.
    OffAt(u64),
    Off,
    /// The mutating disk operation with this sequence number will fail, but the power stays on.
    FailsAt(u64),
}

type FileId = u64;

#[derive(Debug, Default)]
struct FileState {
    current: Vec<u8>,
    durable: Vec<u8>,
    dirty_sectors: BTreeSet<usize>,
    allocated: usize,
}

impl MemoryDisk {
    /// Creates an empty directory on a disk without limits.
    ///
    /// The seed decides which unsynced data a power cut loses.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            state: Arc::new(Mutex::new(MemoryDiskState {
                rng: SplitMix64::seed_from_u64(seed),
                syncs: SyncBehavior::Honest,
                capacity_bytes: u64::MAX,
                quota_bytes: u64::MAX,
                files: BTreeMap::new(),
                names: BTreeMap::new(),
                durable_names: BTreeMap::new(),
                unsynced_names: Vec::new(),
                next_file: 0,
                steps: 0,
                power: SimulatedPowerState::On,
                bad_sectors: Vec::new(),
                counters: DiskCounters::default(),
                #[cfg(test)]
                bytes_read: 0,
                #[cfg(test)]
                peak_bytes: 0,
                open_files: 0,
                open_files_max: usize::MAX,
                preferred_page_bytes: None,
            })),
        }
    }

    /// Sets the [preferred page size](DiskFile::preferred_page_bytes) of all files; zero for none.
    #[cfg(test)]
    pub(crate) fn set_preferred_page_bytes(&self, page_bytes: u32) {
        self.state.lock().preferred_page_bytes = NonZeroU32::new(page_bytes);
    }

    /// Limits the total size of all files.
    pub fn set_capacity_bytes(&self, capacity_bytes: u64) {
        self.state.lock().capacity_bytes = capacity_bytes;
    }

    /// Simulates a disk quota: limits the total size of all files, without changing the reported free space.
    #[cfg(test)]
    pub(crate) fn set_quota_bytes(&self, quota_bytes: u64) {
        self.state.lock().quota_bytes = quota_bytes;
    }

    /// Limits the number of open files, like a process's file descriptor limit.
    pub fn set_open_files_max(&self, open_files_max: usize) {
        self.state.lock().open_files_max = open_files_max;
    }

    /// How many files are open.
    #[must_use]
    pub fn open_files(&self) -> usize {
        self.state.lock().open_files
    }

    /// Sets whether syncs really make data durable.
    pub fn set_syncs(&self, syncs: SyncBehavior) {
        self.state.lock().syncs = syncs;
    }

    /// Returns the number of steps so far.
    ///
    /// A step is a call that changes the simulated disk, such as a write or a sync.
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.state.lock().steps
    }

    /// Returns the number of bytes written and of file syncs so far.
    #[must_use]
    pub fn counters(&self) -> DiskCounters {
        self.state.lock().counters
    }

    /// Returns the number of bytes requested by reads, and resets that counter.
    #[cfg(test)]
    pub(crate) fn take_bytes_read(&self) -> usize {
        std::mem::take(&mut self.state.lock().bytes_read)
    }

    /// The highest total size that the files have reached, or tried to reach, so far.
    #[cfg(test)]
    pub(crate) fn peak_bytes(&self) -> u64 {
        self.state.lock().peak_bytes
    }

    /// Lets `steps` more mutating disk operations succeed, and cuts the power in the middle of the next one.
    ///
    /// From then on every call fails.
    pub fn cut_power_after(&self, steps: u64) {
        let mut state = self.state.lock();
        state.power = SimulatedPowerState::OffAt(state.steps + steps);
    }

    /// Lets `steps` more mutating disk operations succeed, and makes the next one fail, perhaps half done.
    ///
    /// After a failed sync of a file, the unsynced data can still be read, but is never written, as on Linux.
    pub fn fail_after(&self, steps: u64) {
        let mut state = self.state.lock();
        state.power = SimulatedPowerState::FailsAt(state.steps + steps);
    }

    /// Turns the power off, if it is on, and then on again.
    ///
    /// Unsynced data is lost at random. Open files must be reopened.
    pub fn power_cycle(&self) {
        self.state.lock().power_cycle();
    }

    /// Flips one bit of a file, as a bad disk would. Returns false if the file doesn't exist or `offset` is past its
    /// end.
    pub fn flip_bit(&self, name: &str, offset: u64, bit: u8) -> bool {
        let mut state = self.state.lock();
        let Some(file) = state.names.get(name).copied() else { return false };
        let Some(file) = state.files.get_mut(&file) else { return false };
        let at = offset as usize;
        let Some(byte) = file.current.get_mut(at) else { return false };
        *byte ^= 1 << (bit % 8);
        if let Some(byte) = file.durable.get_mut(at) {
            *byte ^= 1 << (bit % 8);
        }
        true
    }

    /// Simulates a bad sector: the next `reads` reads that include the byte at `offset` fail. Returns whether the file
    /// exists.
    pub fn fail_reads(&self, name: &str, offset: u64, reads: u64) -> bool {
        let mut state = self.state.lock();
        let Some(file) = state.names.get(name).copied() else { return false };
        state.bad_sectors.push(BadSector { file, offset: offset as usize, reads });
        true
    }

    /// A copy of a file's bytes.
    #[must_use]
    pub fn bytes_of(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state.lock();
        state.names.get(name).and_then(|file| state.files.get(file)).map(|file| file.current.clone())
    }

    /// Creates or replaces a file, durably, so that tests can open files of old versions.
    pub fn set_file(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.state.lock();
        let file = state.new_file(FileState { current: bytes.clone(), durable: bytes, ..FileState::default() });
        state.names.insert(name.to_owned(), file);
        state.durable_names.insert(name.to_owned(), file);
    }
}

impl MemoryDiskState {
    fn coin(&mut self) -> bool {
        self.rng.next_u64() & 1 == 1
    }

    fn powered(&self) -> io::Result<()> {
        if self.power == SimulatedPowerState::Off { Err(io::Error::other("the power is off")) } else { Ok(()) }
    }

    /// Counts one mutating disk operation, and decides whether it succeeds or hits an injected failure.
    fn step(&mut self) -> io::Result<DiskOperationOutcome> {
        self.powered()?;
        let number = self.steps;
        self.steps += 1;
        Ok(match self.power {
            SimulatedPowerState::OffAt(at) if number >= at => {
                self.power = SimulatedPowerState::Off;
                DiskOperationOutcome::Breaks
            }
            SimulatedPowerState::FailsAt(at) if number == at => DiskOperationOutcome::Breaks,
            SimulatedPowerState::On
            | SimulatedPowerState::Off
            | SimulatedPowerState::OffAt(_)
            | SimulatedPowerState::FailsAt(_) => DiskOperationOutcome::GoesThrough,
        })
    }

    fn new_file(&mut self, file: FileState) -> FileId {
        let id = self.next_file;
        self.next_file += 1;
        self.files.insert(id, file);
        id
    }

    fn set_name(&mut self, name: &str, file: Option<FileId>) {
        match file {
            Some(file) => drop(self.names.insert(name.to_owned(), file)),
            None => drop(self.names.remove(name)),
        }
        self.unsynced_names.push((name.to_owned(), file));
    }

    fn sync_names(&mut self) {
        self.durable_names = self.names.clone();
        self.unsynced_names.clear();
    }

    fn used_bytes(&self) -> u64 {
        let files = self.names.values().filter_map(|file| self.files.get(file));
        files.map(|file| file.current.len().max(file.allocated) as u64).sum()
    }

    fn power_cycle(&mut self) {
        // Choose how many of the unsynced directory changes survive the power cut. A file system's journal keeps them
        // in order, so the survivors are the oldest ones.
        let survive = (self.rng.next_u64() as usize) % (self.unsynced_names.len() + 1);
        for (name, file) in std::mem::take(&mut self.unsynced_names).into_iter().take(survive) {
            match file {
                Some(file) => drop(self.durable_names.insert(name, file)),
                None => drop(self.durable_names.remove(&name)),
            }
        }
        self.names = self.durable_names.clone();
        let ids: Vec<FileId> = self.files.keys().copied().collect();
        for id in ids {
            let Some(mut file) = self.files.remove(&id) else { continue };
            if !self.names.values().any(|named| *named == id) {
                continue;
            }
            self.tear(&mut file);
            // Give the file a new ID, so that handles opened before the power cut become invalid.
            let renewed = self.new_file(file);
            for names in [&mut self.names, &mut self.durable_names] {
                names.values_mut().filter(|named| **named == id).for_each(|named| *named = renewed);
            }
        }
        self.power = SimulatedPowerState::On;
    }

    /// Applies a power cut to `file`: randomly keeps or loses each unsynced sector and any unsynced change of length.
    fn tear(&mut self, file: &mut FileState) {
        let old = file.durable.len();
        let new = file.current.len();
        let between = old.min(new) + (self.rng.next_u64() as usize) % (old.abs_diff(new) + 1);
        let length = if self.coin() { new } else { between };
        let mut survivor = file.durable.clone();
        survivor.resize(length, 0);
        for sector in std::mem::take(&mut file.dirty_sectors) {
            if self.coin() {
                copy_sector(&file.current, &mut survivor, sector);
            }
        }
        file.current = survivor.clone();
        file.durable = survivor;
        file.allocated = 0;
    }
}

enum DiskOperationOutcome {
    GoesThrough,
    /// The disk operation fails, possibly after doing part of its work.
    Breaks,
}

impl DiskOperationOutcome {
    fn conclude(self) -> io::Result<()> {
        match self {
            Self::GoesThrough => Ok(()),
            Self::Breaks => Err(io::Error::other("injected fault")),
        }
    }
}

impl Disk for MemoryDisk {
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        state.try_descriptors()?;
        state.step()?.conclude()?;
        if state.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = state.new_file(FileState::default());
        state.set_name(name, Some(file));
        state.open_files += 1;
        Ok(Arc::new(MemoryFile { state: self.state.clone(), file }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.state.lock();
        state.powered()?;
        state.try_descriptors()?;
        let file = *state.names.get(name).ok_or(io::ErrorKind::NotFound)?;
        state.open_files += 1;
        Ok(Arc::new(MemoryFile { state: self.state.clone(), file }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.step()?.conclude()?;
        if !state.names.contains_key(name) {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.set_name(name, None);
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.state.lock();
        state.powered()?;
        Ok(state.names.keys().cloned().collect())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        state.step()?.conclude()?;
        if state.syncs == SyncBehavior::Honest {
            state.sync_names();
        }
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let state = self.state.lock();
        state.powered()?;
        Ok(state.capacity_bytes.saturating_sub(state.used_bytes()))
    }

    fn random(&self) -> [u8; 8] {
        self.state.lock().rng.next_u64().to_le_bytes()
    }
}

#[derive(Debug)]
struct MemoryFile {
    state: Arc<Mutex<MemoryDiskState>>,
    file: FileId,
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        self.state.lock().open_files -= 1;
    }
}

impl MemoryDiskState {
    fn file(&mut self, file: FileId) -> io::Result<&mut FileState> {
        self.files.get_mut(&file).ok_or_else(|| io::Error::other("the file was opened before the power went off"))
    }

    /// Fails with `EMFILE` if `open_files_max` files are open already.
    fn try_descriptors(&self) -> io::Result<()> {
        if self.open_files < self.open_files_max { Ok(()) } else { Err(Errno::MFILE.into()) }
    }

    /// Refuses a read that touches a bad sector.
    fn try_sectors(&mut self, file: FileId, range: Range<usize>) -> io::Result<()> {
        let touched = |bad: &&mut BadSector| bad.file == file && bad.reads > 0 && range.contains(&bad.offset);
        match self.bad_sectors.iter_mut().find(touched) {
            Some(bad) => {
                bad.reads -= 1;
                Err(Errno::IO.into())
            }
            None => Ok(()),
        }
    }

    /// Fails if the disk has too little space for the file to grow to `to` bytes.
    fn make_space(&mut self, file: FileId, to: usize) -> io::Result<()> {
        let used_bytes = self.used_bytes();
        let free_bytes = self.capacity_bytes.saturating_sub(used_bytes);
        let file = self.file(file)?;
        let more = to.saturating_sub(file.current.len().max(file.allocated));
        #[cfg(test)]
        {
            self.peak_bytes = self.peak_bytes.max(used_bytes + more as u64);
        }
        if more as u64 > self.quota_bytes.saturating_sub(used_bytes) {
            return Err(Errno::DQUOT.into());
        }
        if more as u64 > free_bytes { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

impl DiskFile for MemoryFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut state = self.state.lock();
        state.powered()?;
        #[cfg(test)]
        {
            state.bytes_read += buffer.len();
        }
        state.try_sectors(self.file, offset as usize..offset as usize + buffer.len())?;
        let file = state.file(self.file)?;
        let rest = file.current.get(offset as usize..).unwrap_or_default();
        let read = rest.len().min(buffer.len());
        if let (Some(to), Some(from)) = (buffer.get_mut(..read), rest.get(..read)) {
            to.copy_from_slice(from);
        }
        Ok(read)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let step = state.step()?;
        let from = offset as usize;
        let to = offset as usize + bytes.len();
        state.make_space(self.file, to)?;
        let file = state.file(self.file)?;
        if file.current.len() < to {
            file.current.resize(to, 0);
        }
        if let Some(target_bytes) = file.current.get_mut(from..to) {
            target_bytes.copy_from_slice(bytes);
        }
        file.dirty_sectors.extend(from / SECTOR_BYTES..to.div_ceil(SECTOR_BYTES));
        state.counters.bytes_written += bytes.len() as u64;
        step.conclude()
    }

    fn preferred_page_bytes(&self) -> Option<NonZeroU32> {
        self.state.lock().preferred_page_bytes
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let step = state.step()?;
        if matches!(step, DiskOperationOutcome::Breaks) && state.power != SimulatedPowerState::Off {
            // Simulate a kernel after a failed sync: pages that couldn't be written count as clean, and no later sync
            // writes them.
            state.file(self.file)?.dirty_sectors.clear();
        }
        step.conclude()?;
        state.counters.syncs += 1;
        if state.syncs == SyncBehavior::Swallowed {
            return Ok(());
        }
        let file = state.file(self.file)?;
        file.durable.resize(file.current.len(), 0);
        for sector in std::mem::take(&mut file.dirty_sectors) {
            copy_sector(&file.current, &mut file.durable, sector);
        }
        Ok(())
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        state.step()?.conclude()?;
        let to = (offset + length) as usize;
        state.make_space(self.file, to)?;
        let file = state.file(self.file)?;
        file.allocated = file.allocated.max(to);
        Ok(())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        state.step()?.conclude()?;
        let file = state.file(self.file)?;
        file.current.truncate(length as usize);
        file.allocated = 0;
        // Mark the truncated sectors as dirty, so that they hold zeroes instead of their old data if the file grows
        // again.
        file.dirty_sectors.extend(length as usize / SECTOR_BYTES..file.durable.len().div_ceil(SECTOR_BYTES));
        Ok(())
    }

    fn length(&self) -> io::Result<u64> {
        let mut state = self.state.lock();
        state.powered()?;
        Ok(state.file(self.file)?.current.len() as u64)
    }
}

/// Copies one sector from `from` to `to`. Bytes of the sector past the end of `from` are set to zero.
fn copy_sector(from: &[u8], to: &mut [u8], sector: usize) {
    let start = sector * SECTOR_BYTES;
    let Some(to) = to.get_mut(start..).map(|rest| rest.split_at_mut(rest.len().min(SECTOR_BYTES)).0) else { return };
    let from = from.get(start..).unwrap_or_default();
    let common = from.len().min(to.len());
    let (copied, beyond) = to.split_at_mut(common);
    copied.copy_from_slice(from.get(..common).unwrap_or_default());
    beyond.fill(0);
}

/// The size that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
