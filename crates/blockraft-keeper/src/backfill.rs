//! Adds the pins from before an upgrade to the index.

use core::time::Duration;

use blockraft_catalog::GraphCommand;
use tracing::debug;

use crate::host::{Host, KeeperError, read};

/// Ends when the index is complete.
pub(crate) async fn backfill(host: &dyn Host) {
    loop {
        match step(host).await {
            Ok(None) => return,
            Ok(Some(pause)) => host.sleep(pause).await,
            Err(error) => {
                debug!(%error, "pins_not_indexed");
                host.sleep(LOOK).await;
            }
        }
    }
}

/// Returns the time until the next step, if one is needed.
async fn step(host: &dyn Host) -> Result<Option<Duration>, KeeperError> {
    let begun = host.now();
    let (knows_upkeep, step) = read(host, |rows| Ok((rows.knows_upkeep()?.value, rows.next_index_step()?))).await?;
    let Some(step) = step else { return Ok((!knows_upkeep).then_some(LOOK)) };
    host.commit(GraphCommand::Request(step)).await?;
    Ok(Some(PAUSE_PER_STEP * host.now().saturating_sub(begun)))
}

const LOOK: Duration = Duration::from_secs(1);

/// The pause as a multiple of the last step's time. Meanwhile clients write, and slower members catch up.
const PAUSE_PER_STEP: u32 = 3;
