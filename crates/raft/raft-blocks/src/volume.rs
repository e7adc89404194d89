//! Monitors the free space of the volume that contains an on-disk block list. That space can change even while no
//! command is applied.

use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_raft::Peers;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::backend::BlockStoreBackend;
use crate::replica::{BlockStoreReplica, needs_restart};

/// Measures the volume's free space every second, and announces when it becomes full or has space again. Returns only
/// on failure, such as when the state can't be saved.
pub(crate) async fn watch<B: BlockStoreBackend>(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) -> io::Error {
    let gauge = Arc::clone(&replica.owner.gauge);
    if !gauge.is_known() {
        return core::future::pending().await;
    }
    let mut was_full = false;
    loop {
        if was_full != gauge.is_full() {
            was_full = !was_full;
            if was_full {
                warn!("state_volume_full");
            } else {
                info!("state_volume_has_space");
            }
            peers.announce(true);
        }
        let has_unsaved_rows = match replica.spawn(|replica| Ok(measure(replica))).await {
            Ok(has_unsaved_rows) => has_unsaved_rows,
            Err(error) => return error,
        };
        // While the volume is full, save any buffered changes right away: removed rows free no space until their
        // removal is written to the table.
        if gauge.is_full()
            && has_unsaved_rows
            && let Err(error) = peers.save_state().await
        {
            return needs_restart(error);
        }
        sleep(INTERVAL).await;
    }
}

/// Measures the volume's free space, and updates its full status. Returns whether the replicated block list has unsaved
/// changes in its current write buffer.
fn measure<B: BlockStoreBackend>(replica: &BlockStoreReplica<B>) -> bool {
    replica.view().table().measure();
    replica.view().check_space()
}

const INTERVAL: Duration = Duration::from_secs(1);
