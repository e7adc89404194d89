//! The interface of a replicated state machine, which applies committed entries.

use core::error::Error;

use blockraft_log::Anchor;
use blockraft_types::{Entry, LogIndex, Membership};
use thiserror::Error;

/// An error of the state machine's own storage.
pub type Cause = Box<dyn Error + Send + Sync + 'static>;

/// A state machine to which all members of a group apply the same entries in the same order.
///
/// # Threads
///
/// The driver's apply thread owns the state machine; a call blocks only that thread, unless it is
/// [quick](Self::is_quick). Readers of the state are up to the implementation: put shared data behind an `Arc` before
/// handing the state machine over.
///
/// # What an implementation must never do
///
/// 1. Let anything but the entries decide the outcome: no clock, no randomness, no iteration order of a hash map.
/// 2. Lose state that [`flush`](Self::flush) has confirmed, or keep part of an `apply` without its position: the state
///    and [`applied`](Self::applied) move together or not at all.
/// 3. Skip an unknown entry. An entry that can't be applied is an [`ApplyError`], which stops the member loudly; a
///    command refused by the state machine's rules is an output that says so.
/// 4. Lose the membership configuration. A compacted log no longer contains it, and a member that restarts with an old
///    configuration can become a second leader. See [`stored_membership`](Self::stored_membership).
pub trait StateMachine: Send + 'static {
    /// The result of applying one entry, which is returned to its proposer.
    type Output: Send + 'static;

    /// The last applied entry with its chain digest, or the genesis anchor of the group before the first entry.
    ///
    /// Read once, when the driver starts: later entries are applied again.
    fn applied(&self) -> Anchor;

    /// The configuration of the last applied membership entry or installed snapshot, with the index of its entry;
    /// before that, the initial configuration with index zero.
    ///
    /// Read once, when the driver starts, and used in place of [`DriverParts::membership`](crate::DriverParts). `Some`
    /// promises that [`flush`](Self::flush) stores the configuration with the state, and so does a
    /// `DriverParts::membership_index` above zero. Without that promise, the log of a gate [without
    /// snapshots](crate::SnapshotSupport::Absent) is compacted only up to the first membership change.
    fn stored_membership(&self) -> Option<(LogIndex, Membership)> {
        None
    }

    /// Applies `entries`, which directly follow [`applied`](Self::applied), and returns an output for each, in order.
    ///
    /// Blank and membership entries need an output too, although they carry no command. The new state needn't be
    /// durable on return: the log serves as write-ahead log until [`flush`](Self::flush).
    ///
    /// # Errors
    ///
    /// [`ApplyError`] is final: the driver stops and reports the entry's index.
    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Self::Output>, ApplyError>;

    /// Whether [`apply`](Self::apply) usually takes only microseconds for `entries`, and waits for no write to a
    /// disk. By default never.
    ///
    /// A loop that [runs as a future](crate::ApplyMode::Thread) applies such entries itself while the apply thread is
    /// idle, which saves two thread switches. Meanwhile the driver sends no heartbeat. If that call fails, the loop
    /// also drops the state machine.
    fn is_quick(&self, _entries: &[Entry]) -> bool {
        false
    }

    /// Returns how many of the `waiting` ranges of committed entries to merge into the next [`apply`](Self::apply)
    /// call. One by default.
    ///
    /// A state machine that has fallen behind then pays the fixed cost of an `apply` once for several commits.
    #[doc(hidden)]
    fn ranges_to_join(&self, _waiting: &mut dyn Iterator<Item = &[Entry]>) -> usize {
        1
    }

    /// Replaces the state by the snapshot at `anchor`, which the `AppendGate` has fetched and stored completely next to
    /// the current state.
    ///
    /// The new state must be durable on return, since the log is reset to `anchor` then. A crash during the call must
    /// leave either the old or the new state intact. The default refuses; keep it if the gate never provides snapshots.
    ///
    /// Record in the new state that it came from a snapshot installation. After a crash before the log's reset, the
    /// member starts only if the application calls [`reconcile`](crate::reconcile) first.
    ///
    /// # Errors
    ///
    /// [`SnapshotInstallError`] is final: the driver stops.
    fn install(&mut self, anchor: Anchor) -> Result<(), SnapshotInstallError> {
        Err(SnapshotInstallError { index: anchor.position.index, source: "this state machine has no snapshots".into() })
    }

    /// Makes all applied entries durable and returns the last one.
    ///
    /// The log may be compacted up to there afterwards, so **never return an entry that a restart would lose**. A state
    /// machine that stores nothing returns the genesis anchor: the log is then never compacted, and each start replays
    /// it.
    ///
    /// # Errors
    ///
    /// [`FlushError`] is final: the driver stops.
    fn flush(&mut self) -> Result<Anchor, FlushError>;

    /// Returns a closure that does the work of [`flush`](Self::flush) on another thread, while later entries are
    /// applied. `None` by default.
    ///
    /// No entry counts as [quick](Self::is_quick) meanwhile.
    ///
    /// The flush ends before the next flush, an [`install`](Self::install) or the drop of the state machine. The
    /// driver calls `flush` instead at a shutdown, without an apply thread, or if no thread can be started.
    fn background_flush(&self) -> Option<BackgroundFlush> {
        None
    }
}

/// A closure that makes durable all entries applied before it was created, and returns the last of them.
///
/// An error is fatal: the driver stops.
pub type BackgroundFlush = Box<dyn FnOnce() -> Result<Anchor, FlushError> + Send>;

/// An entry that couldn't be applied.
///
/// The member stops: without the entry, its state would differ from that of the other members.
#[derive(Debug, Error)]
#[error("entry {index} can't be applied")]
pub struct ApplyError {
    /// The index of the entry that couldn't be applied.
    pub index: LogIndex,
    /// The state machine's error.
    pub source: Cause,
}

/// A snapshot that couldn't be installed.
///
/// The member stops.
#[derive(Debug, Error)]
#[error("the snapshot at entry {index} can't be installed")]
pub struct SnapshotInstallError {
    /// The last entry covered by the snapshot.
    pub index: LogIndex,
    /// The state machine's error.
    pub source: Cause,
}

/// The state machine couldn't make its state durable.
#[derive(Debug, Error)]
#[error("the state machine can't be flushed")]
pub struct FlushError {
    /// The state machine's error.
    pub source: Cause,
}
