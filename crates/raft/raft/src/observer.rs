//! Reports a member's measurements to the observer, a callback that the user provides.
//!
//! Without an observer, a measurement costs one atomic load, and no timer runs.

use core::fmt;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::panic::catch_unwind;
use std::sync::OnceLock;

use blockraft_driver::RaftStats;
use blockraft_driver::internal::WriteTimer;
use blockraft_types::{LogIndex, Role};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};
use crate::external::report::{BlockHealth, StoreReport};
use crate::health::PeerHealth;

/// A measurement that a member reports to the function that you pass to
/// [`RaftNode::observe`](crate::RaftNode::observe).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum MemberMeasurement<'a> {
    /// The member's state. Reported during `observe`, every second, whenever the role, the term or the leader changes,
    /// and when the member stops. These reports never overlap.
    Status(&'a MemberStatus),
    /// A call on this member has ended.
    #[non_exhaustive]
    Request {
        /// The kind of call.
        kind: RequestKind,
        /// How the call ended.
        outcome: RequestOutcome,
        /// The time since the call's future was first polled.
        time: Duration,
    },
    /// The time to apply one batch of log entries, including the wait for running reads and the database's commit.
    Apply(Duration),
    /// The time of one synced write to the log.
    LogSync(Duration),
    /// The time to write, or fail to write, the member's snapshot file.
    Snapshot(Duration),
    /// The member has stopped, and [`stopped`](crate::RaftNode::stopped) returns an error of this kind.
    Stop(ErrorKind),
}

/// The calls that [`MemberMeasurement::Request`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RequestKind {
    /// [`append_entry`](crate::RaftNode::append_entry), or [`append_entries`](crate::RaftNode::append_entries) with any commands.
    Write,
    /// [`read`](crate::RaftNode::read) or [`read_blocking`](crate::RaftNode::read_blocking).
    Read,
}

/// How a call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RequestOutcome {
    /// The call returned a value.
    Ok,
    /// The call returned an error of this kind.
    Error(ErrorKind),
    /// The caller dropped the future. A command may still take effect.
    Cancelled,
}

/// The value of [`MemberMeasurement::Status`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberStatus {
    /// As [`RaftNode::stats`](crate::RaftNode::stats).
    pub stats: RaftStats,
    /// As [`RaftNode::peers`](crate::RaftNode::peers).
    pub peers: Vec<PeerHealth>,
    /// The last entry of the log.
    pub last_index: LogIndex,
    /// The size of the entries in the log, without the storage engine's overhead.
    pub log_bytes: u64,
    /// The number of log writes since the member started that took longer than an election timeout.
    pub log_write_stalls: u64,
    /// The number of messages from other members that were dropped since the start, because this member couldn't keep
    /// up.
    pub messages_dropped: u64,
    /// For how long the oldest committed command has waited to be applied, at this member or at a majority of the
    /// voters. Under overload, it approaches half the request timeout.
    pub apply_backlog: Duration,
    /// The member's block store; `None` without one, and until the member has found its group.
    pub store: Option<StoreStatus>,
    /// Whether the member has stopped. If so, this is the last status.
    pub has_stopped: bool,
}

/// The value of [`MemberStatus::store`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreStatus {
    /// The number of blocks in the replicated block list, including those that this member is missing.
    pub blocks: u64,
    /// The missing and the lost blocks, and whether the store is full.
    pub health: BlockHealth,
    /// The number of missing or damaged blocks that the member has fetched from its peers since it started, including
    /// those fetched to catch up.
    pub repaired: u64,
}

impl StoreStatus {
    pub(crate) const fn of(report: &StoreReport) -> Self {
        Self { blocks: report.blocks, health: report.health, repaired: report.repaired }
    }
}

/// Holds a member's observer, if it has one.
#[derive(Default)]
pub(crate) struct ObserverSlot {
    function: OnceLock<ObserverFn>,
    pub(crate) attached: Notify,
    /// Locked while a status is taken and reported, so that an older status never follows a newer one.
    stop: Mutex<StopReportState>,
}

type ObserverFn = Box<dyn Fn(MemberMeasurement<'_>) + Send + Sync>;

#[derive(Default, PartialEq, Eq)]
enum StopReportState {
    #[default]
    NotYet,
    Unreported,
    Reported,
}

impl ObserverSlot {
    /// Sets the observer. Returns false if there is one already.
    pub(crate) fn attach(&self, function: ObserverFn) -> bool {
        self.function.set(function).is_ok()
    }

    /// Records that the member has stopped, so that the next status report is the last one.
    pub(crate) fn note_stop(&self) {
        let mut stop = self.stop.lock();
        if *stop == StopReportState::NotYet {
            *stop = StopReportState::Unreported;
        }
    }

    pub(crate) fn report_status(&self, current: impl FnOnce() -> MemberStatus) {
        let mut stop = self.stop.lock();
        if self.function.get().is_none() || *stop == StopReportState::Reported {
            return;
        }
        let mut status = current();
        if *stop == StopReportState::Unreported {
            *stop = StopReportState::Reported;
            status.has_stopped = true;
            status.stats.state = Role::Learner;
            status.stats.leader = None;
            status.peers = Vec::new();
        }
        self.report(MemberMeasurement::Status(&status));
    }

    /// Returns a timer that reports the elapsed time when it is dropped.
    pub(crate) fn time(&self, measurement: fn(Duration) -> MemberMeasurement<'static>) -> MeasurementTimer<'_> {
        MeasurementTimer { observer: self, start: self.now(), measurement }
    }

    pub(crate) fn request(&self, kind: RequestKind) -> RequestTimer<'_> {
        RequestTimer { observer: self, start: self.now(), kind, outcome: RequestOutcome::Cancelled }
    }

    fn now(&self) -> Option<Instant> {
        self.function.get().map(|_| Instant::now())
    }

    /// Passes `measurement` to the observer, and catches its panics: this also runs in destructors, where a second
    /// panic would abort the process.
    pub(crate) fn report(&self, measurement: MemberMeasurement<'_>) {
        if let Some(function) = self.function.get() {
            let _shown_by_the_panic_hook = catch_unwind(AssertUnwindSafe(|| function(measurement)));
        }
    }
}

impl WriteTimer for ObserverSlot {
    fn time_write<R>(&self, write: impl FnOnce() -> R) -> R {
        let _timer = self.time(MemberMeasurement::LogSync);
        write()
    }
}

impl fmt::Debug for ObserverSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObserverSlot").finish_non_exhaustive()
    }
}

pub(crate) struct MeasurementTimer<'a> {
    observer: &'a ObserverSlot,
    start: Option<Instant>,
    measurement: fn(Duration) -> MemberMeasurement<'static>,
}

impl Drop for MeasurementTimer<'_> {
    fn drop(&mut self) {
        if let Some(start) = self.start {
            self.observer.report((self.measurement)(start.elapsed()));
        }
    }
}

/// Times a request, and reports it when dropped: as cancelled, unless [`end`](Self::end) has set its outcome.
pub(crate) struct RequestTimer<'a> {
    observer: &'a ObserverSlot,
    start: Option<Instant>,
    kind: RequestKind,
    outcome: RequestOutcome,
}

impl RequestTimer<'_> {
    pub(crate) fn end<T>(mut self, result: Result<T, Error>) -> Result<T, Error> {
        self.outcome = result.as_ref().map_or_else(|error| RequestOutcome::Error(error.kind()), |_| RequestOutcome::Ok);
        result
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        if let Some(start) = self.start {
            let kind = self.kind;
            let outcome = self.outcome;
            self.observer.report(MemberMeasurement::Request { kind, outcome, time: start.elapsed() });
        }
    }
}
