//! A bucket takes the bulk of the blocks: attaching, eviction, cold reads, outages, new members and detaching.

use blockraft_blocks::{BlockStore, Lookup};
use blockraft_node::{
    BucketError, BucketOperation, BucketPhase, Consistency, MemberChangeBlocker, MembersError, Outcome, ReadError,
};
use blockraft_objects::ObjectStore;
use blockraft_protocol::client::{DumpOperation, DumpResult};
use blockraft_tests::bucket::{BLOCK_BYTES, Fault, attach, block, brisk, put_all, read_all, until, until_evicted};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::NodeId;

/// A cluster whose first blocks, of `count`, are only in the bucket.
pub(crate) async fn cold(cluster: Cluster, count: u32) -> Cluster {
    cluster.bucket.tune(cluster.running(), brisk);
    let node = cluster.node(cluster.leader().await).clone();
    put_all(&node, 0..count / 2).await;
    attach(&node).await;
    put_all(&node, count / 2..count).await;
    for id in cluster.ids() {
        until(cluster.node(id), "all is packed", |status| status.cold_blocks == u64::from(count)).await;
        for number in 0..count.saturating_sub(64) {
            until_evicted(cluster.member(id).blocks.as_ref(), number).await;
        }
    }
    cluster
}

fn hasty(config: &mut blockraft_node::NodeConfig) {
    calm(config);
    config.limits.request_timeout = core::time::Duration::from_secs(3);
}

#[tokio::test(crate = "virtual_time")]
async fn each_node_keeps_a_bounded_part_and_serves_all_blocks_also_after_a_restart() {
    let mut cluster = cold(Cluster::start(3).await, 400).await;
    let leader = cluster.leader().await;
    cluster.crash(leader).await;
    put_all(cluster.node(cluster.leader().await), 400..420).await;
    cluster.restart(leader).await;
    for node in cluster.running() {
        read_all(node, 0..420).await;
        let status = until(node, "the node is within its room", |it| it.local_bytes < Some(64 * BLOCK_BYTES)).await;
        assert!(status.traffic.cold_reads >= 336 && status.traffic.failed_reads == 0, "{status:?}");
        let mut scrub = node.scrub_now();
        while let Some(step) = scrub.step().await.unwrap() {
            assert_eq!((step.repaired, step.unrepairable), (0, Vec::new()), "an evicted copy is no damage");
        }
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn no_bucket_is_attached_unless_every_member_can_use_the_same_one() {
    let cluster = Cluster::start_tuned(3, hasty).await;
    cluster.bucket.tune(cluster.running(), brisk);
    let node = cluster.node(NodeId(1));
    let other = NodeId(2);
    let attach_to = |address: &str| node.bucket(BucketOperation::Attach(address.into()));
    for (fault, cause) in [(Fault::ExpiredKey, "the key has expired"), (Fault::OtherServer, "the same server")] {
        cluster.bucket.set([other], Some(fault));
        let error = attach_to("s3://a").await.unwrap_err();
        assert!(
            matches!(&error, BucketError::Unusable { node, failure } if *node == other && failure.contains(cause)),
            "{error}"
        );
        assert_eq!(node.bucket_status().phase, BucketPhase::None);
    }
    cluster.bucket.set([other], None);
    assert_eq!(node.bucket(BucketOperation::Purge).await, Err(BucketError::NotAttached));
    for _ in 0..2 {
        assert_eq!(attach_to("s3://a").await.unwrap().phase, BucketPhase::Attached);
    }
    assert_eq!(attach_to("s3://b").await, Err(BucketError::OtherBucket { address: "s3://a".into() }));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_second_attachment_marks_the_prefix_again_but_never_another_server() {
    let cluster = cold(Cluster::start(1).await, 8).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.set(cluster.ids(), Some(Fault::OtherServer));
    let refused = node.bucket(BucketOperation::Attach("s3://bucket/prefix".into())).await;
    assert!(matches!(refused, Err(BucketError::Unusable { .. })), "{refused:?}");
    cluster.bucket.set(cluster.ids(), None);
    let marker = cluster.bucket.objects_in("/cluster").pop_first().unwrap().0;
    cluster.bucket.objects.delete(&marker).await.unwrap();
    attach(node).await;
    assert!(cluster.bucket.objects_in("").contains_key(&marker));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_outage_fails_only_cold_reads_and_evicts_no_unpacked_block() {
    let cluster = cold(Cluster::start_tuned(3, hasty).await, 100).await;
    let id = cluster.follower().await;
    let name = *block(0).multihash();
    let node = cluster.node(id);
    for (fault, cause, puts) in [(Fault::ExpiredKey, "expired", 100..200), (Fault::Silence, "", 200..300)] {
        cluster.bucket.set(cluster.ids(), Some(fault));
        put_all(node, puts).await;
        let error = node.get(name, Consistency::default()).await.unwrap_err();
        assert!(matches!(&error, ReadError::Bucket { what, .. } if what.contains(cause)), "{error}");
        assert!(node.has(name, Consistency::default()).await.unwrap().value);
        assert_eq!(node.get(*block(999).multihash(), Consistency::default()).await.unwrap().value, None);
        until(node, "the trouble shows", |it| it.members.iter().any(|member| member.trouble.is_some())).await;
    }
    let again = tokio::time::timeout(core::time::Duration::from_secs(2), node.get(name, Consistency::default()));
    assert!(again.await.expect("a silent bucket gets less than its share of three seconds").is_err());
    read_all(node, 100..300).await;
    cluster.bucket.set(cluster.ids(), None);
    until_evicted(cluster.member(id).blocks.as_ref(), 200).await;
    until(node, "the trouble is over", |it| it.members.iter().all(|member| member.trouble.is_none())).await;
    read_all(node, 0..300).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn failed_cold_reads_leave_most_repair_slots_free() {
    let cluster = cold(Cluster::start_tuned(3, hasty).await, 364).await;
    let node = cluster.node(cluster.follower().await);
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    let reads = (0..300).map(|number| node.get(*block(number).multihash(), Consistency::default()));
    assert!(futures::future::join_all(reads).await.iter().all(Result::is_err));
    assert!((1..=64).contains(&node.status().exchange.repairs));
    assert!(!node.health().await.lacks_copies, "a block in a sound pack needs no copy");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pack_that_is_read_back_with_other_bytes_takes_no_block() {
    let cluster = cold(Cluster::start(1).await, 8).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.tune(cluster.running(), |policy| policy.removal_delay = core::time::Duration::MAX);
    cluster.bucket.set(cluster.ids(), Some(Fault::Garbling));
    put_all(node, 8..100).await;
    let differs = |failure: &String| failure.contains("differs from what was just written");
    let status = until(node, "the upload fails", |it| it.members[0].trouble.as_ref().is_some_and(differs)).await;
    assert_eq!(status.cold_blocks, 8);
    cluster.bucket.set(cluster.ids(), None);
    until_evicted(cluster.member(NodeId(1)).blocks.as_ref(), 8).await;
    read_all(node, 0..100).await;
    until(node, "the bad packs go without delay", |status| status.pack_bytes < 102 * BLOCK_BYTES).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_lagging_member_and_a_new_one_take_only_the_catalog_and_the_unpacked_blocks() {
    let mut cluster = cold(Cluster::start(3).await, 100).await;
    let lagging = cluster.follower().await;
    cluster.crash(lagging).await;
    let leader = cluster.leader().await;
    put_all(cluster.node(leader), 100..300).await;
    until_evicted(cluster.member(leader).blocks.as_ref(), 200).await;
    until(cluster.node(leader), "all is packed", |status| status.backlog_blocks == 0).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    put_all(cluster.node(leader), 300..305).await;
    cluster.restart(lagging).await;
    let new = cluster.join().await;
    cluster.bucket.set([new], Some(Fault::ExpiredKey));
    cluster.node(leader).add_member(cluster.newcomer(new)).await.unwrap();
    cluster.level().await;
    assert_eq!(cluster.member(new).blocks.count().await.unwrap(), 5);
    let refusal = cluster.node(leader).promote_member(new).await.unwrap_err();
    assert!(
        matches!(refusal, MembersError::NotYet { reason: MemberChangeBlocker::NoBucket { node }, .. } if node == new)
    );
    cluster.bucket.set(cluster.ids(), None);
    cluster.node(leader).promote_member(new).await.unwrap();
    for id in [lagging, new] {
        until(cluster.node(id), "the key works", |it| it.members.iter().all(|member| member.trouble.is_none())).await;
        read_all(cluster.node(id), 0..305).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_of_an_evicted_block_brings_its_bytes_and_a_delete_hides_it() {
    let cluster = cold(Cluster::start(3).await, 100).await;
    let node = cluster.node(cluster.follower().await);
    cluster.bucket.set(cluster.ids(), Some(Fault::Silence));
    assert_eq!(node.put(block(0)).await.unwrap().outcome, Outcome::AlreadyPresent);
    assert_eq!(node.put_many_once(vec![block(1)]).await.remove(0).unwrap().outcome, Outcome::AlreadyPresent);
    node.delete(*block(2).multihash()).await.unwrap();
    assert_eq!(node.get(*block(2).multihash(), Consistency::default()).await.unwrap().value, None);
    assert_eq!(node.put(block(2)).await.unwrap().outcome, Outcome::Created);
    for node in cluster.running() {
        read_all(node, 0..3).await;
        assert_eq!(node.bucket_status().backlog_blocks, 1);
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_backup_reads_cold_blocks_and_holds_up_no_eviction() {
    let cluster = cold(Cluster::start(1).await, 100).await;
    let node = cluster.node(NodeId(1));
    node.dump(DumpOperation::Page { dump: 1, number: 0 }).await.unwrap();
    put_all(node, 100..200).await;
    until_evicted(cluster.member(NodeId(1)).blocks.as_ref(), 100).await;
    let blocks = vec![(*block(0).multihash(), BLOCK_BYTES as u32)];
    let copied = node.dump(DumpOperation::Blocks { dump: 1, blocks }).await.unwrap();
    assert!(copied == DumpResult::Blocks(vec![Some(block(0).into_bytes())]));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_bucket_repairs_a_copy_that_is_damaged_on_every_member() {
    let cluster = cold(Cluster::start(3).await, 10).await;
    for id in cluster.ids() {
        assert!(cluster.member(id).blocks.damage(block(3).multihash()));
    }
    for id in cluster.ids() {
        let node = cluster.node(id);
        read_all(node, [3]).await;
        eventually("the copy is whole", TEST_TIMEOUT, || (node.scrub_status().repaired == 1).then_some(())).await;
        assert!(cluster.member(id).blocks.get(*block(3).multihash()).await.unwrap() == Lookup::Present(block(3)));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_detachment_waits_for_space_and_leaves_every_block_on_every_member() {
    let cluster = cold(Cluster::start_tuned(3, hasty).await, 200).await;
    let node = cluster.node(cluster.leader().await);
    let full = cluster.follower().await;
    assert!(matches!(node.bucket(BucketOperation::Detach).await, Err(BucketError::NoSpace { .. })));
    cluster.bucket.tune(cluster.running(), |policy| policy.local_bytes = None);
    assert!(cluster.member(full).blocks.damage(block(199).multihash()));
    cluster.member(full).store.set(StoreFault::Full);
    node.bucket(BucketOperation::Detach).await.unwrap();
    let lacks_space = |member: &blockraft_node::MemberBucketStatus| {
        member.node == full && member.trouble.as_ref().is_some_and(|failure| failure.contains("not enough space"))
    };
    let status = until(node, "the full member says so", |status| status.members.iter().any(lacks_space)).await;
    assert_eq!(status.phase, BucketPhase::Detaching);
    cluster.member(full).store.set(StoreFault::None);
    until(node, "the bucket is detached", |status| status.phase == BucketPhase::None).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::ExpiredKey));
    for id in cluster.ids() {
        assert_eq!(cluster.member(id).blocks.count().await.unwrap(), 200);
        assert!(cluster.member(id).blocks.get(*block(199).multihash()).await.unwrap() == Lookup::Present(block(199)));
        read_all(cluster.node(id), 0..200).await;
    }
    cluster.bucket.set(cluster.ids(), None);
    cluster.bucket.tune(cluster.running(), brisk);
    attach(node).await;
    until_evicted(cluster.member(full).blocks.as_ref(), 0).await;
    read_all(cluster.node(full), 0..200).await;
    cluster.stop().await;
}
