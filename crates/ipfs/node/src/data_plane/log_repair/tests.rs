//! The repair after a start.

use core::future::poll_fn;
use core::pin::pin;
use core::time::Duration;
use std::sync::Arc;

use blockraft_node_core::member::replay::ReferencedBlock;
use blockraft_node_core::payloads::BlockDescriptor;
use tokio::time::timeout;

use super::{CHECKED_AT_ONCE, LogRepair};
use crate::node::Node;
use crate::pins::dag::tests::{HOUR, block, leaf, single_node};
use crate::testing::virtual_time;

fn repair_of(node: &Node) -> LogRepair {
    let shared = &node.shared;
    LogRepair {
        driver: shared.driver.clone(),
        blocks: Arc::clone(&shared.blocks),
        rows: shared.reader.rows.clone(),
        inline: Arc::clone(&shared.inline),
        scrub: node.shared.reader.scrub.clone(),
    }
}

/// A row that was renewed after the start names a later entry than the last one before the start.
#[tokio::test(crate = "virtual_time")]
async fn the_repair_ends_for_a_block_that_was_renewed_and_collected_after_the_start() {
    let node = single_node(HOUR).await;
    node.put(block(1)).await.expect("put");
    let named = BlockDescriptor { name: leaf(2).multihash, length: 300 };
    let gone = ReferencedBlock { named, index: node.status().last_applied().index };
    timeout(Duration::from_secs(30), repair_of(&node).run(vec![gone])).await.expect("in time");
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_check_of_a_long_log_lets_other_tasks_run() {
    let node = single_node(HOUR).await;
    node.put(block(1)).await.expect("put");
    let named = BlockDescriptor { name: leaf(2).multihash, length: 300 };
    let gone = ReferencedBlock { named, index: node.status().last_applied().index };
    let mut check = pin!(repair_of(&node).run(vec![gone; 5 * CHECKED_AT_ONCE]));
    let mut polls = 0;
    poll_fn(|context| {
        polls += 1;
        check.as_mut().poll(context)
    })
    .await;
    assert!(polls >= 5, "{polls} polls");
    node.shutdown().await;
}
