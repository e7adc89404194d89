//! Expires abandoned imports.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::table::Table;
use blockraft_catalog::{CatalogReader, Command};
use blockraft_member::write_error::WriteError;
use blockraft_types::Role;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::driver::NodeDriver;
use crate::write::writer::Writer;

pub use blockraft_member::import_watch::ImportWatch;

/// Runs until the node has stopped. Every node watches, so that a new leader knows the ages; only the leader expires
/// imports.
pub(crate) async fn watch_imports(
    driver: NodeDriver,
    writer: Writer,
    rows: CatalogReader<Arc<dyn Table>>,
    lease: Duration,
) {
    let begun = Instant::now();
    let mut looks = interval((lease / LOOKS_PER_LEASE).max(Duration::from_millis(1)));
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut watch = ImportWatch::default();
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = writer.closed() => return,
        }
        let open = match rows.imports() {
            Ok(open) => open.value,
            Err(error) => {
                warn!(error = &error as &dyn std::error::Error, "imports_unreadable");
                continue;
            }
        };
        let due = watch.look(begun.elapsed(), lease, open.iter());
        if driver.roles().borrow().role != Role::Leader {
            continue;
        }
        for (import, last_kept) in due {
            info!(%import, "import_abandoned");
            // After a failure, the next look finds the import again.
            if let Err(WriteError::Stopping) = writer.command(Command::ExpireImport { import, last_kept }).await {
                return;
            }
        }
    }
}

/// Looks per lease: an abandoned import stays open for a lease and one interval between looks, at most.
const LOOKS_PER_LEASE: u32 = 8;
