//! Finishes an upgrade as soon as all members run this release.

use std::time::Duration;

use blockraft_node::{Node, WriteError};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Runs until the cluster uses the log commands of this release. Only the leader acts.
pub(crate) async fn finish(node: Node) {
    let mut next_warning = Instant::now() + FIRST_WARNING;
    loop {
        if node.is_leader() {
            match node.finish_upgrade().await {
                Ok(()) => return info!("all_members_upgraded"),
                Err(WriteError::Stopping) => return,
                Err(WriteError::MemberTooOld { node }) if next_warning <= Instant::now() => {
                    warn!(member = node.0, "upgrade_waits_for_member");
                    next_warning = Instant::now() + WARNING_PERIOD;
                }
                Err(_) => {}
            }
        }
        sleep(LOOK_PERIOD).await;
    }
}

const LOOK_PERIOD: Duration = Duration::from_millis(250);
const FIRST_WARNING: Duration = Duration::from_secs(60);
const WARNING_PERIOD: Duration = Duration::from_secs(3_600);
