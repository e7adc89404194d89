//! Encrypted repositories: keys, and damage to each object.

use std::sync::Arc;

use blockraft_blocks::{BlockStore, MemoryStore};
use blockraft_files::StoreAccess;
use blockraft_node_core::packs::layout::{CLUSTER_MARKER, read};
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_objects_age::{EncryptedObjects, EncryptionKey};
use bytes::Bytes;

use crate::backup::repository::tests::cluster::{Cluster, SECRET, copy_of, objects, repository};
use crate::backup::repository::{BackupError, OnMissingBlocks, Repository, RetentionPolicy, VerifyDepth};

async fn opened(store: &MemoryObjectStore, key: &EncryptionKey) -> Repository {
    repository(store).with_key(Some(key.clone())).await.unwrap()
}

/// Whether the backup is restored. Whatever is restored must be a block or the key of `cluster`.
async fn restores(repository: &Repository, id: &str, cluster: &Cluster) -> bool {
    let blocks = StoreAccess(Arc::new(MemoryStore::new()));
    let result = async {
        let backup = repository.find(Some(id)).await?;
        assert!(matches!(&repository.swarm_keys(&backup).await?[..], [key] if key.expose() == SECRET));
        repository.restore_blocks(&backup, &blocks, OnMissingBlocks::Fail).await
    };
    let is_restored = result.await.is_ok();
    let page = BlockStore::list(&*blocks.0, None, 1_000).await.unwrap();
    let names = Vec::from_iter(page.entries.iter().map(|listed| listed.multihash));
    let expected = cluster.names();
    assert!(names.iter().all(|name| expected.contains(name)));
    assert_eq!(is_restored, names == expected);
    is_restored
}

fn flipped(bytes: &[u8], index: usize) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes[index] ^= 1;
    bytes.into()
}

#[tokio::test]
async fn verify_and_restore_agree_after_each_encrypted_object_is_deleted_swapped_or_altered() {
    let intact = MemoryObjectStore::new();
    let key = EncryptionKey::generate();
    let mut cluster = Cluster::with(8..16);
    let id = opened(&intact, &key).await.create(&mut cluster).await.unwrap().backup.id;
    let all = Vec::from_iter(objects(&intact, "").await);
    assert!(all.iter().any(|(name, _)| name.contains(".keys.")));
    for (number, (name, bytes)) in all.iter().enumerate() {
        let (other, other_bytes) = &all[(number + 1) % all.len()];
        let changes = [
            vec![(name, None)],
            vec![(name, Some(other_bytes.clone())), (other, Some(bytes.clone()))],
            // This byte is in the key stanza, where damage looks like another key.
            vec![(name, Some(flipped(bytes, 80)))],
            vec![(name, Some(flipped(bytes, bytes.len() - 1)))],
        ];
        for change in changes {
            let store = copy_of(&intact).await;
            for (name, bytes) in &change {
                match bytes {
                    Some(bytes) => store.put(name, bytes.clone()).await.unwrap(),
                    None => store.delete(name).await.unwrap(),
                }
            }
            let is_harmless = change.iter().all(|(name, _)| *name == CLUSTER_MARKER || name.starts_with("indexes/"));
            let repository = opened(&store, &key).await;
            let (is_intact, damaged) = match repository.verify(VerifyDepth::Blocks).await {
                Ok(verified) => (verified.backups.iter().all(|(_, result)| result.is_ok()), verified.damaged),
                Err(BackupError::Empty) => (false, Default::default()),
                Err(error) => panic!("{name}: {error}"),
            };
            assert_eq!((is_intact, restores(&repository, &id, &cluster).await), (is_harmless, is_harmless), "{name}");
            for (name, bytes) in &change {
                if name.starts_with("packs/") || (name.starts_with("indexes/") && bytes.is_some()) {
                    assert!(damaged.contains(name.trim_end_matches(".age")), "{name}: {damaged:?}");
                }
            }
        }
    }
}

#[tokio::test]
async fn encrypted_backups_are_incremental_and_can_be_repaired_and_pruned() {
    let store = MemoryObjectStore::new();
    let key = EncryptionKey::generate();
    let mut cluster = Cluster::with(1..6);
    opened(&store, &key).await.create(&mut cluster).await.unwrap();
    let (name, pack) = objects(&store, "packs").await.pop_first().unwrap();
    cluster.put([8]);
    assert_eq!(opened(&store, &key).await.create(&mut cluster).await.unwrap().new_blocks, 1);

    store.put(&name, flipped(&pack, pack.len() - 1)).await.unwrap();
    opened(&store, &key).await.verify(VerifyDepth::Repair).await.unwrap();
    cluster.delete(1..5);
    let repository = opened(&store, &key).await;
    let created = repository.create(&mut cluster).await.unwrap();
    assert_eq!(created.new_blocks, 1);
    assert_eq!(repository.prune(&RetentionPolicy::default().keep_last(1)).await.unwrap().kept, 1);
    assert!(restores(&repository, &created.backup.id, &cluster).await);
    assert!(!objects(&store, "packs").await.contains_key(&name));
}

#[tokio::test]
async fn a_wrong_missing_or_needless_key_is_refused() {
    let clear = MemoryObjectStore::new();
    let encrypted = MemoryObjectStore::new();
    let mut cluster = Cluster::with([1]);
    let key = EncryptionKey::generate();
    let other = EncryptionKey::generate();
    repository(&clear).with_key(None).await.unwrap().create(&mut cluster).await.unwrap();
    opened(&encrypted, &key).await.create(&mut cluster).await.unwrap();
    assert!(matches!(repository(&clear).with_key(Some(key.clone())).await, Err(BackupError::NotEncrypted)));
    // Older releases make only this check.
    assert!(matches!(repository(&encrypted).create(&mut cluster).await, Err(BackupError::BucketOfCluster)));

    // The same holds without the marker, and after a first backup that was interrupted.
    let (manifest, _) = objects(&encrypted, "manifests").await.pop_first().unwrap();
    for lost in ["nothing", CLUSTER_MARKER, manifest.as_str()] {
        encrypted.delete(lost).await.unwrap();
        assert!(matches!(repository(&encrypted).with_key(None).await, Err(BackupError::KeyMissing)));
        assert!(matches!(repository(&encrypted).with_key(Some(other.clone())).await, Err(BackupError::WrongKey)));
    }

    for (name, bytes) in objects(&clear, "").await {
        assert!(!bytes.windows(SECRET.len()).any(|window| window == SECRET), "{name}");
        encrypted.put(&name, bytes.clone()).await.unwrap();
        encrypted.put(&format!("{name}.age"), bytes).await.unwrap();
    }
    let listing = opened(&encrypted, &key).await.list().await.unwrap();
    assert_eq!((listing.backups.len(), listing.unreadable.len()), (0, 1));

    let of_cluster = MemoryObjectStore::new();
    of_cluster.put(CLUSTER_MARKER, "\n".into()).await.unwrap();
    assert!(matches!(repository(&of_cluster).with_key(Some(key)).await, Err(BackupError::NotEncrypted)));
}

#[tokio::test]
async fn the_chunks_before_a_damaged_one_are_still_read() {
    let inner = MemoryObjectStore::new();
    let chunk = 64_usize << 10;
    let store = EncryptedObjects::new(Arc::new(inner.clone()), EncryptionKey::generate());
    store.put("pack", vec![0; chunk + 5].into()).await.unwrap();
    let (name, stored) = objects(&inner, "").await.pop_first().unwrap();
    inner.put(&name, flipped(&stored, stored.len() - 1)).await.unwrap();
    let bytes = read(&store, "pack", 10..chunk as u64 + 5).await.unwrap().unwrap();
    assert_eq!((bytes.len(), bytes.iter().filter(|byte| **byte == 0).count()), (chunk - 5, chunk - 10));
}
