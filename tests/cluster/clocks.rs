//! One member's wall clock is wrong.

use core::time::Duration;

use blockraft_blocks::Codec;
use blockraft_node::internal::simulation::SimulatedProcess;
use blockraft_node::{BucketOperation, PinOptions};
use blockraft_tests::bucket::{attach, block, brisk, put_all, until};
use blockraft_tests::{Cluster, TEST_TIMEOUT, settle, virtual_time};
use blockraft_types::NodeId;

#[tokio::test(crate = "virtual_time")]
async fn a_member_with_a_wrong_clock_dates_pins_and_expiries_by_the_majority() {
    let cluster = Cluster::start(3).await;
    let wrong = NodeId(1);
    let node = cluster.node(wrong);
    for (number, time) in [(0, true_time() - 2 * DAY), (1, true_time() + 400 * DAY)] {
        cluster.member(wrong).set_wall_clock(time);
        knows_the_time(&cluster, wrong).await;
        put_all(node, [number]).await;
        let root = block(number).cid(Codec::RAW);
        let member = node.clone();
        let pinned = root.clone();
        let pinning = async move {
            let expiry = member.cluster_time().expiry_after(DAY);
            member.pin_set().expiring(Some(expiry)).add(&pinned, &PinOptions::default()).await.unwrap();
        };
        cluster.member(wrong).run(pinning).await;
        let pin = node.pin_set().of(&root).await.unwrap().remove(0);
        assert!(is_near(pin.created.unwrap(), true_time()) && is_near(pin.expires.unwrap(), true_time() + DAY));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_leader_whose_clock_is_ahead_dates_no_checkpoint_in_the_future() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let node = cluster.node(leader);
    cluster.member(leader).set_wall_clock(true_time() + 400 * DAY);
    knows_the_time(&cluster, leader).await;
    cluster.bucket.tune(cluster.running(), brisk);
    attach(node).await;
    put_all(node, 0..2).await;
    node.bucket(BucketOperation::Checkpoint).await.unwrap();
    let status = until(node, "a checkpoint", |status| status.last_checkpoint.is_some()).await;
    assert!(is_near(status.last_checkpoint.unwrap() * 1_000, true_time()), "{status:?}");
    cluster.stop().await;
}

/// The negative control.
#[tokio::test(crate = "virtual_time")]
async fn a_majority_of_wrong_clocks_outvotes_the_right_one() {
    let cluster = Cluster::start(3).await;
    for wrong in [NodeId(1), NodeId(2)] {
        cluster.member(wrong).set_wall_clock(true_time() - 2 * DAY);
    }
    let is_outvoted = async || is_near(time_at(&cluster, NodeId(3)).await, true_time() - 2 * DAY).then_some(());
    settle("the member takes the wrong time", TEST_TIMEOUT, is_outvoted).await;
    cluster.stop().await;
}

async fn time_at(cluster: &Cluster, id: NodeId) -> u64 {
    let node = cluster.node(id).clone();
    cluster.member(id).run(async move { node.cluster_time().now() }).await
}

/// Waits until the member has outvoted its own clock.
async fn knows_the_time(cluster: &Cluster, id: NodeId) {
    let is_right = async || is_near(time_at(cluster, id).await, true_time()).then_some(());
    settle("the member knows the true time", TEST_TIMEOUT, is_right).await;
}

fn true_time() -> Duration {
    SimulatedProcess::current().expect("time is virtual").wall_clock()
}

fn is_near(milliseconds: u64, time: Duration) -> bool {
    Duration::from_millis(milliseconds).abs_diff(time) < Duration::from_secs(60)
}

const DAY: Duration = Duration::from_hours(24);
