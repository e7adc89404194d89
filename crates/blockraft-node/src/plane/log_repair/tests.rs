//! The end of the repair after a start.

use core::time::Duration;
use std::sync::Arc;

use blockraft_exchange::Named;
use blockraft_member::replay::Spoken;
use tokio::time::timeout;

use super::LogRepair;
use crate::pins::graph::tests::{HOUR, block, leaf, lone_node};

/// A row that was renewed after the start names a later entry than the last one before the start.
#[tokio::test]
async fn the_repair_ends_for_a_block_that_was_renewed_and_collected_after_the_start() {
    let node = lone_node(HOUR).await;
    node.put(block(1)).await.expect("put");
    let shared = &node.shared;
    let log_repair = LogRepair {
        driver: shared.driver.clone(),
        blocks: Arc::clone(&shared.blocks),
        rows: shared.rows.clone(),
        inline: Arc::clone(&shared.inline),
    };
    let named = Named { name: leaf(2).multihash, length: 300 };
    let gone = Spoken { named, index: node.status().last_applied().index };
    timeout(Duration::from_secs(30), log_repair.run(vec![gone])).await.expect("in time");
    node.shutdown().await;
}
