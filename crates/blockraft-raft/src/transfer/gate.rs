//! The driver's gate, which admits all entries and connects the transfers to the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::{
    Admission, AppendGate, GateChanges, LogEvent, ProposalTicket, Snapshot, SnapshotOffer, SnapshotSupport,
};
use blockraft_types::{Entry, LogIndex, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// The leader's offer, until the end of the import.
    pub(crate) offer: watch::Sender<Option<SnapshotOffer>>,
    /// Notified when the received snapshot is installed or not needed.
    pub(crate) judged: Notify,
    /// By receiver: the entry after which the log must stay.
    pub(crate) holds: Mutex<BTreeMap<NodeId, LogIndex>>,
    /// The last entry of the newest snapshot that a caller asked for.
    pub(crate) compaction_wanted: Mutex<Option<LogIndex>>,
}

#[derive(Debug)]
pub(crate) struct Gate(pub(crate) Arc<Transfers>);

impl AppendGate for Gate {
    type Event = Box<Snapshot>;

    fn admit(&mut self, entries: &[Entry]) -> usize {
        entries.len()
    }

    fn admit_proposal(&mut self, _: ProposalTicket, _: &Bytes) -> Admission {
        Admission::Enter
    }

    fn handle(&mut self, received: Box<Snapshot>) -> GateChanges {
        GateChanges { snapshot: Some(*received), ..GateChanges::default() }
    }

    fn tick(&mut self) -> GateChanges {
        GateChanges::default()
    }

    fn observe(&mut self, event: LogEvent<'_>) {
        match event {
            LogEvent::SnapshotWanted(offer) => _ = self.0.offer.send_replace(Some(offer)),
            LogEvent::Compacted { through } => _ = self.0.compaction_wanted.lock().take_if(|wanted| *wanted <= through),
            LogEvent::SnapshotInstalled(_) => {
                *self.0.compaction_wanted.lock() = None;
                self.0.judged.notify_one();
            }
            LogEvent::SnapshotUnneeded(_) => self.0.judged.notify_one(),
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

    fn is_obstructed(&self) -> bool {
        false
    }
}
