//! Members on disk, whose snapshots can wait for a repair. They run in real time.

use core::time::Duration;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_raft::NodeId;
use cid::Cid;

use crate::tests::group::{Group, TEST_TIMEOUT, soon, until};
use crate::tests::store::{Change, Cids, RAW, cid, cid_with};

fn on_disk(size: u64) -> (Group, PathBuf) {
    let mut group = Group::planned(size);
    let directory = tempfile::tempdir().unwrap();
    let backup = directory.path().join("backup");
    group.config.request_timeout = TEST_TIMEOUT;
    group.directory = Some(directory);
    (group, backup)
}

/// Whether the member's files beside the log and the reserve have at most 200 bytes per block.
fn is_small(group: &Group, id: u64) -> bool {
    let files = fs::read_dir(group.directory.as_ref().unwrap().path().join(id.to_string())).unwrap().flatten();
    let sizes = files
        .filter(|file| !["log", "reserve"].iter().any(|name| file.file_name() == *name))
        .filter_map(|file| Some(file.metadata().ok()?.len()));
    sizes.sum::<u64>() <= 200 * u64::from(BLOCKS)
}

/// The log of a restored group lacks the first entries, so every new member gets a snapshot.
async fn add(group: &mut Group, id: u64, blocks: Cids) {
    group.listed.push(id);
    group.start_app(id, blocks).await.unwrap();
    soon(group[1].add_member(NodeId(id), format!("host:{id}"))).await.unwrap();
    group.catch_up().await;
}

#[tokio::test]
async fn directories_hold_no_blocks_and_damage_fails_no_transfer_or_backup() {
    let (mut group, backup) = on_disk(1);
    let mut source = Group { config: group.config, ..Group::planned(1) }.started(0).await;
    let puts = (0..BLOCKS).map(|byte| {
        Change::put(cid_with(RAW, Multihash::of(HashCode::Sha2_256, &[byte; 1024]).as_bytes()), vec![byte; 1024])
    });
    source[1].append_entries(puts.map(Result::unwrap)).await.unwrap();
    source[1].backup(&backup).await.unwrap();
    let blocks = source.store(1).blocks();
    let stores = [1, 2, 3].map(|id| group.store(id));
    let cids: Vec<&Cid> = blocks.keys().collect();

    group.start_with(1, Cids::durable(stores[0].clone()), |builder| builder.bootstrap_from(&backup)).await.unwrap();
    assert!(is_small(&group, 1));
    add(&mut group, 2, Cids::durable(stores[1].clone())).await;
    assert!(is_small(&group, 2));

    cids.iter().take(6).zip(stores[..2].iter().cycle()).for_each(|(cid, store)| store.damage(cid));
    add(&mut group, 3, Cids::volatile(stores[2].clone())).await;
    assert!(!is_small(&group, 3));
    for (id, store) in (1..).zip(&stores) {
        store.damage(cids[6 + id as usize]);
        soon(group[id].backup(&backup)).await.unwrap();
        assert!(store.blocks() == blocks);
    }
    stores[1].replace([].into());
    stores[1].take_calls();
    soon(group[2].backup(&backup)).await.unwrap();
    assert!(stores[1].take_calls().writes <= 2, "the missing blocks share their repairs");
    until(async || is_small(&group, 1) && is_small(&group, 2)).await;
    for id in 1..=3 {
        group.shut_down(id).await;
    }
    assert!(is_small(&group, 1) && is_small(&group, 2));
}

#[tokio::test]
async fn a_shutdown_ends_a_snapshot_that_waits_for_a_repair_and_releases_the_store() {
    let (group, backup) = on_disk(2);
    let mut group = soon(group.started(3)).await;
    let store = group.store(1);
    let node = group[1].clone();
    store.damage(&cid(1));
    group.traffic.lock().loses_transfers = true;
    let backup = tokio::spawn(async move { node.backup(backup).await });
    until(async || !group.traffic.lock().transfers.is_empty()).await;
    // The snapshot would give up by itself after a minute.
    tokio::time::timeout(Duration::from_secs(45), group[1].shutdown()).await.unwrap();
    assert_eq!(Arc::strong_count(&store.0), 2);
    assert!(soon(backup).await.unwrap().is_err());
    group.shut_down(2).await;
}

const BLOCKS: u8 = 50;
