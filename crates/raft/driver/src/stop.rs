//! The reasons why a driver stops.

use std::sync::Arc;

use blockraft_log::{CompactError, PersistError, ReadError, ResetError};
use thiserror::Error;

use crate::contradiction::LogContradiction;
use crate::state_machine::{ApplyError, FlushError, SnapshotInstallError};

/// Why a driver stopped.
///
/// All reasons but [`Shutdown`](Self::Shutdown) and [`Cancelled`](Self::Cancelled) need an operator: the process should
/// exit.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum StopReason {
    /// The driver was asked to stop.
    #[error("shut down")]
    Shutdown,
    /// The log can't be written. Entries of the failed write may or may not be there after a restart; only durable
    /// entries were acknowledged.
    #[error("the log can't be written")]
    LogFailed {
        /// The log's error, the same for every group of the node.
        #[source]
        source: Arc<PersistError>,
    },
    /// The log can't be compacted.
    #[error("the log can't be compacted")]
    CompactFailed {
        /// The log's error.
        #[source]
        source: Arc<CompactError>,
    },
    /// The log can't be reset to a snapshot.
    #[error("the log can't be reset to a snapshot")]
    ResetFailed {
        /// The log's error.
        #[source]
        source: Arc<ResetError>,
    },
    /// The state machine can't install a snapshot.
    #[error("the state machine stopped")]
    InstallFailed {
        /// The state machine's error.
        #[source]
        source: Arc<SnapshotInstallError>,
    },
    /// Committed entries can't be read back from the log before they are applied. The other members continue without
    /// this one.
    #[error("committed entries can't be read back (check the disk, and replace this member if it doesn't start again)")]
    ReadFailed {
        /// The log's error.
        #[source]
        source: Arc<ReadError>,
    },
    /// An entry can't be applied.
    #[error("the state machine stopped")]
    ApplyFailed {
        /// The entry and the error.
        #[source]
        source: Arc<ApplyError>,
    },
    /// The state machine can't be made durable.
    #[error("the state machine stopped")]
    FlushFailed {
        /// The state machine's error.
        #[source]
        source: Arc<FlushError>,
    },
    /// The local log and another member's log have different entries at the same term and index.
    #[error("the log contradicts that of another member")]
    LogContradicted {
        /// The log position at which the entries differ, and the result of checking the local log.
        #[source]
        source: LogContradiction,
    },
    /// The append gate can no longer store the payloads of log entries; see
    /// [`DriverHandle::fail_gate`](crate::DriverHandle::fail_gate).
    #[error("the data that log entries depend on can't be stored")]
    GateFailed {
        /// The error that was passed to `fail_gate`.
        #[source]
        source: Arc<dyn core::error::Error + Send + Sync>,
    },
    /// The member must no longer participate; see [`DriverHandle::fail_member`](crate::DriverHandle::fail_member).
    #[error("this member may no longer participate in the group")]
    MemberUnfit {
        /// The reason that was passed to `fail_member`.
        #[source]
        source: Arc<dyn core::error::Error + Send + Sync>,
    },
    /// A thread of the driver panicked: a bug in blockraft, in the gate or in the state machine. The message is on
    /// stderr.
    #[error("the {thread} thread panicked")]
    Panicked {
        /// The name of the thread.
        thread: &'static str,
    },
    /// The future of [`Driver::start_as_future`](crate::Driver::start_as_future) was dropped before a shutdown.
    #[error("the driver's future was dropped")]
    Cancelled,
}

/// The driver has stopped and can't carry out the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the driver has stopped")]
pub struct Stopped;
