//! One member's wall clock is wrong.

use core::time::Duration;

use blockraft_blocks::Codec;
use blockraft_catalog::ClusterVersion;
use blockraft_node::simulation::Process;
use blockraft_node::{BucketOperation, PinOptions};
use blockraft_tests::bucket::{attach, block, brisk, put_all, until};
use blockraft_tests::{Cluster, PATIENCE, eventually, settle, virtual_time};
use blockraft_types::NodeId;

#[tokio::test(crate = "virtual_time")]
async fn a_member_with_a_wrong_clock_dates_pins_and_expiries_by_the_majority() {
    let (cluster, wrong) = (Cluster::start(3).await, NodeId(1));
    let node = cluster.node(wrong);
    eventually("the upgrade", PATIENCE, || (node.cluster_version() == ClusterVersion::NEWEST).then_some(())).await;
    for (number, time) in [(0, true_time() - 2 * DAY), (1, true_time() + 400 * DAY)] {
        cluster.member(wrong).set_wall_clock(time);
        knows_the_time(&cluster, wrong).await;
        put_all(node, [number]).await;
        let root = block(number).cid(Codec::RAW);
        let (member, pinned) = (node.clone(), root.clone());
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

/// The negative control: wire version 11 is release 0.4.0.
#[tokio::test(crate = "virtual_time")]
async fn among_older_members_a_node_has_only_its_own_clock() {
    let (cluster, [leader, old, _]) = Cluster::start_mixed(11).await;
    cluster.ids().for_each(|peer| cluster.versions.set(old, peer, Some(11)));
    cluster.member(old).set_wall_clock(true_time() - 2 * DAY);
    eventually("a round of clock readings", PATIENCE, || cluster.node(leader).majority_time()).await;
    assert_eq!(cluster.node(old).majority_time(), None);
    let node = cluster.node(old).clone();
    let time = cluster.member(old).run(async move { node.cluster_time().now() }).await;
    assert!(is_near(time, true_time() - 2 * DAY));
    cluster.stop().await;
}

/// Waits until the member has outvoted its own clock.
async fn knows_the_time(cluster: &Cluster, id: NodeId) {
    let is_right = async || {
        let node = cluster.node(id).clone();
        let time = cluster.member(id).run(async move { node.cluster_time().now() }).await;
        is_near(time, true_time()).then_some(())
    };
    settle("the member knows the true time", PATIENCE, is_right).await;
}

fn true_time() -> Duration {
    Process::current().expect("time is virtual").wall_clock()
}

fn is_near(milliseconds: u64, time: Duration) -> bool {
    Duration::from_millis(milliseconds).abs_diff(time) < Duration::from_secs(60)
}

const DAY: Duration = Duration::from_hours(24);
