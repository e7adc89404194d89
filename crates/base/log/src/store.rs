//! The interface between a Raft member and a durable log.

use core::fmt;
use std::sync::Arc;

use blockraft_types::{GroupId, LogIndex, PersistReceipt, Position};
use thiserror::Error;

use crate::batch::LogWriteBatch;
use crate::cause::Cause;
use crate::reader::LogReader;
use crate::state::{Anchor, InvalidLogChange, LogState};

/// The durable log of all Raft groups of one node.
///
/// # Threads
///
/// The store has one owner, which calls from one thread at a time; every call blocks until done. The owner passes *all*
/// waiting batches, of all groups, to one [`persist`](Self::persist) call, and then collects batches for the next call.
/// Readers ([`reader`](Self::reader)) live on any thread. The store is closed when the store and all its readers are
/// dropped.
///
/// # What an implementation must never do
///
/// 1. Report a batch as durable, by redeeming its ticket for a receipt, before the batch, and all earlier batches,
///    would survive a power cut.
/// 2. Make part of a batch visible: hard state, truncation and entries of a batch survive a crash together or not at
///    all.
/// 3. Continue after a failed write or sync. The failure is final: a repeated sync can succeed without having written
///    anything. Every later call of any kind returns `Poisoned`, and only a new process may open the log again.
/// 4. Mistake damage for the end of the log, or return an entry that fails verification.
/// 5. Accept an invalid change ([`InvalidLogChange`]): let [`LogState`] check first.
/// 6. Treat a log as complete when the store can detect that entries at its end were lost. If term and vote are intact,
///    report the loss in [`LogState::lost_tail`], after every restart, until the log has recovered from the loss;
///    otherwise refuse to open the log.
///
/// # How to test an implementation
///
/// Run [`suite::run`](crate::suite::run).
pub trait LogStore: fmt::Debug + Send + 'static {
    /// The groups with a log in the store, sorted by id.
    fn groups(&self) -> Vec<GroupId>;

    /// Creates an empty log for a new group, beginning after `anchor`.
    ///
    /// Durable on return.
    ///
    /// # Errors
    ///
    /// See [`CreateGroupError`].
    fn create_group(&mut self, group: GroupId, anchor: Anchor) -> Result<(), CreateGroupError>;

    /// The current state of a group's log, or `None` if the group has no log here.
    ///
    /// # Errors
    ///
    /// See [`LoadError`].
    fn load(&self, group: GroupId) -> Result<Option<LogState>, LoadError>;

    /// Makes batches durable with one sync and returns a receipt for each, in order.
    ///
    /// Batches of one group take effect in order. An empty call writes nothing.
    ///
    /// # Errors
    ///
    /// See [`PersistError`]. A failed call returns no receipts, so none of the batches may be treated as durable.
    fn persist(&mut self, batches: Vec<LogWriteBatch>) -> Result<Vec<PersistReceipt>, PersistError>;

    /// Drops the entries up to and including `through` and returns the new anchor.
    ///
    /// Durable on return. If `through` is compacted already, the log stays unchanged and the current anchor is
    /// returned. The caller guarantees that the node doesn't need the entries any more.
    ///
    /// # Errors
    ///
    /// See [`CompactError`].
    fn compact(&mut self, group: GroupId, through: LogIndex) -> Result<Anchor, CompactError>;

    /// Drops all entries and lets the log begin after `anchor`, as the last step of installing a snapshot.
    ///
    /// The hard state stays. Durable on return.
    ///
    /// # Errors
    ///
    /// See [`ResetError`].
    fn reset(&mut self, group: GroupId, anchor: Anchor) -> Result<(), ResetError>;

    /// Returns a handle for reading entries, which can be cloned and sent to other threads.
    fn reader(&self) -> Arc<dyn LogReader>;

    /// The store's write counters since it was opened.
    fn totals(&self) -> WriteTotals;
}

/// Counts a store's writes since it was opened, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteTotals {
    /// The number of syncs to the storage device.
    pub syncs: u64,
    /// The number of bytes that the store has submitted for writing.
    pub bytes_written: u64,
}

/// Why a group's log wasn't created.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CreateGroupError {
    /// The group already has a log. A log is never created twice.
    #[error("this store already has a log for group {group}")]
    Exists {
        /// The group.
        group: GroupId,
    },
    /// The write failed permanently: the store is poisoned now.
    #[error("the log of group {group} can't be written; the store is poisoned")]
    Failed {
        /// The group.
        group: GroupId,
        /// The error of the store.
        source: Cause,
    },
    /// The store refuses all calls because an earlier write failed.
    #[error("an earlier write failed, so the store takes no more writes")]
    Poisoned,
}

/// Why a log couldn't be loaded.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadError {
    /// Part of the log is missing or corrupted.
    #[error("the log of group {group} is damaged at {index}: {what}")]
    Damaged {
        /// The group.
        group: GroupId,
        /// The index at which the damage was found.
        index: LogIndex,
        /// The kind of damage.
        what: &'static str,
    },
    /// Reading from the device or the database failed.
    #[error("the log of group {group} can't be read")]
    Failed {
        /// The group.
        group: GroupId,
        /// The error of the store.
        source: Cause,
    },
    /// The store refuses all calls because an earlier write failed.
    #[error("an earlier write failed, so nothing more is read from this log")]
    Poisoned,
}

/// Why batches didn't become durable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PersistError {
    /// The group has no log here. No batch was written.
    #[error("this store has no log for group {group}")]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// A batch would make the group's log invalid. No batch was written.
    #[error("a batch is inconsistent with the log of group {group}")]
    Misfit {
        /// The group.
        group: GroupId,
        /// Why the batch is invalid.
        source: InvalidLogChange,
    },
    /// The write or the sync failed permanently: the store is poisoned now. Whether the batches survive a restart is
    /// unknown.
    #[error("the log can't be written; the store is poisoned")]
    Failed {
        /// The error of the store.
        source: Cause,
    },
    /// An earlier write failed. No batch was written.
    #[error("an earlier write failed, so the store takes no more writes")]
    Poisoned,
}

/// Why a log wasn't compacted.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CompactError {
    /// The group has no log here.
    #[error("this store has no log for group {group}")]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// The log ends before `through`. The log is unchanged.
    #[error("the log of group {group} ends at {last}, so it can't be compacted through {through}")]
    BeyondEnd {
        /// The group.
        group: GroupId,
        /// The last index that the compaction was asked to drop.
        through: LogIndex,
        /// Where the log ends.
        last: Position,
    },
    /// The entry that would become the anchor is missing, or isn't as written. The log is unchanged.
    #[error("the log of group {group} is damaged at {index}: {what}")]
    Damaged {
        /// The group.
        group: GroupId,
        /// The index at which the damage was found.
        index: LogIndex,
        /// The kind of damage.
        what: &'static str,
    },
    /// The write failed permanently: the store is poisoned now.
    #[error("the log of group {group} can't be compacted; the store is poisoned")]
    Failed {
        /// The group.
        group: GroupId,
        /// The error of the store.
        source: Cause,
    },
    /// An earlier write failed.
    #[error("an earlier write failed, so the store takes no more writes")]
    Poisoned,
}

/// Why a log wasn't reset.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ResetError {
    /// The group has no log here.
    #[error("this store has no log for group {group}")]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// The write failed permanently: the store is poisoned now.
    #[error("the log of group {group} can't be reset; the store is poisoned")]
    Failed {
        /// The group.
        group: GroupId,
        /// The error of the store.
        source: Cause,
    },
    /// The store refuses all calls because an earlier write failed.
    #[error("an earlier write failed, so the store takes no more writes")]
    Poisoned,
}
