//! The tasks of a single node.

use core::error::Error;
use core::future::pending;
use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::ClusterVersion;
use blockraft_driver::StopReason;
use futures::FutureExt;
use tokio::time::timeout;

use crate::node::Node;
use crate::start::tests::{Kept, single_node_config};
use crate::tasks::NodeTasks;
use crate::testing::settle::WATCHDOG;

async fn started() -> Node {
    Kept::nothing().start(single_node_config(1, 1)).await.unwrap()
}

async fn cause_of_stop(node: &Node) -> String {
    timeout(WATCHDOG, node.stopped()).await.unwrap().source().unwrap().to_string()
}

#[tokio::test]
async fn a_task_that_panics_or_ends_stops_the_node_with_its_name() {
    let node = started().await;
    node.shared.tasks.spawn_finite("doomed", async { panic!("planted") });
    assert!(cause_of_stop(&node).await.contains("`doomed` panicked"));

    let node = started().await;
    node.shared.transport.close().await;
    assert!(cause_of_stop(&node).await.contains("inbox` ended"));
}

#[tokio::test]
async fn the_stop_waits_until_an_aborted_task_has_dropped_its_values() {
    let node = started().await;
    let value = Arc::new(());
    let tasks = NodeTasks::new(node.shared.driver.clone(), &node.shared.writer.closing);
    let held = Arc::clone(&value);
    tasks.spawn("holder", pending().map(move |()| drop(held)));
    tasks.abort();
    tasks.tracker.end(async {}).await;
    assert_eq!(Arc::strong_count(&value), 1);
    node.shutdown().await;
}

#[tokio::test]
async fn expected_ends_stop_nothing() {
    let node = started().await;
    node.task_watch().finite("short", async {}).await;
    node.finish(Duration::ZERO).await;
    node.task_watch().endless("late", async {}).await;
    assert!(matches!(node.shutdown().await, StopReason::Shutdown));
}

#[tokio::test]
async fn a_task_may_end_while_the_last_restore_point_is_saved() {
    let node = started().await;
    assert!(node.save_to_bucket(WATCHDOG).await);
    node.task_watch().endless("refused", async {}).await;
    assert!(matches!(node.shutdown().await, StopReason::Shutdown));
}

#[tokio::test]
async fn a_leader_raises_the_cluster_version_unasked() {
    let node = started().await;
    let driver = &node.shared.driver;
    let mut applied = driver.applied_index();
    while node.cluster_version() < ClusterVersion::NEWEST {
        applied = timeout(WATCHDOG, driver.wait_applied(applied.next())).await.unwrap().unwrap();
    }
    node.shutdown().await;
}
