//! Which backups a prune keeps.

use std::time::Duration;

use blockraft_node_core::packs::manifest;
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_types::{LogIndex, Position, Term};

use crate::backup::repository::tests::cluster::{Cluster, repository};
use crate::backup::repository::{BackupManifest, EncryptionKey, Listing, RetentionPolicy};

/// A backup whose id is its log index.
fn backup(cluster: &str, time: u64, index: u64) -> BackupManifest {
    let position = Position { term: Term(1), index: LogIndex(index) };
    let mut backup = BackupManifest::new(index.to_string(), cluster.to_owned(), time, position, (0, 0));
    backup.formation = Some(1);
    backup
}

fn removed(rule: &RetentionPolicy, backups: &[BackupManifest]) -> Vec<String> {
    rule.split(Listing { backups: backups.to_vec(), unreadable: Vec::new() }, u64::MAX).unwrap().1
}

#[test]
fn a_clock_that_jumps_ahead_counts_as_one_scheduled_backup() {
    let cases: [(&[u64], u64, usize); 6] = [
        (&[0, 1, 2, 3, 4], 3, 2),
        (&[0, 1, 2, 3, 60], 3, 2),
        (&[0, 1, 2, 60, 61], 3, 2),
        (&[0, 0, 0, 0, 60], 3, 0),
        (&[0, 7, 14, 21, 28], 14, 3),
        (&[0, 7, 14, 21, 900], 14, 3),
    ];
    for (days, kept_days, expected) in cases {
        let backups = Vec::from_iter((0..).zip(days).map(|(index, day)| backup("a", day * 86_400, index)));
        let rule = RetentionPolicy::default().keep_within(Duration::from_hours(24 * kept_days));
        assert_eq!(removed(&rule, &backups), ["0", "1", "2"][..expected], "{days:?}");
    }
}

#[tokio::test]
async fn a_restored_cluster_continues_its_ancestors_unless_the_history_has_a_fork() {
    let restored = |cluster, index, ancestors: &[(&str, u64)]| {
        let mut restored = backup(cluster, index, index);
        let position = |index| Position { term: Term(1), index: LogIndex(index) };
        restored.ancestors = ancestors.iter().map(|&(cluster, index)| (cluster.to_owned(), position(index))).collect();
        restored
    };
    let mut bootstrapped = restored("b", 5, &[("a", 2)]);
    bootstrapped.formation = Some(2);
    let cases = [
        (vec![restored("b", 5, &[("a", 2)])], true),
        // A takeover continues a state that is no backup.
        (vec![restored("b", 5, &[("a", 3)])], true),
        (vec![restored("c", 5, &[("a", 2), ("b", 4)])], true),
        (vec![restored("b", 5, &[("a", 1)])], false),
        (vec![restored("b", 5, &[])], false),
        (vec![restored("b", 5, &[("a", 2)]), restored("c", 6, &[("a", 2)])], false),
        (vec![bootstrapped], false),
    ];
    for (later, is_one_history) in cases {
        let backups = [vec![backup("a", 1, 1), backup("a", 2, 2)], later].concat();
        let rule = RetentionPolicy::default().keep_last(1);
        assert_eq!(removed(&rule, &backups), ["1"]);
        let expected = if is_one_history { vec!["1", "2"] } else { vec!["1"] };
        assert_eq!(removed(&rule.across_restores(), &backups), expected, "{backups:?}");

        let store = MemoryObjectStore::new();
        for mut backup in backups {
            backup.id = manifest::id(backup.time, 0);
            store.put(&manifest::key(&backup.id), backup.encode()).await.unwrap();
        }
        let newest = repository(&store).find(None).await.ok().map(|backup| backup.time);
        assert_eq!(newest, is_one_history.then_some(5));
    }
    let outlived = [backup("a", 1, 1), restored("b", 2, &[("a", 1)]), backup("a", 3, 3)];
    assert_eq!(removed(&RetentionPolicy::default().keep_last(1).across_restores(), &outlived), ["1"]);
}

#[tokio::test]
async fn the_last_backup_with_a_key_stays_until_a_later_one_lacks_no_key() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([]);
    let mut ids = Vec::new();
    let repository = repository(&store).with_key(Some(EncryptionKey::generate())).await.unwrap();
    // The keys of each backup, whether it misses any, and the earlier backups that stay.
    let steps: [(&[u8], bool, &[usize]); 7] = [
        (&[1], false, &[]),
        (&[1, 2], true, &[]),
        (&[1], true, &[1]),
        (&[1], true, &[1]),
        // The swarm is off.
        (&[], false, &[3, 1]),
        (&[1, 2], true, &[]),
        // The second key was deleted.
        (&[1], false, &[]),
    ];
    for (number, (keys, misses_keys, stay)) in (10..).zip(steps) {
        cluster.put([number]);
        cluster.keys = (keys.iter().map(|key| vec![*key]).collect(), Vec::from_iter(misses_keys.then(String::new)));
        ids.push(repository.create(&mut cluster).await.unwrap().backup.id);
        let pruned = repository.prune(&RetentionPolicy::default().keep_last(1)).await.unwrap();
        assert_eq!(pruned.kept_for_keys, Vec::from_iter(stay.iter().map(|index| ids[*index].clone())), "{number}");
        assert_eq!(repository.list().await.unwrap().backups.len(), 1 + stay.len());
    }
    cluster.put([20]);
    cluster.keys.0.clear();
    repository.create(&mut cluster).await.unwrap();
    assert_eq!(repository.prune(&RetentionPolicy::default().remove(&ids[6])).await.unwrap().kept, 1);
}

#[tokio::test]
async fn a_key_that_a_restore_left_out_does_not_count_as_deleted() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([]);
    let mut backups = Vec::new();
    let repository = repository(&store).with_key(Some(EncryptionKey::generate())).await.unwrap();
    let steps: [(&str, &[u8]); 4] = [("a", &[1, 2, 3]), ("a", &[1, 2]), ("b", &[1, 4]), ("b", &[1])];
    for (number, (name, keys)) in (10..).zip(steps) {
        cluster.put([number]);
        cluster.keys.0 = keys.iter().map(|key| vec![*key]).collect();
        let mut backup = repository.create(&mut cluster).await.unwrap().backup;
        name.clone_into(&mut backup.cluster);
        backups.push(backup);
    }
    let history = Vec::from_iter(backups.iter().rev());
    let latest = repository.latest_keys(&history).await.unwrap();
    let found = Vec::from_iter(latest.iter().map(|(backup, key)| (backup.id.as_str(), key.expose()[0])));
    assert_eq!(found, [(backups[3].id.as_str(), 1), (backups[1].id.as_str(), 2)]);
}
