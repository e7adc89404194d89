//! Packs as CAR files, and objects of a newer release.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_files::dag::car::CarOptions;
use blockraft_files::{DiscardingBlockAccess, import};
use blockraft_node_core::packs::manifest;
use blockraft_objects::{MemoryObjectStore, ObjectStore};

use crate::backup::repository::tests::cluster::{Cluster, copy_of, objects, repository};
use crate::backup::repository::{BackupError, RetentionPolicy};

#[tokio::test]
async fn packs_are_car_files() {
    let store = MemoryObjectStore::new();
    let mut blocks = 0;
    repository(&store).create(&mut Cluster::with(0..20)).await.unwrap();
    for pack in objects(&store, "packs").await.values() {
        blocks +=
            import(&DiscardingBlockAccess, &pack[..], CarOptions::default(), &|_| ()).await.unwrap().written.blocks();
    }
    assert_eq!(blocks, 20);
}

#[tokio::test]
async fn a_newer_format_is_not_taken_for_damage() {
    let intact = MemoryObjectStore::new();
    let backup = repository(&intact).create(&mut Cluster::with([1])).await.unwrap().backup;
    let index = objects(&intact, "indexes").await.pop_first().unwrap().0;
    let newer_index = [&[2], Multihash::of(HashCode::Sha2_256, &[2]).digest()].concat();
    let line =
        str::from_utf8(&backup.encode()).unwrap().lines().next().unwrap().replace(r#""format":1"#, r#""format":3"#);
    let newer_manifest = format!("{line}\n{}\n", manifest::digest(line.as_bytes()));
    for (key, bytes) in [(index, newer_index.into()), (manifest::key(&backup.id), newer_manifest.into())] {
        let store = copy_of(&intact).await;
        store.put(&key, bytes).await.unwrap();
        let pruned = repository(&store).prune(&RetentionPolicy::default()).await;
        assert!(matches!(&pruned, Err(BackupError::Newer { key: found }) if *found == key), "{pruned:?}");
    }
}
