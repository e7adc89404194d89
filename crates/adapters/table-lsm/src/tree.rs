//! The tree: write buffers on top of the stored runs. It starts no thread and reads no clock.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use blockraft_platform::are_too_many_open;
use blockraft_table::WriteBatch;
use parking_lot::{Mutex, MutexGuard, RwLock};

use crate::buffer::WriteBuffer;
use crate::file::FileStore;
use crate::run::{Run, count_entries};
use crate::storage::{Storage, is_out_of_space};
use crate::stored::{ChangeError, StoredRuns};

/// The locks are taken in the order of the fields.
pub(crate) struct Tree {
    /// Locked during a flush, and during a compaction step.
    stored: Mutex<StoredRuns>,
    /// Never locked while the disk is read or synced.
    layers: Mutex<TreeLayers>,
    /// All layers as one list of runs, which new views share.
    latest: RwLock<Arc<[Run]>>,
    buffered_bytes: AtomicUsize,
    /// The removed and overwritten entries that scans have passed since they last caused a compaction.
    skipped_entries: AtomicUsize,
    is_full_compaction_requested: AtomicBool,
    is_compaction_failing: AtomicBool,
    /// Whether the last flush failed. The background thread then doesn't try again, or it would after every write.
    is_flush_failing: AtomicBool,
    /// The kind and message of the error that ended all writing.
    failure: OnceLock<(io::ErrorKind, String)>,
    buffer_bytes: usize,
    pub(crate) storage: Arc<dyn Storage>,
}

impl Tree {
    pub(crate) fn open(storage: Arc<dyn Storage>, sizes: TreeSizes) -> io::Result<Self> {
        let store = Arc::new(FileStore::new(Arc::clone(&storage), sizes.cache_bytes));
        let stored = StoredRuns::open(store, sizes.file_bytes_max)?;
        Ok(Self {
            layers: Mutex::new(TreeLayers { stored: stored.runs().to_vec(), ..TreeLayers::default() }),
            latest: RwLock::new(stored.runs().into()),
            stored: Mutex::new(stored),
            buffered_bytes: AtomicUsize::new(0),
            skipped_entries: AtomicUsize::new(0),
            is_full_compaction_requested: AtomicBool::new(false),
            is_compaction_failing: AtomicBool::new(false),
            is_flush_failing: AtomicBool::new(false),
            failure: OnceLock::new(),
            buffer_bytes: sizes.buffer_bytes,
            storage,
        })
    }

    pub(crate) fn latest(&self) -> Arc<[Run]> {
        Arc::clone(&self.latest.read())
    }

    /// Adds a batch to the write buffer. If flushes have fallen behind, it flushes first.
    pub(crate) fn write(&self, batch: WriteBatch) -> io::Result<()> {
        self.check()?;
        if self.is_buffer_overfull() {
            self.flush()?;
        }
        let batch = WriteBuffer::of(batch);
        self.change_layers(|layers| layers.active.append(batch)).map_err(|error| self.fail(error))
    }

    pub(crate) fn is_background_flush_due(&self) -> bool {
        self.buffered_bytes.load(Ordering::Relaxed) >= self.buffer_bytes
            && !self.is_flush_failing.load(Ordering::Relaxed)
    }

    pub(crate) fn is_buffer_overfull(&self) -> bool {
        self.buffered_bytes.load(Ordering::Relaxed) >= 2 * self.buffer_bytes
    }

    /// Makes all earlier batches durable. If compaction has fallen behind, the caller then does one step for each
    /// excess run, up to a limit that grows with the flush. That slows writers down gradually.
    pub(crate) fn flush(&self) -> io::Result<CompactionStatus> {
        let mut stored = self.stored.lock();
        self.check()?;
        let sealed = self.change_layers(|layers| {
            layers.sealed = core::mem::take(&mut layers.active);
            layers.sealed.clone()
        });
        let flushed = stored.flush(&sealed);
        self.is_flush_failing.store(flushed.is_err(), Ordering::Relaxed);
        flushed.map_err(|error| self.recover_from_flush(error))?;
        self.publish(&stored);
        let mut status = CompactionStatus::of(&stored);
        let steps_max = STEPS_PER_BUFFER * (1 + sealed.bytes() / self.buffer_bytes);
        for _ in (RUNS_WITHOUT_BACKPRESSURE..stored.runs().len()).take(steps_max) {
            if status == CompactionStatus::Due {
                status = self.compact_locked(&mut stored);
            }
        }
        MutexGuard::unlock_fair(stored);
        Ok(status)
    }

    /// Does one compaction step, if one is due.
    pub(crate) fn compact(&self) -> CompactionStatus {
        let mut stored = self.stored.lock();
        let status = self.compact_locked(&mut stored);
        MutexGuard::unlock_fair(stored);
        status
    }

    pub(crate) fn request_full_compaction(&self) {
        self.is_full_compaction_requested.store(true, Ordering::Relaxed);
    }

    /// Records that a scan of `runs` passed entries without returning them. Once scans have wasted as much work as a
    /// compaction of all runs takes, this requests one.
    pub(crate) fn count_skipped(&self, runs: &[Run], entries: usize) -> CompactionStatus {
        let cost = || count_entries(runs).max(runs.iter().map(Run::file_bytes).sum::<usize>() / BYTES_PER_ENTRY_COST);
        if entries < SKIPPED_ENTRIES_MIN || self.skipped_entries.fetch_add(entries, Ordering::Relaxed) < 2 * cost() {
            return CompactionStatus::Idle;
        }
        self.skipped_entries.store(0, Ordering::Relaxed);
        self.request_full_compaction();
        CompactionStatus::Due
    }

    /// If the flush only lacked space or file descriptors, returns its batches to the write buffer, from which the next
    /// flush writes them to new files. Any other failure ends all writing.
    fn recover_from_flush(&self, error: ChangeError) -> io::Error {
        match error {
            ChangeError::Retryable(error) if is_out_of_space(&error) || are_too_many_open(&error) => {
                let unsealed = self.change_layers(|layers| {
                    let newer = core::mem::replace(&mut layers.active, core::mem::take(&mut layers.sealed));
                    layers.active.append(newer)
                });
                unsealed.map_or_else(|error| self.fail(error), |()| error)
            }
            ChangeError::Retryable(error) | ChangeError::Fatal(error) => self.fail(error),
        }
    }

    fn compact_locked(&self, stored: &mut StoredRuns) -> CompactionStatus {
        if self.failure.get().is_some() {
            return CompactionStatus::Idle;
        }
        if self.is_full_compaction_requested.swap(false, Ordering::Relaxed) {
            stored.request_full_compaction();
        }
        let error = match stored.compact() {
            Ok(()) => {
                self.is_compaction_failing.store(false, Ordering::Relaxed);
                self.publish(stored);
                return CompactionStatus::of(stored);
            }
            Err(ChangeError::Retryable(error)) => error,
            Err(ChangeError::Fatal(error)) => self.fail(error),
        };
        stored.abandon_compactions();
        if !self.is_compaction_failing.swap(true, Ordering::Relaxed) || self.failure.get().is_some() {
            tracing::warn!(directory = ?self.storage, %error, "table_compaction_failed");
        }
        CompactionStatus::Idle
    }

    /// Shows the stored runs to readers. They must include the sealed buffer.
    fn publish(&self, stored: &StoredRuns) {
        // Dropping the replaced runs may delete files, so it happens after the locks are released.
        let _replaced = self.change_layers(|layers| {
            (core::mem::replace(&mut layers.stored, stored.runs().to_vec()), core::mem::take(&mut layers.sealed))
        });
    }

    fn change_layers<T>(&self, change: impl FnOnce(&mut TreeLayers) -> T) -> T {
        let mut layers = self.layers.lock();
        let result = change(&mut layers);
        let mut runs = layers.stored.clone();
        layers.sealed.apply_to(&mut runs);
        layers.active.apply_to(&mut runs);
        // A flush that is repeated will probably fail again, and return its batches.
        let returning_bytes = if self.is_flush_failing.load(Ordering::Relaxed) { layers.sealed.bytes() } else { 0 };
        self.buffered_bytes.store(layers.active.bytes() + returning_bytes, Ordering::Relaxed);
        let mut latest = Arc::from(runs);
        core::mem::swap(&mut *self.latest.write(), &mut latest);
        result
    }

    fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |(kind, text)| {
            Err(io::Error::new(*kind, format!("the table must be reopened after an earlier failure: {text}")))
        })
    }

    fn fail(&self, error: io::Error) -> io::Error {
        self.failure.get_or_init(|| (error.kind(), error.to_string()));
        error
    }
}

#[derive(Clone, Copy)]
pub(crate) struct TreeSizes {
    pub(crate) cache_bytes: usize,
    /// The size at which the write buffer is full.
    pub(crate) buffer_bytes: usize,
    pub(crate) file_bytes_max: usize,
}

/// Whether [`Tree::compact`] should be called. After a failed step, it needn't be until the next flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompactionStatus {
    Due,
    Idle,
}

impl CompactionStatus {
    fn of(stored: &StoredRuns) -> Self {
        if stored.is_compaction_due() { Self::Due } else { Self::Idle }
    }
}

/// From the oldest to the newest.
#[derive(Default)]
struct TreeLayers {
    stored: Vec<Run>,
    /// The buffer that is being flushed.
    sealed: WriteBuffer,
    active: WriteBuffer,
}

pub(crate) const RUNS_WITHOUT_BACKPRESSURE: usize = 16;
/// A flush does at most this many compaction steps, and as many again for each full write buffer that it writes.
const STEPS_PER_BUFFER: usize = 4;
/// A scan that skips fewer entries isn't counted, since its seeks cost as much.
const SKIPPED_ENTRIES_MIN: usize = 256;
/// Rewriting this many bytes counts as much work as one entry.
const BYTES_PER_ENTRY_COST: usize = 64;
