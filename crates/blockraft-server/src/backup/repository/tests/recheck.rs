//! Each backup rereads a share of the packs, and replaces what is damaged.

use std::collections::BTreeSet;

use blockraft_node_core::packs::layout::PackId;
use blockraft_node_core::packs::manifest::{BackupManifest, PackRecheckProgress};
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_objects_age::EncryptionKey;
use blockraft_types::Position;

use crate::backup::repository::inventory::StoredPack;
use crate::backup::repository::recheck::{DAY_SECONDS, SHARE_BYTES_MIN, share};
use crate::backup::repository::tests::cluster::{Cluster, objects, repository, restored};
use crate::backup::repository::{BackupError, RetentionPolicy, VerifyDepth};

/// Changes the last byte of each pack, and returns their number.
async fn damage_packs(store: &MemoryObjectStore) -> usize {
    let packs = objects(store, "packs").await;
    for (key, bytes) in &packs {
        let mut bytes = bytes.to_vec();
        *bytes.last_mut().unwrap() ^= 1;
        store.put(key, bytes.into()).await.unwrap();
    }
    packs.len()
}

#[tokio::test]
async fn the_next_backup_repairs_a_small_repository_whether_encrypted_or_not() {
    for key in [None, Some(EncryptionKey::generate())] {
        let store = MemoryObjectStore::new();
        let mut cluster = Cluster::with(1..20);
        let repository = repository(&store).with_key(key).await.unwrap();
        assert_eq!(repository.create(&mut cluster).await.unwrap().reread_bytes, 0);
        let packs = damage_packs(&store).await;

        let created = repository.create(&mut cluster).await.unwrap();
        assert_eq!(created.damaged_packs.len(), packs);
        let verified = repository.verify(VerifyDepth::Blocks).await.unwrap();
        assert!(matches!(verified.backups[..], [(_, Ok(())), (_, Ok(()))]), "{verified:?}");

        let next = repository.create(&mut cluster).await.unwrap();
        assert_eq!((next.new_blocks, next.damaged_packs.len()), (0, 0));
        repository.prune(&RetentionPolicy::default().keep_last(1)).await.unwrap();
    }
}

#[tokio::test]
async fn nightly_backups_repair_a_large_repository_share_by_share() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(8..200);
    cluster.time = Some(DAY_SECONDS);
    let first = repository(&store).create(&mut cluster).await.unwrap().backup;
    let packs = damage_packs(&store).await;
    let mut found = 0;
    for day in 2..32 {
        cluster.time = Some(day * DAY_SECONDS);
        let created = repository(&store).create(&mut cluster).await.unwrap();
        assert!(created.reread_bytes < 2 * SHARE_BYTES_MIN, "{}", created.reread_bytes);
        found += created.damaged_packs.len();
        if found == packs {
            break;
        }
    }
    assert_eq!(restored(&store, &first).await.unwrap(), cluster.names());
}

#[tokio::test]
async fn a_backup_fails_if_a_damaged_block_has_no_copy_in_the_cluster() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([1]);
    repository(&store).create(&mut cluster).await.unwrap();
    damage_packs(&store).await;
    cluster.lose(1);
    assert!(matches!(repository(&store).create(&mut cluster).await, Err(BackupError::Lost { blocks: 1, .. })));
}

/// 3,000 packs with evenly spread ids, each of which exceeds the smallest share.
fn many_packs() -> Vec<StoredPack> {
    let pack = |number| StoredPack { id: PackId(u128::MAX / 3_000 * number), bytes: 32 << 20, index_bytes: 1 };
    (0..3_000).map(pack).collect()
}

#[test]
fn every_pack_is_due_within_thirty_days_and_a_run_reads_only_its_share() {
    let packs = many_packs();
    for (hours, packs_max) in [(1, 6), (24, 102), (120, 502)] {
        let mut record = PackRecheckProgress::new(0, 0, u32::MAX - 5);
        let mut seen = BTreeSet::new();
        for run in 1..=30 * 24 / hours {
            let (chosen, next) = share(&packs, Some(record), run * hours * 3_600);
            assert!(chosen.len() <= packs_max, "{hours}: {}", chosen.len());
            seen.extend(chosen);
            record = next;
        }
        assert_eq!(seen.len(), packs.len(), "{hours}");
    }
}

#[test]
fn a_wrong_clock_neither_stops_the_rereading_nor_lifts_its_limit() {
    let packs = many_packs();
    for time in [0, 1 << 40, u64::MAX] {
        let (chosen, record) = share(&packs, Some(PackRecheckProgress::new(4, 1 << 40, 7)), time);
        assert!((1..=751).contains(&chosen.len()), "{time}: {}", chosen.len());
        assert!(record.number == 5 && record.next > 7, "{record:?}");
    }
}

#[test]
fn the_progress_in_a_manifest_has_golden_bytes() {
    let mut backup = BackupManifest::new("id".to_owned(), "cluster".to_owned(), 300, Position::ZERO, (0, 0));
    backup.recheck = Some(PackRecheckProgress::new(1, 2, 3));
    let bytes = backup.encode();
    assert!(str::from_utf8(&bytes).unwrap().contains(r#","recheck":{"number":1,"time":2,"next":3},"format":1}"#));
    assert_eq!(BackupManifest::decode("id", &bytes), Ok(backup));
}
