//! The verdict's next step names what is wrong, and following it leads to a healthy cluster.

use core::time::Duration;

use blockraft_node::internal::simulation::SimulatedProcess;
use blockraft_node::{BucketOperation, Consistency, Node};
use blockraft_objects::ObjectStore;
use blockraft_protocol::health::{HealthState, RecommendedAction};
use blockraft_tests::bucket::{Fault, block, put_all};
use blockraft_tests::tuning::{calm, impatient};
use blockraft_tests::{Cluster, StoreFault, virtual_time};
use blockraft_types::NodeId;
use tokio::time::{interval, timeout};

use crate::bucket::cold;
use crate::bucket_space::checkpoint;

/// Waits until the node's verdict has this step. Without a step, the cluster must be healthy.
async fn advises(node: &Node, step: Option<RecommendedAction>) {
    let mut polls = interval(Duration::from_millis(200));
    let mut said = String::new();
    let waiting = async {
        loop {
            polls.tick().await;
            let health = node.fresh_cluster_health().await;
            if health.verdict.step() == step.as_ref() {
                return health.verdict.state;
            }
            said = health.verdict.to_string();
        }
    };
    let state = timeout(Duration::from_secs(120), waiting).await;
    assert_eq!(state.ok().map(|state| state == HealthState::Healthy), Some(step.is_none()), "{step:?}: {said}");
}

async fn all_advise(cluster: &Cluster, step: Option<RecommendedAction>) {
    for node in cluster.running() {
        advises(node, step.clone()).await;
    }
}

async fn ends_healthy(cluster: Cluster) {
    all_advise(&cluster, None).await;
    cluster.stop().await;
}

const fn start(node: NodeId) -> RecommendedAction {
    RecommendedAction::Start { node, may_have_moved: false }
}

#[tokio::test(crate = "virtual_time")]
async fn a_follower_a_leader_or_a_learner_that_is_down_is_started() {
    let mut cluster = Cluster::start(3).await;
    let follower = cluster.follower().await;
    let leader = cluster.leader().await;
    let learner = cluster.join().await;
    cluster.node(leader).add_member(cluster.newcomer(learner)).await.expect("all members are up");
    for id in [follower, leader, learner] {
        all_advise(&cluster, None).await;
        cluster.crash(id).await;
        all_advise(&cluster, Some(start(id))).await;
        cluster.restart(id).await;
    }
    ends_healthy(cluster).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_member_that_is_permanently_lost_is_removed() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let lost = cluster.follower().await;
    cluster.crash(lost).await;
    all_advise(&cluster, Some(start(lost))).await;
    cluster.node(leader).remove_member(lost).await.expect("a majority is up");
    ends_healthy(cluster).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_majority_that_is_down_is_started_one_voter_after_the_other() {
    let mut cluster = Cluster::start_tuned(3, impatient).await;
    let down = [2, 3].map(NodeId);
    for id in down {
        cluster.crash(id).await;
    }
    all_advise(&cluster, Some(RecommendedAction::StartVoters(down.to_vec()))).await;
    cluster.restart(down[0]).await;
    all_advise(&cluster, Some(start(down[1]))).await;
    cluster.restart(down[1]).await;
    ends_healthy(cluster).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_full_disk_gets_space_and_a_stalled_one_is_checked() {
    for fault in [StoreFault::Full, StoreFault::Stalled] {
        let cluster = Cluster::start_tuned(3, calm).await;
        let leader = cluster.node(cluster.leader().await);
        let follower = cluster.follower().await;
        all_advise(&cluster, None).await;
        cluster.member(follower).store.set(fault);
        put_all(leader, [0]).await;
        let step = if fault == StoreFault::Full { RecommendedAction::FreeSpace } else { RecommendedAction::CheckDisk };
        all_advise(&cluster, Some(step(follower))).await;
        cluster.member(follower).store.set(StoreFault::None);
        ends_healthy(cluster).await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_lost_block_is_added_again() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.leader().await);
    let name = *block(0).multihash();
    put_all(node, [0]).await;
    cluster.level().await;
    assert!(cluster.ids().all(|id| cluster.member(id).blocks.damage(&name)));
    node.get(name, Consistency::Local).await.expect_err("no copy is intact");
    all_advise(&cluster, Some(RecommendedAction::AddLostContent)).await;
    put_all(node, [0]).await;
    ends_healthy(cluster).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_wrong_clock_is_corrected() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.node(cluster.leader().await);
    let wrong = cluster.follower().await;
    let true_time = || SimulatedProcess::current().expect("time is virtual").wall_clock();
    cluster.member(wrong).set_wall_clock(true_time() + Duration::from_hours(1));
    advises(leader, Some(RecommendedAction::SetClock(wrong))).await;
    cluster.member(wrong).set_wall_clock(true_time());
    ends_healthy(cluster).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_failing_bucket_is_fixed_and_a_replaced_cluster_is_given_up() {
    let cluster = cold(Cluster::start(3).await, 8).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    all_advise(&cluster, Some(RecommendedAction::FixBucket)).await;
    cluster.bucket.set(cluster.ids(), None);
    all_advise(&cluster, None).await;

    let marker = cluster.bucket.objects_in("/cluster").into_keys().next().expect("the prefix has a marker");
    cluster.bucket.objects.put(&marker.replace("/cluster", "/holders/other"), "bytes".into()).await.unwrap();
    cluster.bucket.objects.delete(&marker).await.unwrap();
    all_advise(&cluster, Some(RecommendedAction::UseSuccessor)).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_lost_majority_is_recovered_and_the_bucket_adopted() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    let survivor = NodeId(1);
    let lost = [2, 3].map(NodeId);
    for id in lost {
        cluster.crash(id).await;
    }
    all_advise(&cluster, Some(RecommendedAction::StartVoters(lost.to_vec()))).await;
    cluster.crash(survivor).await;
    cluster.recover_alone(survivor).await;
    cluster.restart(survivor).await;
    checkpoint(cluster.node(survivor)).await;
    all_advise(&cluster, Some(RecommendedAction::AdoptBucket)).await;
    cluster.node(survivor).bucket(BucketOperation::Adopt).await.expect("the survivor leads");
    ends_healthy(cluster).await;
}
