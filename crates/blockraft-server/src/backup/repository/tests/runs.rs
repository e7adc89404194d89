//! Increments, retention, and runs that meet each other.

use std::time::Duration;

use blockraft_objects::{MemoryObjectStore, ObjectStore};
use futures::FutureExt;

use crate::backup::repository::prune::is_own;
use crate::backup::repository::tests::cluster::{Cluster, block, objects, repository, restored};
use crate::backup::repository::{BackupError, RetentionPolicy};

#[tokio::test]
async fn a_backup_copies_only_new_blocks_and_each_backup_keeps_its_state() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..40);
    let first = repository(&store).create(&mut cluster).await.unwrap();
    let before = cluster.names();
    cluster.delete(5..25);
    cluster.put(40..42);
    let second = repository(&store).create(&mut cluster).await.unwrap();
    assert_eq!((first.new_blocks, second.new_blocks), (40, 2));
    assert_eq!(restored(&store, &first.backup).await.unwrap(), before);
    assert_eq!(restored(&store, &second.backup).await.unwrap(), cluster.names());
    assert_eq!(repository(&store).find(None).await.unwrap(), second.backup);

    let names = [41, 99, 0, 6, 41].map(|number| *block(number).multihash());
    let read = repository(&store).blocks().await.unwrap().get_blocks(&names).await.unwrap();
    assert_eq!(read, [Some(41), None, Some(0), Some(6), Some(41)].map(|number| number.map(block)));
}

#[tokio::test]
async fn a_lost_dump_or_a_vanished_block_leads_to_a_newer_state_without_second_copies() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..20);
    cluster.dumps_to_lose = 1;
    cluster.doomed = vec![3, 4];
    let created = repository(&store).create(&mut cluster).await.unwrap();
    assert_eq!(created.new_blocks, 18);
    assert_eq!(restored(&store, &created.backup).await.unwrap(), cluster.names());
    cluster.dumps_to_lose = usize::MAX;
    assert!(matches!(repository(&store).create(&mut cluster).await, Err(BackupError::Outrun)));
}

#[tokio::test]
async fn backups_have_the_time_of_the_cluster_and_a_wrong_clock_prunes_none_early() {
    const DAY: u64 = 86_400;
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([]);
    let mut ids = Vec::new();
    for day in [90, 100, 105, 108, 110] {
        cluster.time = Some(u64::from(day) * DAY);
        cluster.put([day]);
        let backup = repository(&store).create(&mut cluster).await.unwrap().backup;
        assert_eq!(Some(backup.time), cluster.time);
        ids.push(backup.id);
    }
    let week = RetentionPolicy::default().keep_within(Duration::from_secs(7 * DAY));
    for (today, expected) in [(110, &ids[..2]), (9_000, &ids[..2]), (1, &[])] {
        let (_, removed) = week.split(repository(&store).list().await.unwrap(), today * DAY).unwrap();
        assert_eq!(removed, expected, "on day {today}");
    }
}

#[tokio::test]
async fn retention_counts_by_cluster_and_by_position_and_spares_foreign_objects() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([]);
    let mut ids = Vec::new();
    for (number, id) in [(1, 1), (2, 2), (3, 2), (4, 2)] {
        cluster.id = id;
        cluster.put([number]);
        ids.push(repository(&store).create(&mut cluster).await.unwrap().backup.id);
    }
    assert!(matches!(repository(&store).find(None).await, Err(BackupError::Ambiguous)));
    let day = Duration::from_hours(24);
    let all = RetentionPolicy::default;
    let rules = [
        (all(), vec![]),
        (all().keep_last(2), vec![1]),
        (all().keep_last(0), vec![1, 2]),
        (all().keep_within(Duration::ZERO), vec![1, 2]),
        (all().keep_within(3 * day).keep_last(1), vec![]),
        (all().remove(&ids[0]), vec![0]),
        (all().remove(&ids[3]).keep_last(1), vec![1, 3]),
    ];
    for (rule, expected) in rules {
        let later = crate::backup::repository::clock::now() + 2 * day.as_secs();
        let (_, removed) = rule.split(repository(&store).list().await.unwrap(), later).unwrap();
        assert_eq!((0..4).filter(|index| removed.contains(&ids[*index])).collect::<Vec<_>>(), expected, "{rule:?}");
    }
    let foreign =
        ["catalogs/2024.1", "indexes/ab", "locks/create-2024-notes.txt", "locks/door", "manifests/ship", "packs/1.car"];
    assert!(objects(&store, "").await.keys().all(|key| is_own(key)));
    for key in foreign {
        assert!(!is_own(key), "{key}");
        store.put(key, "theirs".into()).await.unwrap();
    }
    repository(&store).prune(&ids.iter().fold(all(), RetentionPolicy::remove)).await.unwrap();
    assert_eq!(objects(&store, "").await.into_keys().collect::<Vec<_>>(), foreign);
}

#[tokio::test(start_paused = true)]
async fn a_prune_yields_to_a_backup_and_a_backup_with_a_broken_lock_leaves_no_manifest() {
    for (breaks, renewals) in [(false, 0), (false, 3), (true, 0), (true, 3)] {
        let store = MemoryObjectStore::new();
        let mut cluster = Cluster::with(0..10);
        let first = repository(&store).create(&mut cluster).await.unwrap().backup;
        let pruner = if breaks { repository(&store).breaking_locks() } else { repository(&store) };
        let prune = async move {
            let retention = RetentionPolicy::default().remove(first.id);
            let previewed = pruner.preview_prune(&retention).await;
            assert_eq!(matches!(previewed, Err(BackupError::Locked { .. })), !breaks, "{previewed:?}");
            let pruned = pruner.prune(&retention).await;
            assert_eq!(matches!(pruned, Err(BackupError::Locked { .. })), !breaks, "{pruned:?}");
            for _ in 0..2 * renewals {
                tokio::time::advance(Duration::from_secs(31)).await;
            }
        };
        *cluster.meanwhile.lock() = Some(prune.boxed());
        let second = repository(&store).create(&mut cluster).await;
        if breaks {
            assert!(matches!(second, Err(BackupError::LockLost)), "{second:?}");
            assert!(objects(&store, "manifests").await.is_empty());
        } else {
            assert_eq!(restored(&store, &second.unwrap().backup).await.unwrap(), cluster.names());
        }
        assert!(objects(&store, "locks").await.is_empty());
    }
}

#[tokio::test]
async fn a_backup_yields_to_a_prune_until_its_lock_is_old() {
    for (age, is_locked) in [(0, true), (601, false)] {
        let store = MemoryObjectStore::new();
        store
            .put(
                &format!("locks/prune-{}-0123456789abcdef", crate::backup::repository::clock::now() - age),
                "\n".into(),
            )
            .await
            .unwrap();
        let created = repository(&store).create(&mut Cluster::with([1])).await;
        assert_eq!(matches!(created, Err(BackupError::Locked { .. })), is_locked, "{created:?}");
        assert_eq!(objects(&store, "manifests").await.is_empty(), is_locked);
    }
}

#[tokio::test]
async fn a_backup_of_a_cluster_that_went_back_is_neither_pruned_nor_passed_over() {
    let store = MemoryObjectStore::new();
    let mut further = repository(&store).create(&mut Cluster::with(0..9)).await.unwrap().backup;
    further.time -= 60;
    store.put(&blockraft_node_core::packs::manifest::key(&further.id), further.encode()).await.unwrap();
    repository(&store).create(&mut Cluster::with([20])).await.unwrap();
    assert_eq!(repository(&store).prune(&RetentionPolicy::default().keep_last(1)).await.unwrap().kept, 2);
    assert!(matches!(repository(&store).find(None).await, Err(BackupError::Ambiguous)));
}

#[tokio::test]
async fn a_new_bootstrap_neither_prunes_nor_hides_the_backups_before_it() {
    // The first backup has the time 100.
    for (old, new, is_one_history) in [
        (Some(1), Some(2), false),
        (None, Some(2), false),
        (Some(1), None, false),
        (None, Some(100), true),
        (None, Some(101), true),
        (None, Some(1 << 52), false),
    ] {
        let store = MemoryObjectStore::new();
        let mut cluster = Cluster::with([]);
        let mut ids = Vec::new();
        for (time, bootstrap) in [(100, old), (101, new), (102, new)] {
            cluster.put([time]);
            let mut backup = repository(&store).create(&mut cluster).await.unwrap().backup;
            backup.time = time.into();
            backup.formation = bootstrap;
            store.put(&blockraft_node_core::packs::manifest::key(&backup.id), backup.encode()).await.unwrap();
            ids.push(backup.id);
        }
        assert_eq!(
            repository(&store).prune(&RetentionPolicy::default().keep_last(1)).await.unwrap().removed,
            ids[1..2]
        );
        match repository(&store).find(None).await {
            Ok(newest) => assert!(is_one_history && newest.id == ids[2]),
            Err(error) => assert!(!is_one_history && matches!(error, BackupError::Ambiguous)),
        }
    }
}
