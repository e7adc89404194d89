//! What leaves a bucket, and what never does: repacking, purges, orphans, damaged packs and forced recoveries.

use core::time::Duration;

use blockraft_blocks::{BlockStore, Multihash};
use blockraft_node::{BucketError, BucketOperation, Consistency, Node, ReadError};
use blockraft_objects::ObjectStore;
use blockraft_tests::bucket::{BLOCK_BYTES, Fault, block, put_all, read_all, until, until_evicted};
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::NodeId;

use crate::bucket::cold;

pub(crate) async fn delete_all(node: &Node, numbers: impl IntoIterator<Item = u32>) {
    let deletes = node.delete_many(numbers.into_iter().map(|number| *block(number).multihash()).collect()).await;
    assert!(deletes.iter().all(Result::is_ok));
}

pub(crate) async fn checkpoint(node: &Node) {
    let wanted = node.bucket(BucketOperation::Checkpoint).await.expect("a checkpoint begins").checkpoint_wanted;
    until(node, "the checkpoint is stored", |status| wanted <= status.checkpoint_done).await;
}

async fn purge(node: &Node) {
    let wanted = node.bucket(BucketOperation::Purge).await.expect("a purge begins").purge_wanted;
    until(node, "the purge is done", |status| wanted <= status.purge_done).await;
}

#[tokio::test(crate = "virtual_time")]
async fn deleted_blocks_leave_the_bucket_after_their_checkpoints_and_the_delay() {
    let cluster = cold(Cluster::start(3).await, 160).await;
    let node = cluster.node(cluster.leader().await);
    cluster.bucket.tune(cluster.running(), |policy| policy.removal_delay = Duration::MAX);
    checkpoint(node).await;
    delete_all(node, (0..160).filter(|number| number % 4 != 0)).await;
    until(node, "the rest is repacked", |status| status.pack_bytes > 190 * BLOCK_BYTES).await;
    cluster.bucket.tune(cluster.running(), |policy| policy.checkpoint_interval = Duration::ZERO);
    checkpoint(node).await;
    checkpoint(node).await;
    assert!(cluster.bucket.holds(&block(1)), "the delay hasn't passed");
    cluster.bucket.tune(cluster.running(), |policy| policy.removal_delay = Duration::ZERO);
    until(node, "the old packs are gone", |status| status.pack_bytes < 2 * 41 * BLOCK_BYTES).await;
    let stored: usize = cluster.bucket.objects_in("/packs/").values().map(|pack| pack.len()).sum();
    assert!(stored < 2 * 41 * BLOCK_BYTES as usize, "{stored}");
    eventually("two manifests stay", TEST_TIMEOUT, || {
        (cluster.bucket.objects_in("/manifests/").len() == 2).then_some(())
    })
    .await;
    for node in cluster.running() {
        read_all(node, (0..160).step_by(4)).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_checkpoint_keeps_deleted_blocks_until_a_purge_erases_them() {
    let cluster = cold(Cluster::start(3).await, 100).await;
    let node = cluster.node(cluster.follower().await);
    cluster.bucket.tune(cluster.running(), |policy| policy.pack_delay = Duration::MAX);
    put_all(node, [100]).await;
    checkpoint(node).await;
    let gone = || (0..16).chain([50, 100]);
    delete_all(node, gone()).await;
    checkpoint(node).await;
    assert!(gone().all(|number| cluster.bucket.holds(&block(number))));
    cluster.bucket.tune(cluster.running(), |policy| policy.removal_delay = Duration::MAX);
    purge(node).await;
    assert!(gone().all(|number| !cluster.bucket.holds(&block(number))));
    assert!(node.bucket_status().checkpoints > 0);
    read_all(node, (16..100).filter(|number| *number != 50)).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_sweep_removes_only_packs_whose_reservation_is_over() {
    let cluster = cold(Cluster::start(1).await, 8).await;
    let node = cluster.node(NodeId(1));
    let objects = &cluster.bucket.objects;
    let packs = cluster.bucket.objects_in("/packs/");
    let prefix = packs.keys().next().unwrap().split("/packs/").next().unwrap();
    let key = |epoch: u32, id: u64| format!("{prefix}/packs/{epoch:08x}{id:016x}00000000.car");
    let orphan = key(0, 1);
    let kept = [key(0, 1 << 40), key(7, 1), format!("{prefix}/packs/notes.txt")];
    for key in kept.iter().chain([&orphan]) {
        objects.put(key, "bytes".into()).await.unwrap();
    }
    purge(node).await;
    let left = cluster.bucket.objects_in("/packs/");
    assert!(!left.contains_key(&orphan) && kept.iter().chain(packs.keys()).all(|key| left.contains_key(key)));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_lost_pack_is_an_error_until_the_object_or_the_block_comes_back() {
    let cluster = cold(Cluster::start(3).await, 200).await;
    let node = cluster.node(cluster.follower().await);
    let objects = &cluster.bucket.objects;
    let mut packs = cluster.bucket.objects_in("/packs/");
    let lost = [packs.pop_first().unwrap(), packs.pop_first().unwrap()];
    for (key, _) in &lost {
        objects.delete(key).await.unwrap();
    }
    let error = node.get(*block(0).multihash(), Consistency::default()).await.unwrap_err();
    assert!(matches!(&error, ReadError::Bucket { what, .. } if what.contains("missing or damaged")), "{error}");
    until(node, "the read marks the pack", |status| status.damaged_packs == 1).await;
    cluster.bucket.tune(cluster.running(), |policy| policy.scrub_interval = Some(Duration::from_secs(1)));
    until(node, "the scrub marks the other pack", |status| status.damaged_packs == 2).await;
    put_all(node, 0..8).await;
    until(node, "the puts heal a pack", |status| status.damaged_packs == 1).await;
    objects.put(&lost[1].0, lost[1].1.clone()).await.unwrap();
    until(node, "the object heals the other", |status| status.damaged_packs == 0).await;
    for node in cluster.running() {
        read_all(node, 0..200).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_scrub_names_the_blocks_of_a_missing_pack_and_fails_without_the_bucket() {
    let cluster = cold(Cluster::start(1).await, 100).await;
    let node = cluster.node(NodeId(1));
    assert!(node.scrub_now().step().await.unwrap().unwrap().unrepairable.is_empty());
    cluster.bucket.objects.delete(&cluster.bucket.objects_in("/packs/").pop_first().unwrap().0).await.unwrap();
    assert!(node.scrub_now().step().await.unwrap().unwrap().unrepairable.contains(block(0).multihash()));
    cluster.bucket.set(cluster.ids(), Some(Fault::OtherServer));
    let mut run = node.scrub_now();
    assert_eq!(run.step().await.unwrap().unwrap().checked, 100, "the local copies come first");
    assert!(matches!(run.step().await, Err(ReadError::Bucket { .. })));
    assert_eq!(node.bucket_status().damaged_packs, 1, "another server proves no loss");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn leaders_that_each_scrub_few_packs_reach_the_last_pack() {
    let mut cluster = cold(Cluster::start(1).await, 40).await;
    let id = NodeId(1);
    let (last, bytes) = cluster.bucket.objects_in("/packs/").pop_last().unwrap();
    cluster.bucket.objects.put(&last, vec![1; bytes.len()].into()).await.unwrap();
    cluster.bucket.tune(core::iter::empty(), |policy| {
        policy.scrub_interval = Some(Duration::ZERO);
        policy.scrub_bytes_per_second = 40 * BLOCK_BYTES;
    });
    for starts in 0.. {
        assert!(starts < 40, "the last pack is never read");
        cluster.crash(id).await;
        cluster.restart(id).await;
        let status = until(cluster.node(id), "two packs are read", |it| it.traffic.read_bytes > 10 * BLOCK_BYTES).await;
        if status.damaged_packs > 0 || cluster.bucket.holds(&block(39)) {
            break;
        }
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_locked_manifest_stops_no_later_checkpoint() {
    let cluster = cold(Cluster::start(1).await, 8).await;
    let node = cluster.node(NodeId(1));
    checkpoint(node).await;
    cluster.bucket.lock(cluster.bucket.objects_in("/manifests/").pop_last().unwrap().0);
    for _ in 0..3 {
        checkpoint(node).await;
    }
    until(node, "the refusal shows", |status| status.members[0].trouble.is_some()).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_locked_pack_keeps_no_other_pack_in_the_bucket() {
    let cluster = cold(Cluster::start(1).await, 24).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.lock(cluster.bucket.objects_in("/packs/").pop_first().unwrap().0);
    delete_all(node, 0..24).await;
    node.bucket(BucketOperation::Purge).await.unwrap();
    let status = until(node, "only the locked pack stays", |it| it.packs == 1 && it.members[0].trouble.is_some()).await;
    assert!(status.purge_done < status.purge_wanted);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_unreadable_pack_keeps_no_other_pack_from_being_repacked() {
    let cluster = cold(Cluster::start(1).await, 100).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.lock(cluster.bucket.objects_in("/packs/").pop_first().unwrap().0);
    delete_all(node, 1..15).await;
    let has_moved = || {
        let packs = cluster.bucket.objects_in("/packs/");
        let kept = block(15);
        packs.values().any(|pack| (pack.len() as u64) < 5 * BLOCK_BYTES && pack.ends_with(kept.bytes())).then_some(())
    };
    eventually("the rest of the second pack moves", TEST_TIMEOUT, has_moved).await;
    until(node, "the refusal shows", |status| status.members[0].trouble.is_some()).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_copies_of_a_vanished_pack_are_packed_again_before_they_are_evicted() {
    let cluster = cold(Cluster::start(1).await, 16).await;
    let node = cluster.node(NodeId(1));
    cluster.bucket.objects.delete(&cluster.bucket.objects_in("/packs/").pop_first().unwrap().0).await.unwrap();
    put_all(node, 16..100).await;
    until_evicted(cluster.member(NodeId(1)).blocks.as_ref(), 20).await;
    eventually("the pack is healed", TEST_TIMEOUT, || cluster.bucket.holds(&block(0)).then_some(())).await;
    read_all(node, 0..100).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_vanished_prefix_gets_no_pack_and_replaces_no_copy() {
    let cluster = cold(Cluster::start(1).await, 16).await;
    let node = cluster.node(NodeId(1));
    let objects = &cluster.bucket.objects;
    let away = cluster.bucket.objects_in("");
    for key in away.keys() {
        objects.delete(key).await.unwrap();
    }
    put_all(node, 16..60).await;
    let is_unmarked = |failure: &String| failure.contains("the bucket lacks");
    let status = until(node, "the loss shows", |it| it.members[0].trouble.as_ref().is_some_and(is_unmarked)).await;
    assert_eq!((status.cold_blocks, status.traffic.evicted_bytes), (16, 0));
    assert!(!cluster.bucket.holds(&block(16)));
    for (key, bytes) in away.into_iter().rev() {
        objects.put(&key, bytes).await.unwrap();
    }
    until(node, "the work goes on", |it| it.cold_blocks == 60 && it.traffic.evicted_bytes > 0).await;
    read_all(node, 0..60).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_survivor_finds_blocks_that_moved_without_it_and_removes_nothing_before_the_adoption() {
    let mut cluster = cold(Cluster::start(3).await, 200).await;
    let survivor = cluster.follower().await;
    cluster.crash(survivor).await;
    let leader = cluster.node(cluster.leader().await).clone();
    let known = cluster.bucket.objects_in("/packs/");
    // The others repack every pack with a deleted block, and delete those packs, which the survivor knows.
    let deleted = || (0..200).step_by(2);
    delete_all(&leader, deleted()).await;
    purge(&leader).await;
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    let theirs = cluster.bucket.objects_in("");
    cluster.recover_alone(survivor).await;
    cluster.restart(survivor).await;
    let node = cluster.node(survivor);
    until(node, "the missing packs are marked", |status| status.awaits_adoption && status.damaged_packs > 0).await;
    // The survivor still lists these blocks, and has lost them with the history that deleted them.
    delete_all(node, deleted()).await;
    until(node, "the moved blocks are found", |status| status.damaged_packs == 0).await;
    put_all(node, 200..300).await;
    until_evicted(cluster.member(survivor).blocks.as_ref(), 200).await;
    for _ in 0..3 {
        checkpoint(node).await;
    }
    assert_eq!(node.bucket(BucketOperation::Purge).await, Err(BucketError::AwaitsAdoption));
    let now = cluster.bucket.objects_in("");
    assert!(theirs.iter().all(|(key, bytes)| key.contains("/probes/") || now.get(key) == Some(bytes)));
    node.bucket(BucketOperation::Adopt).await.unwrap();
    purge(node).await;
    let now = cluster.bucket.objects_in("/packs/");
    // Only a pack that never had a deleted block stays, such as a pack of one block.
    for (key, bytes) in theirs.iter().filter(|(key, _)| now.contains_key(*key)) {
        let holds = |name: Multihash| bytes.windows(32).any(|window| window == name.digest());
        assert!(
            known.contains_key(key) && !deleted().map(|number| *block(number).multihash()).any(holds),
            "{key} stays"
        );
    }
    read_all(node, (1..200).step_by(2).chain(200..300)).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_survivor_finds_a_dropped_block_in_a_pack_whose_upload_it_never_saw_end() {
    let mut cluster = cold(Cluster::start(3).await, 8).await;
    let survivor = cluster.leader().await;
    let indexes = || cluster.bucket.objects_in("/indexes/");
    checkpoint(cluster.node(survivor)).await;
    cluster.bucket.set(cluster.ids(), Some(Fault::SilentPacks));
    put_all(cluster.node(survivor), [8]).await;
    let name = *block(8).multihash();
    let lists_it = |index: &bytes::Bytes| index.windows(32).any(|window| window == name.digest());
    eventually("the pack is stored", TEST_TIMEOUT, || indexes().values().any(lists_it).then_some(())).await;
    // A full follower drops the copies of blocks that a later state has in a pack.
    cluster.member(survivor).blocks.delete(name).await.unwrap();
    for id in cluster.ids() {
        cluster.crash(id).await;
    }
    cluster.recover_alone(survivor).await;
    cluster.restart(survivor).await;
    let node = cluster.node(survivor);
    until(node, "the recovery is known", |status| status.awaits_adoption).await;
    node.bucket(BucketOperation::Adopt).await.unwrap();
    cluster.bucket.set(cluster.ids(), None);
    until(node, "the block is packed anew", |status| status.cold_blocks == 9).await;
    purge(node).await;
    read_all(node, 0..9).await;
    cluster.stop().await;
}
