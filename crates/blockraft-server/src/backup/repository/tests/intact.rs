//! The search for the newest intact state, and catalogs that a restore rejects.

use blockraft_node_core::packs::{chunk, manifest};
use blockraft_objects::{MemoryObjectStore, ObjectStore};

use crate::backup::repository::tests::cluster::{Cluster, objects, repository};
use crate::backup::repository::{
    BackupError, BackupManifest, BackupSource, BackupSourcePage, IntactBackupSearchOptions, OnMissingBlocks,
    RetentionPolicy, VerifyDepth,
};

/// Stores the cluster's catalog without checking it, and returns the manifest: `like`, with another id.
pub(super) async fn store_catalog(
    store: &MemoryObjectStore,
    cluster: &mut Cluster,
    like: &BackupManifest,
    id: String,
) -> BackupManifest {
    let mut state = like.clone();
    state.id = id;
    state.chunks = Vec::new();
    while let BackupSourcePage::Next(page) = cluster.page(state.chunks.len() as u64).await.unwrap() {
        let key = chunk::key(&state.id, state.chunks.len());
        let bytes = chunk::frame(&page);
        state.chunks.push((bytes.len() as u64, manifest::digest(&bytes)));
        store.put(&key, bytes.into()).await.unwrap();
    }
    state
}

#[tokio::test]
async fn a_catalog_that_a_restore_rejects_fails_create_verify_and_prune() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([1]);
    let repository = repository(&store);
    repository.create(&mut cluster).await.unwrap();
    cluster.put([2]);
    let newest = repository.create(&mut cluster).await.unwrap().backup;
    cluster.omits_records = true;
    let wrong = store_catalog(&store, &mut cluster, &newest, newest.id.clone()).await;
    store.put(&manifest::key(&wrong.id), wrong.encode()).await.unwrap();
    let before = objects(&store, "").await;

    assert!(matches!(repository.create(&mut cluster).await, Err(BackupError::InconsistentSource(_))));
    let verified = repository.verify(VerifyDepth::Names).await.unwrap();
    assert!(matches!(verified.backups[..], [(_, Ok(())), (_, Err(BackupError::Inconsistent { .. }))]));
    let pruned = repository.prune(&RetentionPolicy::default().keep_last(1)).await;
    assert!(matches!(pruned, Err(BackupError::Inconsistent { .. })));
    assert_eq!(objects(&store, "").await, before);
}

#[tokio::test]
async fn a_search_skips_exactly_the_points_that_need_a_corrupted_block() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([]);
    let mut points = Vec::new();
    let repository = repository(&store);
    for number in 1..=4 {
        cluster.put([number]);
        let backup = repository.create(&mut cluster).await.unwrap().backup;
        let mut point = store_catalog(&store, &mut cluster, &backup, manifest::id(number.into(), 0)).await;
        point.is_checkpoint = true;
        store.put(&manifest::point_key(&point.id), point.encode()).await.unwrap();
        store.delete(&manifest::key(&backup.id)).await.unwrap();
        points.push(point);
    }
    let (key, pack) = objects(&store, "packs").await.into_iter().find(|(_, pack)| pack.ends_with(&[3; 300])).unwrap();
    store.put(&key, vec![0; pack.len()].into()).await.unwrap();

    let thorough = || IntactBackupSearchOptions { reads_blocks: true, ..IntactBackupSearchOptions::default() };
    for (search, found, skipped) in [
        (IntactBackupSearchOptions::default(), points.last(), 0),
        (thorough(), points.get(1), 2),
        (IntactBackupSearchOptions { on_missing: OnMissingBlocks::GoOn, ..thorough() }, points.last(), 0),
        (IntactBackupSearchOptions { up_to: Some(points[2].id.clone()), ..thorough() }, points.get(1), 1),
        (IntactBackupSearchOptions { beyond: Some(points[1].position), ..thorough() }, None, 2),
    ] {
        let intact = repository.newest_intact(&search).await.unwrap();
        assert_eq!((intact.state.as_ref(), intact.skipped.len()), (found, skipped), "{search:?}");
    }
    assert_eq!(repository.verify(VerifyDepth::Blocks).await.unwrap().fallback.as_ref(), points.get(1));
}
