//! Damage to each object of a repository.

use std::sync::Arc;

use blockraft_blocks::MemoryStore;
use blockraft_files::StoreAccess;
use blockraft_node_core::packs::layout::PackId;
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use bytes::Bytes;

use crate::backup::repository::tests::cluster::{Cluster, copy_of, objects, repository, restored};
use crate::backup::repository::{BackupError, OnMissingBlocks, RetentionPolicy, VerifyDepth};

fn flipped(bytes: &[u8]) -> Bytes {
    let mut bytes = bytes.to_vec();
    let index = bytes.len().saturating_sub(9);
    bytes[index] ^= 1;
    bytes.into()
}

#[tokio::test]
async fn verify_foresees_each_restore_and_the_next_backup_heals_packs_and_indexes() {
    let intact = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..20);
    let first = repository(&intact).create(&mut cluster).await.unwrap().backup;
    let other = repository(&intact).create(&mut cluster).await.unwrap().backup;
    for (key, bytes) in objects(&intact, "").await.into_iter().filter(|(key, _)| !key.contains(&other.id)) {
        for damaged in [Some(flipped(&bytes)), Some(bytes.slice(..bytes.len() / 2)), Some(Bytes::new()), None] {
            let store = copy_of(&intact).await;
            match damaged {
                Some(bytes) => store.put(&key, bytes).await.unwrap(),
                None => store.delete(&key).await.unwrap(),
            }
            let verified = repository(&store).verify(VerifyDepth::Blocks).await.unwrap();
            let is_whole = verified.backups.iter().any(|(id, result)| *id == first.id && result.is_ok());
            assert_eq!(is_whole, key.starts_with("indexes/"), "{key}");
            assert_eq!(restored(&store, &first).await.ok(), is_whole.then(|| cluster.names()), "{key}");
            assert!(!key.starts_with("packs/") || verified.damaged.contains(&key), "{key}");

            repository(&store).verify(VerifyDepth::Repair).await.unwrap();
            repository(&store).create(&mut cluster).await.unwrap();
            assert_eq!(restored(&store, &other).await.unwrap(), cluster.names(), "{key}");
            assert!(repository(&store).verify(VerifyDepth::Blocks).await.unwrap().damaged.is_empty(), "{key}");
        }
    }
}

#[tokio::test]
async fn a_prune_removes_nothing_while_a_kept_backup_is_damaged() {
    let intact = MemoryObjectStore::new();
    let mut cluster = Cluster::with([1]);
    let first = repository(&intact).create(&mut cluster).await.unwrap().backup;
    let older = objects(&intact, "").await;
    cluster.put([2]);
    let newest = repository(&intact).create(&mut cluster).await.unwrap().backup;
    for key in objects(&intact, "").await.keys().filter(|key| !older.contains_key(*key) && !key.starts_with("indexes/"))
    {
        let store = copy_of(&intact).await;
        store.put(key, "?".into()).await.unwrap();
        let before = objects(&store, "").await;
        let rule = RetentionPolicy::default().keep_last(1);
        assert!(repository(&store).preview_prune(&rule).await.is_err(), "{key}");
        assert!(repository(&store).prune(&rule).await.is_err(), "{key}");
        assert_eq!(objects(&store, "").await, before);
        repository(&store).prune(&rule.remove(&newest.id)).await.unwrap();
        assert_eq!(restored(&store, &first).await.unwrap().len(), 1);
    }
}

#[tokio::test]
async fn of_two_copies_the_intact_one_is_read_and_kept() {
    for twin in [PackId(0), PackId(u128::MAX)] {
        let store = MemoryObjectStore::new();
        let mut cluster = Cluster::with(1..4);
        let backup = repository(&store).create(&mut cluster).await.unwrap().backup;
        let (key, pack) = objects(&store, "packs").await.pop_first().unwrap();
        store.put(&key, flipped(&pack)).await.unwrap();
        assert!(matches!(restored(&store, &backup).await, Err(BackupError::Incomplete { blocks: 1, .. })));
        let others = StoreAccess(Arc::new(MemoryStore::new()));
        let missing_blocks = repository(&store).restore_blocks(&backup, &others, OnMissingBlocks::GoOn).await.unwrap();
        assert_eq!((missing_blocks.blocks, others.0.count().await.unwrap()), (1, 2));

        store.put(&twin.pack_key(), pack).await.unwrap();
        assert_eq!(restored(&store, &backup).await.unwrap(), cluster.names());
        repository(&store).prune(&RetentionPolicy::default()).await.unwrap();
        assert_eq!(objects(&store, "packs").await.len(), 1);
        assert_eq!(restored(&store, &backup).await.unwrap(), cluster.names());
    }
}

#[tokio::test]
async fn a_repair_finds_the_blocks_of_a_pack_that_was_put_back() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(1..4);
    let backup = repository(&store).create(&mut cluster).await.unwrap().backup;
    let (key, pack) = objects(&store, "packs").await.pop_first().unwrap();
    let mut without_length = pack.to_vec();
    without_length[0] = 0xff;
    for (bytes, is_whole) in [(flipped(&pack), false), (pack, true), (without_length.into(), true)] {
        store.put(&key, bytes).await.unwrap();
        repository(&store).verify(VerifyDepth::Repair).await.unwrap();
        assert_eq!(restored(&store, &backup).await.is_ok(), is_whole);
    }
}
