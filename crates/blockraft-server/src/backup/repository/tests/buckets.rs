//! A cluster's prefix that changes while it is read.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::MemoryStore;
use blockraft_files::StoreAccess;
use blockraft_node_core::packs::layout::{CLUSTER_MARKER, PackId};
use blockraft_node_core::packs::manifest;
use blockraft_objects::{MemoryObjectStore, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;
use parking_lot::Mutex;

use crate::backup::repository::tests::cluster::{Cluster, copy_of, objects, repository};
use crate::backup::repository::{
    BackupError, BackupManifest, OnMissingBlocks, Repository, RetentionPolicy, VerifyDepth,
};

/// Refuses writes, and removes the `doomed` objects before a chosen read.
#[derive(Debug)]
struct Living {
    store: MemoryObjectStore,
    doomed: Vec<String>,
    reads_left: Mutex<i64>,
}

#[async_trait]
impl ObjectStore for Living {
    async fn put(&self, key: &str, _: Bytes) -> Result<(), ObjectError> {
        panic!("wrote {key}")
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        let left = {
            let mut left = self.reads_left.lock();
            *left -= 1;
            *left
        };
        for key in self.doomed.iter().filter(|_| left < 0) {
            self.store.delete(key).await?;
        }
        self.store.get(key, range).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        self.store.list(prefix)
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        panic!("deleted {key}")
    }
}

/// A prefix with two checkpoints. Returns the newer one, and the objects that it doesn't need.
async fn prefix() -> (MemoryObjectStore, BackupManifest, Vec<String>) {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(1..4);
    repository(&store).create(&mut cluster).await.unwrap();
    let mut doomed: Vec<String> = objects(&store, "").await.into_keys().collect();
    cluster.delete(1..4);
    cluster.put(4..7);
    let newer = repository(&store).create(&mut cluster).await.unwrap().backup;
    // Second copies of the newer blocks, without an index.
    let packs = objects(&store, "packs").await.into_iter().filter(|(key, _)| !doomed.contains(key));
    for (number, (_, pack)) in (0..).zip(packs.collect::<Vec<_>>()) {
        store.put(&PackId(number).pack_key(), pack).await.unwrap();
        doomed.push(PackId(number).pack_key());
    }
    store.put(CLUSTER_MARKER, "mine".into()).await.unwrap();
    (store, newer, doomed)
}

#[tokio::test]
async fn no_writer_enters_the_prefix_of_a_cluster() {
    let (unmarked, mut checkpoint, _) = prefix().await;
    checkpoint.is_checkpoint = true;
    unmarked.put(&manifest::key(&checkpoint.id), checkpoint.encode()).await.unwrap();
    unmarked.delete(CLUSTER_MARKER).await.unwrap();
    let taken = prefix().await.0;
    taken.put("holders/heir", "mine".into()).await.unwrap();
    taken.delete(CLUSTER_MARKER).await.unwrap();
    for store in [prefix().await.0, unmarked, taken] {
        let living = Living { store, doomed: Vec::new(), reads_left: Mutex::new(0) };
        let repository = Repository::new(Arc::new(living));
        let rule = RetentionPolicy::default().keep_last(1);
        for refused in [
            repository.create(&mut Cluster::with([9])).await.map(drop),
            repository.prune(&rule).await.map(drop),
            repository.preview_prune(&rule).await.map(drop),
            repository.verify(VerifyDepth::Repair).await.map(drop),
        ] {
            assert!(matches!(refused, Err(BackupError::BucketOfCluster)), "{refused:?}");
        }
    }
}

#[tokio::test]
async fn objects_that_the_cluster_removes_at_any_moment_are_no_damage() {
    let (store, newer, doomed) = prefix().await;
    for depth in [Some(VerifyDepth::Names), Some(VerifyDepth::Blocks), None] {
        for reads in 0.. {
            let store = copy_of(&store).await;
            let doomed = doomed.clone();
            let living = Arc::new(Living { store, doomed, reads_left: Mutex::new(reads) });
            let repository = Repository::new(Arc::<Living>::clone(&living));
            if let Some(depth) = depth {
                let verified = repository.verify(depth).await.unwrap();
                assert!(verified.backups.iter().all(|(_, result)| result.is_ok()), "{reads}: {verified:?}");
                assert!(verified.damaged.is_empty() && verified.backups.iter().any(|(id, _)| *id == newer.id));
            } else {
                assert_eq!(repository.find(None).await.unwrap(), newer);
                let blocks = StoreAccess(Arc::new(MemoryStore::new()));
                repository.restore_blocks(&newer, &blocks, OnMissingBlocks::Fail).await.unwrap();
                assert_eq!(blocks.0.count().await.unwrap(), 3);
            }
            if *living.reads_left.lock() >= 0 {
                break;
            }
        }
    }
}

#[tokio::test]
async fn a_pack_that_a_checkpoint_needs_is_missed() {
    let (store, ..) = prefix().await;
    let doomed: Vec<String> = objects(&store, "packs").await.into_keys().collect();
    let living = Living { store, doomed, reads_left: Mutex::new(0) };
    let verified = Repository::new(Arc::new(living)).verify(VerifyDepth::Blocks).await.unwrap();
    assert!(!verified.damaged.is_empty());
    assert!(matches!(verified.backups[..], [(_, Err(BackupError::Incomplete { .. })), (_, Err(_))]));
}

#[tokio::test]
async fn the_only_prefix_with_a_checkpoint_stands_for_a_store_without_backups() {
    let store = MemoryObjectStore::new();
    let put = async |prefix: &str, key: &str| store.put(&format!("{prefix}/{key}"), "?".into()).await.unwrap();
    let find = async || repository(&store).find_cluster_prefix().await;
    let [first, second] =
        [2, 1].map(|number| format!("{}-{number:016x}", blockraft_types::ClusterId::from_bytes([7; 16])));
    let id = |day: u8| format!("2026010{day}T000000Z-00000000");
    put(&second, CLUSTER_MARKER).await;
    put("nightly", &format!("manifests/{}", id(9))).await;
    assert_eq!(find().await.unwrap(), None);
    for day in [1, 2] {
        put(&first, &format!("manifests/{}", id(day))).await;
    }
    assert_eq!(find().await.unwrap(), Some(first.clone()));
    put(&second, &format!("manifests/{}", id(3))).await;
    let Err(BackupError::SeveralPrefixes { prefixes }) = find().await else { panic!("one was chosen") };
    assert_eq!(prefixes, [(first, id(2)), (second, id(3))]);
    put("manifests", &id(4)).await;
    assert_eq!(find().await.unwrap(), None);
    assert_eq!(repository(&store).cluster_prefixes().await.unwrap(), prefixes);
}
