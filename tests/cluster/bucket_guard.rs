//! A cluster deletes in its prefix only while it is the only owner and has the newest history.

use core::time::Duration;

use blockraft_catalog::{Catalog, Label, ReservedReferenceKind, Table};
use blockraft_node::{BucketError, BucketOperation, Consistency, Node};
use blockraft_objects::ObjectStore;
use blockraft_tests::bucket::{Fault, attach, block, put_all, read_all, until};
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::{ChainDigest, GroupId, NodeId};
use tokio::time::timeout;

use crate::bucket::cold;
use crate::bucket_space::{checkpoint, delete_all};

fn key(cluster: &Cluster, name: &str) -> String {
    let packs = cluster.bucket.objects_in("/packs/");
    format!("{}/{name}", packs.keys().next().and_then(|key| key.split('/').next()).expect("a pack exists"))
}

async fn inject(cluster: &Cluster, name: &str) -> String {
    let key = key(cluster, name);
    cluster.bucket.objects.put(&key, "bytes".into()).await.expect("the put succeeds");
    key
}

async fn inject_newer_point(cluster: &Cluster) {
    let marker = cluster.bucket.objects_in("/cluster").into_keys().next().expect("the prefix has a marker");
    let point = marker.replace("/cluster", "/points/29990101T000000Z-00000000");
    cluster.bucket.objects.put(&point, "bytes".into()).await.expect("the put succeeds");
}

async fn until_reported(node: &Node, text: &str) {
    let id = node.status().node();
    until(node, text, |status| {
        status.members.iter().any(|it| it.node == id && it.trouble.as_ref().is_some_and(|it| it.contains(text)))
    })
    .await;
}

/// Deletes the objects that the bucket failures in the node's status name.
pub(crate) async fn delete_named_objects(cluster: &Cluster, node: &Node) {
    for failure in node.bucket_status().members.into_iter().filter_map(|member| member.trouble) {
        assert!(!failure.contains('…'), "shortened: {failure}");
        let Some((_, patterns)) = failure.rsplit_once("delete ") else { continue };
        for pattern in patterns.split([' ', ',']).filter(|word| word.contains('/')) {
            let (start, end) = pattern.split_once('*').unwrap_or((pattern, ""));
            for key in cluster.bucket.objects_in(start).into_keys().filter(|key| key.ends_with(end)) {
                cluster.bucket.objects.delete(&key).await.expect("the delete succeeds");
            }
        }
    }
}

async fn assert_refuses_writes(node: &Node) {
    let mut results = node.put_many(vec![block(900), block(901)]).await;
    results.extend([node.put(block(0)).await, node.delete(*block(0).multihash()).await]);
    for result in results {
        assert!(result.expect_err("the write is refused").to_string().contains("was replaced"));
    }
    assert!(node.is_replaced().await);
}

/// Waits until the node reads the cluster's record as `is_set`.
async fn until_recorded(node: &Node, is_set: bool) {
    let name = Label::new(ReservedReferenceKind::Replaced.prefix()).expect("the name fits into a label");
    let read = || node.reference(name.clone(), Consistency::Linearizable);
    blockraft_tests::until(async || read().await.is_ok_and(|found| found.value.is_some() == is_set)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_replaced_cluster_refuses_writes_after_restarts_without_the_bucket_until_one_check_succeeds() {
    for fault in [Fault::ExpiredKey, Fault::Silence, Fault::OtherServer] {
        let mut cluster = cold(Cluster::start(3).await, 8).await;
        let [first, absent] = [1, 3].map(NodeId);
        // This member never sees the takeover itself, and its log lacks the record.
        cluster.crash(absent).await;
        let rival = inject(&cluster, "holders/other").await;
        cluster.bucket.objects.delete(&key(&cluster, "cluster")).await.unwrap();
        until_recorded(cluster.node(first), true).await;

        cluster.bucket.set(cluster.ids(), Some(fault));
        for id in cluster.ids() {
            cluster.crash(id).await;
        }
        for id in cluster.ids() {
            cluster.restart(id).await;
        }
        for id in Vec::from_iter(cluster.ids()).into_iter().rev() {
            assert_refuses_writes(cluster.node(id)).await;
        }
        if fault == Fault::ExpiredKey {
            until_reported(cluster.node(absent), "this cluster was replaced").await;
        }

        cluster.bucket.objects.delete(&rival).await.unwrap();
        inject(&cluster, "cluster").await;
        cluster.bucket.set([first], None);
        for node in cluster.running() {
            until_recorded(node, false).await;
            assert!(!node.is_replaced().await);
            put_all(node, [8]).await;
        }
        cluster.bucket.set(cluster.ids(), None);
        cluster.stop().await;
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_forced_recovery_does_not_inherit_the_record_of_a_replacement() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    let id = NodeId(1);
    inject(&cluster, "holders/other").await;
    cluster.bucket.objects.delete(&key(&cluster, "cluster")).await.unwrap();
    until_recorded(cluster.node(id), true).await;
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    cluster.bucket.set([id], Some(Fault::ExpiredKey));
    cluster.recover_alone(id).await;
    cluster.restart(id).await;
    put_all(cluster.node(id), [8]).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_that_starts_beside_a_newer_state_changes_nothing_until_that_state_is_gone() {
    let mut cluster = cold(Cluster::start(1).await, 8).await;
    let id = NodeId(1);
    cluster.crash(id).await;
    let point = inject(&cluster, "points/29990101T000000Z-00000000").await;
    let pack = inject(&cluster, ORPHAN).await;
    let manifests = cluster.bucket.objects_in("/manifests/");
    cluster.restart(id).await;
    let node = cluster.node(id);
    let wanted = node.bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    node.bucket(BucketOperation::Checkpoint).await.unwrap();
    until_reported(node, "a newer state").await;
    until_reported(node, "delete 29990101T000000Z-00000000 and later").await;
    assert_refuses_writes(node).await;
    read_all(node, 0..8).await;
    assert!(cluster.bucket.objects_in("").contains_key(&pack));
    assert_eq!(cluster.bucket.objects_in("/manifests/"), manifests);

    cluster.bucket.objects.delete(&point).await.unwrap();
    until(node, "the purge ends", |status| wanted <= status.purge_done).await;
    assert!(!cluster.bucket.objects_in("").contains_key(&pack));
    put_all(node, [8]).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_first_write_waits_for_the_bucket_check_if_only_the_log_has_the_attachment() {
    let mut cluster = Cluster::start(1).await;
    let id = NodeId(1);
    attach(cluster.node(cluster.leader().await)).await;
    cluster.crash(id).await;
    let catalog = Catalog::open(cluster.member(id).table.copy(), GroupId(0), ChainDigest::from_bytes([0; 16])).unwrap();
    assert!(catalog.reader().tier().unwrap().value.is_none(), "the crash has undone the attachment");

    inject_newer_point(&cluster).await;
    cluster.restart(id).await;
    assert_refuses_writes(cluster.node(id)).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_check_of_an_earlier_attachment_lets_no_write_pass() {
    let mut cluster = Cluster::start(3).await;
    let id = cluster.leader().await;
    attach(cluster.node(id)).await;
    cluster.member(id).table.flush().unwrap();
    cluster.node(id).bucket(BucketOperation::Move("s3://bucket/moved".into())).await.unwrap();
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    cluster.restart(id).await;
    let node = cluster.node(id).clone();
    assert!(!node.is_replaced().await);
    assert!(node.bucket_status().folder.starts_with("s3://bucket/prefix"), "the crash has undone the move");

    // All addresses lead to the same objects. So the point arrives only now, as if the new address alone had it.
    inject_newer_point(&cluster).await;
    for other in cluster.ids().filter(|other| *other != id) {
        cluster.restart(other).await;
    }
    assert!(node.put(block(900)).await.expect_err("the put is refused").to_string().contains("was replaced"));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_check_from_before_the_quorum_lets_no_write_pass() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    for node in cluster.running() {
        node.has(*block(0).multihash(), Consistency::Linearizable).await.unwrap();
    }
    cluster.member(NodeId(1)).table.flush().unwrap();
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    cluster.restart(NodeId(1)).await;
    assert!(!cluster.node(NodeId(1)).is_replaced().await);

    inject_newer_point(&cluster).await;
    cluster.restart(NodeId(2)).await;
    assert_refuses_writes(cluster.node(NodeId(1))).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_bucket_gets_its_time_to_respond_after_a_late_quorum() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    inject_newer_point(&cluster).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::Silence));
    cluster.restart(NodeId(1)).await;
    let node = cluster.node(NodeId(1)).clone();
    let mut put = Box::pin(node.put(block(900)));
    assert!(timeout(Duration::from_secs(4), &mut put).await.is_err(), "the put waits for a quorum");

    cluster.restart(NodeId(2)).await;
    cluster.restart(NodeId(3)).await;
    cluster.leader().await;
    assert!(timeout(Duration::from_secs(1), &mut put).await.is_err(), "the put waits for the bucket");
    cluster.bucket.set(cluster.ids(), None);
    assert!(put.await.expect_err("the put is refused").to_string().contains("was replaced"));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_second_marker_stops_deletes_and_a_takeover_stops_writes_at_every_member() {
    let cluster = cold(Cluster::start(3).await, 8).await;
    let node = cluster.node(cluster.leader().await);
    let objects = &cluster.bucket.objects;
    let rival = inject(&cluster, "holders/other").await;
    // A failure makes the members check the prefix before the usual interval is over.
    cluster.bucket.set([cluster.follower().await], Some(Fault::OtherServer));
    until_reported(node, "a second cluster").await;
    cluster.bucket.set(cluster.ids(), None);
    delete_all(node, 0..8).await;
    put_all(node, 8..16).await;
    let wanted = node.bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    until(node, "uploads continue", |status| status.backlog_blocks == 0).await;

    objects.delete(&key(&cluster, "cluster")).await.unwrap();
    for node in cluster.running() {
        until_reported(node, "has taken over").await;
        assert_refuses_writes(node).await;
    }
    assert!(cluster.bucket.holds(&block(0)));

    inject(&cluster, "cluster").await;
    objects.delete(&rival).await.unwrap();
    until(node, "the purge ends", |status| wanted <= status.purge_done).await;
    assert!(!cluster.bucket.holds(&block(0)));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_majority_that_returns_after_a_forced_recovery_deletes_nothing_and_the_adoption_replaces_it() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    let [survivor, second, third] = [1, 2, 3].map(NodeId);
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    cluster.recover_alone(survivor).await;
    cluster.restart(survivor).await;
    // A restart undoes an isolation, but no cut.
    for id in [second, third] {
        cluster.network().cut(survivor, id);
        cluster.network().cut(id, survivor);
    }
    checkpoint(cluster.node(survivor)).await;
    cluster.restart(second).await;
    cluster.restart(third).await;
    cluster.isolate(survivor);
    let old = cluster.node(second);
    for id in [second, third] {
        until_reported(cluster.node(id), "a second cluster").await;
    }
    delete_all(old, 0..8).await;
    checkpoint(old).await;
    old.bucket(BucketOperation::Purge).await.unwrap();

    checkpoint(cluster.node(survivor)).await;
    let refused = cluster.node(survivor).bucket(BucketOperation::AdoptIfNewest).await;
    assert!(matches!(refused, Err(BucketError::LaterState { .. })), "{refused:?}");
    // The second request must not count the time of the first.
    for _ in 0..2 {
        let refused = cluster.node(survivor).bucket(BucketOperation::Adopt).await;
        assert_eq!(refused, Err(BucketError::OldClusterRuns));
        put_all(old, [9]).await;
    }
    assert!(cluster.bucket.objects_in("/adoptions/").is_empty());

    // Members that don't reach the bucket look stopped.
    cluster.bucket.set([second, third], Some(Fault::ExpiredKey));
    cluster.node(survivor).bucket(BucketOperation::Adopt).await.unwrap();
    cluster.bucket.set([second, third], None);
    until_reported(old, "a newer state").await;
    assert_refuses_writes(old).await;
    assert!(cluster.bucket.holds(&block(0)));
    put_all(cluster.node(survivor), [8]).await;

    // One message has the whole way back.
    cluster.crash(survivor).await;
    let old = cluster.node(second);
    delete_named_objects(&cluster, old).await;
    until(old, "no member has a failure", |status| status.members.iter().all(|it| it.trouble.is_none())).await;
    until_recorded(old, false).await;
    put_all(old, [10]).await;
    read_all(old, 9..11).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_unknown_object_is_deleted_only_after_the_removal_delay() {
    let mut cluster = cold(Cluster::start(1).await, 8).await;
    let id = NodeId(1);
    cluster.crash(id).await;
    let pack = inject(&cluster, ORPHAN).await;
    let delay = Duration::from_secs(2);
    cluster.bucket.tune(cluster.running(), |policy| policy.removal_delay = delay);
    let start = tokio::time::Instant::now();
    cluster.restart(id).await;
    eventually("the orphan is deleted", TEST_TIMEOUT, || cluster.bucket.objects_in(&pack).is_empty().then_some(()))
        .await;
    assert!(delay <= start.elapsed());
    cluster.stop().await;
}

/// A pack of the first epoch, whose id has no record.
const ORPHAN: &str = "packs/00000000000000000000000100000000.car";
