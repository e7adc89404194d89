//! A wrapper around any log, for tests: a chosen write fails or stalls, or an entry is damaged.

use core::panic::RefUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_types::{Entry, GroupId, LogIndex, PersistReceipt};
use parking_lot::{Condvar, Mutex};

use crate::batch::LogWriteBatch;
use crate::cause::Cause;
use crate::reader::{LogReader, ReadError};
use crate::rng::SeededRng;
use crate::state::{Anchor, LogState};
use crate::store::{CompactError, CreateGroupError, LoadError, LogStore, PersistError, ResetError, WriteTotals};

/// A log whose disk fails as configured in its [`LogFaults`].
///
/// After a failure, every operation returns `Poisoned`, as required of any store. For a disk that claims syncs without
/// making them, see [`SyncBehavior::Swallowed`](crate::SyncBehavior::Swallowed).
#[derive(Debug)]
pub struct FaultyLog<L> {
    inner: L,
    faults: LogFaults,
    poisoned: Arc<AtomicBool>,
}

/// The controls of a [`FaultyLog`]; clones share the same controls.
#[derive(Clone, Debug, Default)]
pub struct LogFaults {
    shared: Arc<FaultState>,
}

/// A failing write, and the part of the write that reaches the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FailingWrite {
    /// Which write fails, counted from 1 since the log was wrapped. Persists, compactions, resets and group creations
    /// all count as writes.
    pub nth: u64,
    /// How much of the write reaches the disk although the call fails. The log's caller can't tell.
    pub reached: PersistedWritePart,
}

/// The part of a failed write that reached the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PersistedWritePart {
    /// None of the write reached the disk.
    Nothing,
    /// The whole write: only the acknowledgement is missing.
    Everything,
}

/// Keeps every write of a [`FaultyLog`] waiting until dropped.
#[derive(Debug)]
#[must_use = "the stall ends when this is dropped"]
pub struct WriteStallGuard {
    shared: Arc<FaultState>,
}

#[derive(Debug, Default)]
struct FaultState {
    switches: Mutex<FaultSwitches>,
    moved: Condvar,
}

// Every update leaves the fault injection state consistent, so it may be used after a caught panic.
impl RefUnwindSafe for FaultState {}

#[derive(Debug, Default)]
struct FaultSwitches {
    failing: Option<FailingWrite>,
    damaged: Option<LogIndex>,
    writes: u64,
    stalls: u32,
    waiting: u32,
}

#[derive(Debug)]
struct FaultyReader {
    inner: Arc<dyn LogReader>,
    faults: LogFaults,
    poisoned: Arc<AtomicBool>,
}

/// The error of the simulated disk.
#[derive(Debug, thiserror::Error)]
#[error("injected failure of write {nth}")]
struct InjectedError {
    nth: u64,
}

impl<L: LogStore> FaultyLog<L> {
    /// Wraps `inner`.
    #[must_use]
    pub fn new(inner: L, faults: LogFaults) -> Self {
        Self { inner, faults, poisoned: Arc::default() }
    }

    fn alive<E>(&self, poisoned: E) -> Result<(), E> {
        if self.poisoned.load(Ordering::Acquire) { Err(poisoned) } else { Ok(()) }
    }

    /// Counts a write, waits while writes are stalled, and returns the failure, if the write fails.
    fn next_write(&self) -> Option<(PersistedWritePart, Cause)> {
        let failing = self.faults.shared.pass()?;
        self.poisoned.store(true, Ordering::Release);
        Some((failing.reached, Box::new(InjectedError { nth: failing.nth })))
    }
}

impl LogFaults {
    /// Creates controls that inject no faults until some are configured.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// Makes one of the next `writes_max` writes fail. The same `seed` gives the same failure.
    #[must_use]
    pub fn from_seed(seed: u64, writes_max: u64) -> Self {
        let mut rng = SeededRng::new(seed);
        let nth = 1 + rng.below(writes_max.max(1));
        let reached = if rng.one_in(2) { PersistedWritePart::Nothing } else { PersistedWritePart::Everything };
        let faults = Self::default();
        faults.fail(FailingWrite { nth, reached });
        faults
    }

    /// Chooses the write that fails, and replaces an earlier choice.
    pub fn fail(&self, failing: FailingWrite) {
        self.shared.switches.lock().failing = Some(failing);
    }

    /// Damages the entry at `index`: every read from now on reports the damage.
    pub fn damage(&self, index: LogIndex) {
        self.shared.switches.lock().damaged = Some(index);
    }

    /// How many writes were begun so far.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.shared.switches.lock().writes
    }

    /// How many writes are stalled at the moment.
    #[must_use]
    pub fn waiting(&self) -> u32 {
        self.shared.switches.lock().waiting
    }

    /// Stalls all new writes until the returned guard and all other guards are dropped.
    pub fn stall(&self) -> WriteStallGuard {
        self.shared.switches.lock().stalls += 1;
        WriteStallGuard { shared: Arc::clone(&self.shared) }
    }
}

impl Drop for WriteStallGuard {
    fn drop(&mut self) {
        self.shared.switches.lock().stalls -= 1;
        self.shared.moved.notify_all();
    }
}

impl FaultState {
    fn pass(&self) -> Option<FailingWrite> {
        let mut switches = self.switches.lock();
        switches.writes += 1;
        let nth = switches.writes;
        switches.waiting += 1;
        self.moved.wait_while(&mut switches, |switches| switches.stalls > 0);
        switches.waiting -= 1;
        switches.failing.filter(|failing| failing.nth == nth)
    }
}

impl<L: LogStore> LogStore for FaultyLog<L> {
    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups()
    }

    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError> {
        self.alive(CreateGroupError::Poisoned)?;
        match self.next_write() {
            None => self.inner.create_group(group, anchor),
            Some((PersistedWritePart::Nothing, source)) => Err(CreateGroupError::Failed { group, source }),
            Some((PersistedWritePart::Everything, source)) => {
                self.inner.create_group(group, anchor)?;
                Err(CreateGroupError::Failed { group, source })
            }
        }
    }

    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError> {
        self.alive(LoadError::Poisoned)?;
        self.inner.load(group)
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError> {
        self.alive(PersistError::Poisoned)?;
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        match self.next_write() {
            None => self.inner.persist(batches),
            Some((PersistedWritePart::Nothing, source)) => Err(PersistError::Failed { source }),
            Some((PersistedWritePart::Everything, source)) => {
                self.inner.persist(batches)?;
                Err(PersistError::Failed { source })
            }
        }
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError> {
        self.alive(CompactError::Poisoned)?;
        match self.next_write() {
            None => self.inner.compact(group, through),
            Some((PersistedWritePart::Nothing, source)) => Err(CompactError::Failed { group, source }),
            Some((PersistedWritePart::Everything, source)) => {
                self.inner.compact(group, through)?;
                Err(CompactError::Failed { group, source })
            }
        }
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError> {
        self.alive(ResetError::Poisoned)?;
        match self.next_write() {
            None => self.inner.reset(group, anchor),
            Some((PersistedWritePart::Nothing, source)) => Err(ResetError::Failed { group, source }),
            Some((PersistedWritePart::Everything, source)) => {
                self.inner.reset(group, anchor)?;
                Err(ResetError::Failed { group, source })
            }
        }
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        let faults = self.faults.clone();
        let poisoned = Arc::clone(&self.poisoned);
        Arc::new(FaultyReader { inner: self.inner.reader(), faults, poisoned })
    }

    fn totals(&self) -> WriteTotals {
        self.inner.totals()
    }
}

impl LogReader for FaultyReader {
    fn entries(
        &self,
        group: GroupId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, ReadError> {
        if self.poisoned.load(Ordering::Acquire) {
            return Err(ReadError::Poisoned);
        }
        let damaged = self.faults.shared.switches.lock().damaged;
        match damaged.filter(|index| first <= *index && *index <= last) {
            Some(index) => Err(ReadError::Damaged { group, index, what: "injected damage" }),
            None => self.inner.entries(group, first, last, bytes_max),
        }
    }
}
