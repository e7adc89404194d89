//! Runs that are killed at each of their requests, which may or may not take effect.

use std::sync::Arc;

use blockraft_objects::{FaultyObjectStore, MemoryObjectStore};

use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy};
use crate::backup::repository::tests::cluster::{Cluster, copy_of, objects, repository, restored};
use crate::backup::repository::{Repository, RetentionPolicy, VerifyDepth};

/// The stores that `run` leaves after a cut at each request, and without a cut.
async fn after_each_cut(before: &MemoryObjectStore, mut run: impl AsyncFnMut(Repository)) -> Vec<MemoryObjectStore> {
    let mut stores = Vec::new();
    for (request, lands) in (0..).flat_map(|request| [(request, false), (request, true)]) {
        let store = copy_of(before).await;
        let faulty = Arc::new(FaultyObjectStore::new(Arc::new(store.clone())));
        faulty.cut_at(request, lands);
        run(Repository::new(Arc::<FaultyObjectStore>::clone(&faulty))).await;
        let verified = repository(&store).verify(VerifyDepth::Blocks).await.unwrap();
        assert!(
            verified.damaged.is_empty() && verified.backups.iter().all(|(_, result)| result.is_ok()),
            "{verified:?}"
        );
        stores.push(store);
        if faulty.requests() <= request {
            break;
        }
    }
    assert!(stores.len() > 40);
    stores
}

async fn copies(store: &MemoryObjectStore) -> u64 {
    PackInventory::load(&repository(store).store, RebuiltIndexPolicy::Read).await.unwrap().copies.count
}

#[tokio::test]
async fn a_killed_backup_leaves_earlier_ones_whole_and_the_next_copies_nothing_twice() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..15);
    let first = repository(&store).create(&mut cluster).await.unwrap().backup;
    let names = cluster.names();
    cluster.delete(0..5);
    cluster.put(15..35);
    for store in after_each_cut(&store, async |cut| drop(cut.create(&mut cluster).await)).await {
        assert_eq!(restored(&store, &first).await.unwrap(), names);
        let next = repository(&store).create(&mut cluster).await.unwrap().backup;
        assert_eq!(restored(&store, &next).await.unwrap(), cluster.names());
        assert_eq!(copies(&store).await, 35);
    }
}

#[tokio::test]
async fn a_killed_prune_leaves_kept_backups_whole_and_the_next_frees_all_space() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..40);
    repository(&store).create(&mut cluster).await.unwrap();
    cluster.delete((0..40).filter(|number| number % 4 != 0 || *number > 30));
    let kept = repository(&store).create(&mut cluster).await.unwrap().backup;
    let rule = RetentionPolicy::default().keep_last(1);
    for store in after_each_cut(&store, async |cut| drop(cut.prune(&rule).await)).await {
        assert_eq!(restored(&store, &kept).await.unwrap(), cluster.names());
        repository(&store).breaking_locks().prune(&rule).await.unwrap();
        assert_eq!(restored(&store, &kept).await.unwrap(), cluster.names());
        assert_eq!(copies(&store).await, kept.blocks);
        assert_eq!(objects(&store, "").await.len(), 2 * objects(&store, "packs").await.len() + kept.chunks.len() + 1);
    }
}
