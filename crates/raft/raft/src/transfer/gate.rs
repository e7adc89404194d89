//! This crate's `AppendGate` for the Raft driver. It admits all entries, and coordinates snapshot transfers with the
//! log's compaction.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::internal::LeaderLagLimit;
use blockraft_driver::{
    AppendGate, AppendGateUpdates, LogEvent, ProposalAdmissionDecision, ProposalTicket, Snapshot, SnapshotOffer,
    SnapshotSupport,
};
use blockraft_types::{Entry, LogIndex, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::lag::LeaderApplyLagLimit;
use crate::log_limit::LogSizeLimit;

#[derive(Debug)]
pub(crate) struct SnapshotTransferState {
    /// The snapshot that the leader has offered to this member. Cleared when the import ends.
    pub(crate) offer: watch::Sender<Option<SnapshotOffer>>,
    /// Notified when the received snapshot is installed or not needed.
    pub(crate) offer_decided: Notify,
    /// For each member that is receiving a snapshot, the index after which log entries must not be compacted.
    pub(crate) holds: Mutex<BTreeMap<NodeId, LogIndex>>,
    /// The index up to which the log should be compacted: the last entry of the latest snapshot requested through
    /// `RaftNode::snapshot`.
    pub(crate) compaction_wanted: Mutex<Option<LogIndex>>,
    pub(crate) log_limit: Arc<LogSizeLimit>,
    /// When a snapshot for another member last failed or stalled here, unless one has succeeded since.
    pub(crate) export_failure: Mutex<Option<Instant>>,
}

impl SnapshotTransferState {
    pub(crate) fn new(log_limit: Arc<LogSizeLimit>) -> Self {
        let (offer, offer_decided, holds, compaction_wanted, export_failure) = Default::default();
        Self { offer, offer_decided, holds, compaction_wanted, log_limit, export_failure }
    }
}

#[derive(Debug)]
pub(crate) struct SnapshotTransferGate(
    pub(crate) Arc<SnapshotTransferState>,
    pub(crate) NodeId,
    pub(crate) LeaderApplyLagLimit,
);

impl AppendGate for SnapshotTransferGate {
    type Event = Box<Snapshot>;

    fn admit(&mut self, entries: &[Entry]) -> usize {
        entries.len()
    }

    fn admit_proposal(&mut self, _: ProposalTicket, _: &Bytes) -> ProposalAdmissionDecision {
        ProposalAdmissionDecision::Enter
    }

    fn handle(&mut self, received: Box<Snapshot>) -> AppendGateUpdates {
        AppendGateUpdates { snapshot: Some(*received), ..AppendGateUpdates::default() }
    }

    fn tick(&mut self) -> AppendGateUpdates {
        AppendGateUpdates::default()
    }

    fn observe(&mut self, event: LogEvent<'_>) {
        match event {
            LogEvent::SnapshotWanted(offer) => _ = self.0.offer.send_replace(Some(offer)),
            LogEvent::Compacted { through } => _ = self.0.compaction_wanted.lock().take_if(|wanted| *wanted <= through),
            LogEvent::SnapshotInstalled(_) => {
                *self.0.compaction_wanted.lock() = None;
                self.0.offer_decided.notify_one();
            }
            LogEvent::Unreadable(index) => self.0.log_limit.note_unreadable(index),
            LogEvent::SnapshotUnneeded(_) => self.0.offer_decided.notify_one(),
            // On becoming leader, forget earlier export failures, so that this member tries to send snapshots again.
            LogEvent::Leader { leader, .. } if leader == Some(self.1) => *self.0.export_failure.lock() = None,
            _ => {}
        }
    }

    fn compaction_floor(&self) -> LogIndex {
        self.0.holds.lock().values().copied().min().unwrap_or(LogIndex(u64::MAX))
    }

    fn compaction_wanted(&self) -> Option<LogIndex> {
        *self.0.compaction_wanted.lock()
    }

    fn snapshot_support(&self) -> SnapshotSupport {
        SnapshotSupport::Provided
    }

    fn log_bytes_max(&self) -> Option<u64> {
        Some(self.0.log_limit.bytes())
    }

    fn lag_limit(&self) -> LeaderLagLimit {
        self.2.limit()
    }

    fn is_obstructed(&self) -> bool {
        self.0.export_failure.lock().is_some_and(|at| at.elapsed() < FAILURE_AGE_MAX)
    }
}

/// How long a member is considered unfit to lead after it failed to write a snapshot for a peer. So if no member can
/// write one, leadership soon stops moving between them.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(300);
