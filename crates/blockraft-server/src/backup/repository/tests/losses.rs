//! Backups of a cluster that has lost blocks.

use blockraft_blocks::MemoryStore;
use blockraft_files::StoreAccess;
use blockraft_objects::MemoryObjectStore;

use crate::backup::repository::tests::cluster::{Cluster, block, repository, restored};
use crate::backup::repository::{BackupError, OnMissingBlocks, RetentionPolicy, VerifyDepth};

#[tokio::test]
async fn a_backup_lists_lost_blocks_but_no_deleted_ones_and_heals_with_the_cluster() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..20);
    let repository = repository(&store);
    cluster.lose(4);
    assert!(matches!(repository.create(&mut cluster).await, Err(BackupError::Lost { blocks: 1, .. })));
    cluster.put([20]);
    cluster.doomed = vec![20];
    let created = repository.create_with(&mut cluster, OnMissingBlocks::GoOn).await.unwrap();
    assert_eq!((created.lost, created.backup.lost_blocks), (vec![*block(4).multihash()], 1));

    let verified = repository.verify(VerifyDepth::Blocks).await.unwrap();
    assert!(matches!(verified.backups[..], [(_, Err(BackupError::Lost { blocks: 1, .. }))]));
    assert!(matches!(restored(&store, &created.backup).await, Err(BackupError::Lost { .. })));
    let blocks = StoreAccess(std::sync::Arc::new(MemoryStore::new()));
    let missing_blocks = repository.restore_blocks(&created.backup, &blocks, OnMissingBlocks::GoOn).await.unwrap();
    assert_eq!((missing_blocks.blocks, blockraft_blocks::BlockStore::count(&*blocks.0).await.unwrap()), (1, 19));

    cluster.put([4]);
    repository.create(&mut cluster).await.unwrap();
    assert_eq!(restored(&store, &created.backup).await.unwrap(), cluster.names());
}

#[tokio::test]
async fn backups_with_lost_blocks_expire_but_never_push_out_the_last_whole_one() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..5);
    let repository = repository(&store);
    let names = cluster.names();
    let retention = RetentionPolicy::default().keep_last(1);
    let whole = repository.create(&mut cluster).await.unwrap().backup;
    cluster.lose(1);
    let mut ids = Vec::new();
    for number in [5, 6] {
        cluster.put([number]);
        cluster.lose(5);
        let created = repository.create_with(&mut cluster, OnMissingBlocks::GoOn).await.unwrap();
        assert_eq!(created.lost, [*block(5).multihash()], "the target has block 1");
        ids.push(created.backup.id);
    }
    assert_eq!(repository.prune(&retention).await.unwrap().removed, ids[..1]);
    assert_eq!(restored(&store, &whole).await.unwrap(), names);

    cluster.delete([5]);
    let next = repository.create(&mut cluster).await.unwrap().backup;
    assert_eq!(repository.prune(&retention).await.unwrap().kept, 1);
    assert!(restored(&store, &next).await.unwrap().contains(block(1).multihash()));
}
