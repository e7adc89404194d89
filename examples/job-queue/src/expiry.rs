//! The leader's background task, which takes jobs back from workers that didn't finish in time.

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;
use tracing::info;

use crate::clock::now_ms;
use crate::command::Command;
use crate::queue::Node;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Expires leases whenever this member is the leader. Returns when the member stops.
pub async fn run(node: Node) {
    node.while_leader(|_term| async {
        loop {
            if let Err(error) = expire_leases(&node).await {
                info!(%error, "postponed_lease_expiry");
            }
            sleep(CHECK_INTERVAL).await;
        }
    })
    .await;
}

async fn expire_leases(node: &Node) -> Result<()> {
    let next = node.read_blocking(|queue| queue.read(|view| view.next_expiry_ms())).await??;
    let now_ms = now_ms();
    if next.is_some_and(|until_ms| until_ms <= now_ms) {
        node.append_entry(Command::Expire { now_ms }.into()).await??;
    }
    Ok(())
}
