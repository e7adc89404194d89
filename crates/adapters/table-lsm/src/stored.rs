//! The runs on disk: recovery, flushes and compaction.
//!
//! Each change writes and syncs new files, syncs the directory, replaces the manifest, and only then deletes old files.
//! No file is changed after its sync, and none is used if its sync failed, so the page cache never needs reconciling.
//!
//! A compaction proceeds in key order, one output file per step. Each step is a change of its own, which moves a key
//! range from the input runs to the output run. So it needs little free space, frees its inputs as it goes, and lets
//! flushes and smaller compactions run between its steps.

use std::collections::HashSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use blockraft_platform::is_device_error;

use crate::buffer::WriteBuffer;
use crate::encoding::damaged;
use crate::file::{BuiltFile, DiskFile, FileStore, SortedFile};
use crate::manifest;
use crate::merge::merge_step;
use crate::policy::{file_bytes, has_space_for_step, is_full_compaction_due, tier_start};
use crate::run::{FileSlice, Run, candidate_bytes, may_contain};
use crate::storage::{FileName, Storage, is_out_of_space};

pub(crate) struct StoredRuns {
    store: Arc<FileStore>,
    /// What the manifest lists. A run may be empty while it is part of a compaction.
    runs: Vec<Run>,
    /// The positions of the runs of each unfinished compaction: its output, followed by its inputs. Each compaction has
    /// only newer runs than the one before it, and finishes first, so the positions stay valid.
    compactions: Vec<Range<usize>>,
    /// Whether a compaction of all runs has begun since the last flush.
    is_fully_compacted: bool,
    is_full_compaction_requested: bool,
    /// An upper bound on the size of the entries that tombstones hide, or `usize::MAX` if none is known.
    hidden_bytes_max: usize,
    next_file_id: u64,
    file_bytes_max: usize,
}

impl StoredRuns {
    /// Opens the table, or creates it if the directory has none of its files.
    pub(crate) fn open(store: Arc<FileStore>, file_bytes_max: usize) -> io::Result<Self> {
        let storage = &*store.storage;
        let names = storage.list()?;
        let has_manifest = names.contains(&FileName::Manifest);
        if !has_manifest && has_table(&names) {
            return Err(damaged("the manifest is missing, or the directory belongs to another database"));
        }
        let manifest = if has_manifest { storage.read(FileName::Manifest)? } else { manifest::encode(&[]) };
        let runs = manifest::open_runs(&manifest, &store)?;
        // After a failed sync of the directory, the disk may still have the previous manifest, and another sync alone
        // may not write anything. So replace the manifest before relying on it. A table on a full volume must open
        // anyway, so that data can be deleted.
        match write_new_manifest(storage, &manifest) {
            Err(error) if has_manifest && is_out_of_space(&error) => storage.sync()?,
            written => written.and_then(|()| install_new_manifest(storage))?,
        }
        let needed = file_ids(&runs);
        let mut next_file_id = 1;
        for name in names {
            let FileName::Sorted(id) = name else { continue };
            if needed.contains(&id) {
                next_file_id = next_file_id.max(id + 1);
            } else {
                storage.remove(name)?;
            }
        }
        Ok(Self {
            store,
            hidden_bytes_max: if runs.is_empty() { 0 } else { usize::MAX },
            runs,
            compactions: Vec::new(),
            is_fully_compacted: false,
            is_full_compaction_requested: false,
            next_file_id,
            file_bytes_max,
        })
    }

    pub(crate) fn runs(&self) -> &[Run] {
        &self.runs
    }

    /// Makes the buffer's changes durable. Writes nothing if they have no effect.
    pub(crate) fn flush(&mut self, buffer: &WriteBuffer) -> Result<(), ChangeError> {
        let mut runs = Vec::from_iter(self.runs.iter().map(|run| run.without(&buffer.removed)));
        let mut slices = Vec::new();
        let mut inputs = buffer.runs.clone();
        while !inputs.iter().all(Run::is_empty) {
            let file_bytes = file_bytes(self.store.storage.space(), self.file_bytes_max);
            let step = merge_step(&inputs, file_bytes, |key| {
                let hidden_bytes = candidate_bytes(&runs, key);
                self.hidden_bytes_max = self.hidden_bytes_max.saturating_add(hidden_bytes);
                hidden_bytes > 0
            })?;
            slices.extend(step.file.map(|file| self.write(file)).transpose()?);
            inputs = step.rest;
        }
        if slices.is_empty() && !self.runs.iter().any(|run| run.overlaps(&buffer.removed)) {
            return Ok(());
        }
        runs.push(Run::from_iter(slices));
        self.is_fully_compacted = false;
        self.commit(runs)?;
        self.drop_empty_runs();
        Ok(())
    }

    /// Makes the next compactions merge all runs, unless that can't free anything.
    pub(crate) const fn request_full_compaction(&mut self) {
        self.is_full_compaction_requested = !self.is_fully_compacted;
    }

    pub(crate) fn is_compaction_due(&self) -> bool {
        !self.compactions.is_empty() || self.next_compaction_start().is_some()
    }

    /// Does one step of the most urgent compaction, if there is one.
    pub(crate) fn compact(&mut self) -> Result<(), ChangeError> {
        if let Some(start) = self.next_compaction_start() {
            if start == 0 {
                self.is_fully_compacted = true;
                self.is_full_compaction_requested = false;
                self.hidden_bytes_max = 0;
            }
            self.runs.insert(start, Run::default());
            self.compactions.push(start..self.runs.len());
        }
        let Some(positions) = self.compactions.last().cloned() else { return Ok(()) };
        let output = positions.start;
        let inputs = output + 1..positions.end;
        let space = self.store.storage.space();
        let is_needed = |key: &[u8]| may_contain(&self.runs[..output], key);
        let merge = || merge_step(&self.runs[inputs.clone()], file_bytes(space, self.file_bytes_max), is_needed);
        let step = read_or_find_damage(&*self.store.storage, merge)?;
        let is_last = step.rest.iter().all(Run::is_empty);
        let mut runs = self.runs.clone();
        if let Some(file) = step.file {
            // The last step deletes all its input files, so it may use the reserve however little it drops.
            let input_bytes = if is_last { usize::MAX } else { step.input_bytes };
            if space.is_some_and(|space| !has_space_for_step(space, file.bytes(), input_bytes)) {
                return Err(io::Error::new(io::ErrorKind::StorageFull, "the volume has too little free space").into());
            }
            let slice = self.write(file)?;
            runs[output] = runs[output].slices().iter().cloned().chain([slice]).collect();
        }
        runs[inputs].clone_from_slice(&step.rest);
        self.commit(runs)?;
        if is_last {
            self.compactions.pop();
            self.drop_empty_runs();
        }
        Ok(())
    }

    /// Forgets the unfinished compactions, so that the next one is chosen anew. Their finished steps remain.
    pub(crate) fn abandon_compactions(&mut self) {
        self.compactions.clear();
        self.hidden_bytes_max = usize::MAX;
        self.is_fully_compacted = false;
        self.drop_empty_runs();
    }

    /// The position of the oldest run of a compaction that should begin now. It includes all newer runs.
    fn next_compaction_start(&self) -> Option<usize> {
        let small_bytes = self.file_bytes_max / SMALL_RUNS_PER_FILE;
        let idle = self.first_idle_run();
        let is_requested = self.is_full_compaction_requested && !self.runs.is_empty();
        if idle == 0 && (is_requested || is_full_compaction_due(&self.runs, small_bytes, self.hidden_bytes_max)) {
            return Some(0);
        }
        tier_start(&self.runs[idle..], small_bytes).map(|start| idle + start)
    }

    fn first_idle_run(&self) -> usize {
        self.compactions.last().map_or(0, |positions| positions.end)
    }

    fn drop_empty_runs(&mut self) {
        let idle = self.runs.split_off(self.first_idle_run());
        self.runs.extend(idle.into_iter().filter(|run| !run.is_empty()));
    }

    fn write(&mut self, file: BuiltFile) -> io::Result<FileSlice> {
        let id = self.next_file_id;
        self.next_file_id += 1;
        Ok(FileSlice { first: file.first.clone(), end: file.end.clone(), file: Arc::new(file.write(&self.store, id)?) })
    }

    fn commit(&mut self, runs: Vec<Run>) -> Result<(), ChangeError> {
        let storage = &*self.store.storage;
        storage.sync().map_err(ChangeError::Fatal)?;
        write_new_manifest(storage, &manifest::encode(&runs))?;
        // If the next call fails, either manifest may be on the disk, so the files of both must stay.
        disk_files(&runs).for_each(DiskFile::keep);
        install_new_manifest(storage).map_err(ChangeError::Fatal)?;
        let needed = file_ids(&runs);
        disk_files(&self.runs).filter(|file| !needed.contains(&file.description.id)).for_each(DiskFile::delete_on_drop);
        self.runs = runs;
        Ok(())
    }
}

/// Why a flush or a compaction step failed.
#[derive(Debug)]
pub(crate) enum ChangeError {
    /// Nothing has changed, and the new files are deleted.
    Retryable(io::Error),
    /// The table is damaged, or the state of its directory on the disk is unknown.
    Fatal(io::Error),
}

impl From<io::Error> for ChangeError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::InvalidData { Self::Fatal(error) } else { Self::Retryable(error) }
    }
}

/// Whether these files are more than what an interrupted creation leaves.
pub(crate) fn has_table(names: &[FileName]) -> bool {
    names.iter().any(|name| *name != FileName::NewManifest)
}

/// Runs `read`, and retries it after a device error. The error counts as damage only if it persists while the disk can
/// be written, since the files are intact after an outage of the whole disk.
fn read_or_find_damage<T>(storage: &dyn Storage, read: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let does_disk_work =
        || write_new_manifest(storage, &[]).and_then(|()| storage.remove(FileName::NewManifest)).is_ok();
    let mut retries = 0;
    loop {
        match read() {
            Err(error) if is_device_error(&error) && does_disk_work() => {
                if retries == READ_RETRIES_MAX {
                    return Err(damaged(format_args!("a file is unreadable, although the disk works: {error}")));
                }
                retries += 1;
            }
            result => return result,
        }
    }
}

fn write_new_manifest(storage: &dyn Storage, manifest: &[u8]) -> io::Result<()> {
    storage.create(FileName::NewManifest, manifest).inspect_err(|_| drop(storage.remove(FileName::NewManifest)))
}

fn install_new_manifest(storage: &dyn Storage) -> io::Result<()> {
    storage.rename(FileName::NewManifest, FileName::Manifest)?;
    storage.sync()
}

fn disk_files(runs: &[Run]) -> impl Iterator<Item = &DiskFile> {
    runs.iter().flat_map(Run::files).filter_map(SortedFile::on_disk)
}

fn file_ids(runs: &[Run]) -> HashSet<u64> {
    disk_files(runs).map(|file| file.description.id).collect()
}

/// Runs below this fraction of the largest file count as equally large, so that frequent flushes don't leave many runs.
const SMALL_RUNS_PER_FILE: usize = 128;
const READ_RETRIES_MAX: usize = 3;
