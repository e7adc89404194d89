//! Reads this member's catalog on a dedicated thread, as of the log entry that began an audit round.

use core::error::Error;
use std::sync::{Arc, OnceLock, Weak, mpsc};

use blockraft_catalog::audit::AuditError;
use blockraft_catalog::{CatalogReader, Table};
use blockraft_protocol::client::{AuditFinding, CatalogAuditScope};
use blockraft_types::LogIndex;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::{error, warn};

use crate::audit::records::AuditRecords;
use crate::runtime;
use crate::work_tracker::DiskWorkGuard;

/// The state of this member's latest catalog read for an audit. The reading thread exits as soon as the slot for its
/// result is dropped.
#[derive(Debug, Default)]
pub(crate) struct AuditReadState {
    latest: Mutex<Option<(LogIndex, Arc<OnceLock<AuditFinding>>)>>,
    pub(super) ended: Arc<Notify>,
}

/// Starts the catalog reads of an audit, and cancels the latest read when dropped.
pub(super) struct AuditReadStarter {
    pub(super) readings: Arc<AuditReadState>,
    pub(super) rows: CatalogReader<Arc<dyn Table>>,
    pub(super) work_token: DiskWorkGuard,
}

impl AuditReadState {
    /// This member's result for the audit round that began at the applied entry `round`; `None` while the catalog is
    /// being read, and once a later round has begun.
    pub(super) fn finding(&self, round: LogIndex) -> Option<AuditFinding> {
        match &*self.latest.lock() {
            Some((index, finding)) if round <= *index => finding.get().copied().filter(|_| round == *index),
            _ => Some(AuditFinding::Missed),
        }
    }

    pub(crate) fn is_reading(&self) -> bool {
        self.latest.lock().as_ref().is_some_and(|(_, finding)| finding.get().is_none())
    }
}

impl AuditReadStarter {
    /// Starts reading the catalog on a new thread. Called while the entry that begins an audit round is applied. Waits
    /// only until the new thread has opened its catalog view, because a view can't move between threads.
    pub(super) fn begin(&self) {
        let Some(round) = AuditRecords::read(&self.rows).ok().and_then(|records| records.value.round()) else { return };
        let finding = Arc::new(OnceLock::new());
        let (viewing, viewed) = mpsc::sync_channel(0);
        let rows = self.rows.clone();
        let finding_slot = Arc::downgrade(&finding);
        let ended = Arc::clone(&self.readings.ended);
        let work_token = self.work_token.clone();
        let spawned = runtime::spawn_thread("audit", move || async move {
            let read = read(rows, round.scope, viewing, &finding_slot);
            drop(work_token);
            if let Some(finding_slot) = finding_slot.upgrade() {
                finding_slot.get_or_init(|| read.unwrap_or_else(|error| unreadable(&error)));
                ended.notify_one();
            }
        });
        if let Err(error) = spawned {
            finding.get_or_init(|| unreadable(&error));
        }
        let _closed = viewed.recv();
        *self.readings.latest.lock() = Some((round.index, finding));
    }
}

impl Drop for AuditReadStarter {
    fn drop(&mut self) {
        *self.readings.latest.lock() = None;
    }
}

fn read(
    rows: CatalogReader<Arc<dyn Table>>,
    scope: CatalogAuditScope,
    viewing: mpsc::SyncSender<()>,
    finding_slot: &Weak<OnceLock<AuditFinding>>,
) -> Result<AuditFinding, AuditError> {
    let export = rows.export()?;
    drop(viewing);
    let should_continue = || finding_slot.strong_count() > 0;
    let digest = export.digest(&should_continue)?;
    let recount = (scope == CatalogAuditScope::Holds).then(|| export.recount(&should_continue)).transpose()?;
    for fault in recount.iter().flat_map(|recount| &recount.examples) {
        error!(%fault, "holds_miscounted");
    }
    Ok(AuditFinding::Read { digest, faults: recount.map(|recount| recount.faults) })
}

fn unreadable(error: &(dyn Error + 'static)) -> AuditFinding {
    warn!(error, "catalog_unreadable");
    AuditFinding::Unreadable
}
