//! Finishes the release of gradual pins.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::table::Table;
use blockraft_catalog::{CatalogReader, GraphCommand, GraphOutcome, ListedPin, PinCursor, PinId, PinPhase};
use blockraft_member::write_error::WriteError;
use blockraft_types::Role;
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::driver::NodeDriver;
use crate::write::writer::Writer;

/// Runs until the node has stopped. Only the leader acts: the node that began a release may be gone.
pub(crate) async fn finish_releases(driver: NodeDriver, writer: Writer, rows: CatalogReader<Arc<dyn Table>>) {
    let mut looks = interval(LOOK_PERIOD);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut after = None;
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = writer.closed() => return,
        }
        if driver.roles().borrow().role != Role::Leader {
            continue;
        }
        let page = match rows.pins(after, LIST_LIMIT_MAX) {
            Ok(page) => page.value,
            Err(error) => {
                warn!(error = &error as &dyn std::error::Error, "pins_unreadable");
                continue;
            }
        };
        // Immediate pins come last, and are never released in steps.
        after = page.next.filter(|next| matches!(next, PinCursor::Gradual(_)));
        for listed in page.items {
            if let ListedPin::Gradual { id, pin } = listed
                && pin.phase == PinPhase::Releasing
                && let Err(WriteError::Stopping) = finish(&writer, id).await
            {
                return;
            }
        }
    }
}

/// Gives blocks back until the pin is gone. After a failure, a later look finds the pin again.
async fn finish(writer: &Writer, pin: PinId) -> Result<(), WriteError> {
    while let Some(GraphOutcome::PinGoesOn { .. }) = writer.run(GraphCommand::AdvancePin { pin }).await?.graph {}
    info!(%pin, "released_pin");
    Ok(())
}

/// How often the leader looks at a page of pins.
const LOOK_PERIOD: Duration = Duration::from_secs(1);
