//! Expires abandoned imports.

use core::time::Duration;
use std::error::Error;
use std::sync::Arc;

use blockraft_catalog::{
    CatalogReader, Command, ImportHolder, OpenImports, ReadRowError, RequestCommand, Table, ValueAtLogPosition,
};
use blockraft_node_core::member::import_watch::ImportRenewalTracker;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::OpenImport;
use blockraft_types::{ImportId, LogIndex, Role};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{debug, info, warn};

use crate::driver::NodeDriver;
use crate::runtime;
use crate::write::writer::CommandWriter;

/// The time that each open import has gone without a renewal.
#[derive(Debug)]
pub(crate) struct ImportLeases {
    begun: Instant,
    client_lease: Duration,
    clients: Mutex<ImportRenewalTracker>,
    nodes: Mutex<ImportRenewalTracker>,
}

impl ImportLeases {
    pub(crate) fn new(client_lease: Duration) -> Self {
        Self { begun: Instant::now(), client_lease, clients: Mutex::default(), nodes: Mutex::default() }
    }

    pub(crate) fn of(&self, holder: ImportHolder) -> Duration {
        if holder == ImportHolder::Node { self.client_lease.min(NODE_LEASE) } else { self.client_lease }
    }

    pub(crate) fn describe(&self, id: ImportId) -> OpenImport {
        let holder = ImportHolder::of(id);
        let mut import = OpenImport::new(id, self.of(holder).as_secs());
        import.is_held_by_node = holder == ImportHolder::Node;
        import.idle_seconds =
            self.watch(holder).lock().idle_for(id, self.begun.elapsed()).unwrap_or_default().as_secs();
        import
    }

    /// The imports whose lease has expired, each with the log entry that last renewed it.
    fn look(&self, open: &OpenImports) -> Vec<(ImportId, LogIndex)> {
        let due = |holder| {
            let held = open.iter().filter(|(id, _)| ImportHolder::of(*id) == holder);
            self.watch(holder).lock().look(self.begun.elapsed(), self.of(holder), held)
        };
        [ImportHolder::Client, ImportHolder::Node].into_iter().flat_map(due).collect()
    }

    fn watch(&self, holder: ImportHolder) -> &Mutex<ImportRenewalTracker> {
        if holder == ImportHolder::Node { &self.nodes } else { &self.clients }
    }
}

/// Expires abandoned imports until the node has stopped. Every node tracks how long each import has gone without a
/// renewal, so that a new leader already knows; only the leader expires imports.
pub(crate) async fn watch_imports(
    driver: NodeDriver,
    writer: CommandWriter,
    rows: CatalogReader<Arc<dyn Table>>,
    leases: Arc<ImportLeases>,
) {
    let lease = leases.of(ImportHolder::Node);
    let mut polls = interval((lease / LOOKS_PER_LEASE).max(Duration::from_millis(1)));
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Start with a refund pass: an earlier leader may have expired an import, and stopped before refunding its quota
    // charges.
    let mut is_refund_due = true;
    loop {
        tokio::select! {
            biased;
            () = writer.closed() => return,
            _ = polls.tick() => {}
        }
        let open = match rows.imports() {
            Ok(open) => open.value,
            Err(error) => {
                warn!(error = &error as &dyn Error, "imports_unreadable");
                continue;
            }
        };
        if driver.roles().borrow().leader.is_none() {
            // Restart the leases of imports that nodes keep open: without a leader no node can renew them, and the
            // outage may well outlast a lease.
            *leases.nodes.lock() = ImportRenewalTracker::default();
        }
        let due = leases.look(&open);
        if driver.roles().borrow().role != Role::Leader {
            is_refund_due = true;
            continue;
        }
        for (import, last_kept) in due {
            info!(%import, "import_abandoned");
            is_refund_due = true;
            // Ignore other errors: the next check finds the import again.
            if let Err(WriteError::Stopping) = writer.command(Command::ExpireImport { import, last_kept }).await {
                return;
            }
        }
        if is_refund_due {
            match Box::pin(refund_abandoned_uploads(&writer, &rows)).await {
                Ok(()) => is_refund_due = false,
                Err(error) => debug!(%error, "uploads_not_refunded"),
            }
        }
    }
}

/// Refunds the quota charges of uploads whose import has expired. The keeper's periodic sweep refunds those whose
/// import ended in another way.
async fn refund_abandoned_uploads(
    writer: &CommandWriter,
    rows: &CatalogReader<Arc<dyn Table>>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let ValueAtLogPosition { position, value: owners } = rows.owners(None, 1)?;
    if owners.items.is_empty() {
        return Ok(());
    }
    let through = position.index;
    let mut after = None;
    loop {
        let rows = rows.clone();
        let read = move || {
            Ok::<_, ReadRowError>((
                rows.abandoned_uploads(after, through)?,
                rows.refundable(after, through)?.value.next,
            ))
        };
        let (discards, next) = runtime::spawn_blocking(read).await??;
        for (owner, discard) in discards {
            writer.run_in(None, RequestCommand::Owner(owner, discard).into()).await?;
        }
        after = next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// The number of checks per lease. An abandoned import stays open for at most one lease plus one check interval.
const LOOKS_PER_LEASE: u32 = 8;

/// The maximum lease of an import that a node keeps open for an upload. It is short because the upload dies with its
/// node, and the import should end soon after.
const NODE_LEASE: Duration = Duration::from_secs(30);
