//! A prefix with the states of several histories.

use blockraft_node_core::packs::forks::{adoption_key, fork_key};
use blockraft_node_core::packs::manifest::{self, id};
use blockraft_objects::{MemoryObjectStore, ObjectStore};

use crate::backup::repository::tests::cluster::{Cluster, repository};
use crate::backup::repository::tests::intact::store_catalog;
use crate::backup::repository::{IntactBackupSearchOptions, VerifyDepth};

/// A prefix with a state for each time and epoch, and a notice for each continued state and new epoch. States with even
/// times are checkpoints, and the others are restore points.
async fn prefix(states: &[(u64, u32)], forks: &[((u64, u32), u32)]) -> MemoryObjectStore {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with([1]);
    let backup = repository(&store).create(&mut cluster).await.unwrap().backup;
    store.delete(&manifest::key(&backup.id)).await.unwrap();
    for &(time, epoch) in states {
        let mut state = store_catalog(&store, &mut cluster, &backup, id(time, epoch)).await;
        state.is_checkpoint = true;
        state.time = time;
        let key = if time % 2 == 0 { manifest::key(&state.id) } else { manifest::point_key(&state.id) };
        store.put(&key, state.encode()).await.unwrap();
    }
    for &((time, old), new) in forks {
        store.put(&fork_key(&id(time, old), new), "\n".into()).await.unwrap();
    }
    store
}

async fn adopt(store: &MemoryObjectStore, epoch: u32) {
    store.put(&adoption_key(epoch), "\n".into()).await.unwrap();
}

/// The state that all ways to choose the newest one agree on.
async fn newest(store: &MemoryObjectStore) -> String {
    let repository = repository(store);
    let found = repository.find(None).await.unwrap();
    assert_eq!(repository.find_at(u64::MAX).await.unwrap(), found);
    assert_eq!(
        repository.newest_intact(&IntactBackupSearchOptions::default()).await.unwrap().state.as_ref(),
        Some(&found)
    );
    assert_eq!(repository.verify(VerifyDepth::Names).await.unwrap().backups.last().unwrap().0, found.id);
    found.id
}

#[tokio::test]
async fn a_state_after_an_adopted_fork_is_chosen_only_by_its_id() {
    let store = prefix(&[(10, 0), (20, 7), (23, 7), (15, 0), (30, 0), (41, 0)], &[((10, 0), 7)]).await;
    let repository = repository(&store);
    assert_eq!(newest(&store).await, id(41, 0), "the recovery may be a rehearsal");
    let histories = repository.histories().await.unwrap();
    assert_eq!([id(10, 0), id(23, 7), id(41, 0)].map(|id| histories.is_disputed(&id)), [false, false, true]);

    adopt(&store, 7).await;
    assert_eq!(newest(&store).await, id(23, 7));
    assert_eq!(repository.find_at(19).await.unwrap().id, id(10, 0));
    assert!(!repository.histories().await.unwrap().is_disputed(&id(41, 0)));
    for named in [id(30, 0), id(41, 0)] {
        assert_eq!(repository.find(Some(&named)).await.unwrap().id, named);
        let search = IntactBackupSearchOptions { up_to: Some(named.clone()), ..IntactBackupSearchOptions::default() };
        assert_eq!(repository.newest_intact(&search).await.unwrap().state.unwrap().id, named);
    }

    // Damage leads back to the fork, and not into the other history.
    store.put(&manifest::key(&id(20, 7)), "damaged".into()).await.unwrap();
    store.put(&manifest::point_key(&id(23, 7)), "damaged".into()).await.unwrap();
    assert_eq!(
        repository.newest_intact(&IntactBackupSearchOptions::default()).await.unwrap().state.unwrap().id,
        id(10, 0)
    );

    // An operator undoes a mistaken adoption by deleting its states.
    store.delete(&manifest::key(&id(20, 7))).await.unwrap();
    store.delete(&manifest::point_key(&id(23, 7))).await.unwrap();
    assert_eq!(newest(&store).await, id(41, 0));
}

#[tokio::test]
async fn an_adoption_discards_what_each_ancestor_saved_after_its_fork() {
    // The second notice of epoch 7 is from a move, and the last notice closes a loop.
    let forks = [((10, 0), 7), ((50, 0), 7), ((20, 7), 8), ((90, 8), 0)];
    let store = prefix(&[(10, 0), (20, 7), (30, 8), (41, 0), (43, 7)], &forks).await;
    adopt(&store, 8).await;
    assert_eq!(newest(&store).await, id(30, 8));
}

#[tokio::test]
async fn a_later_takeover_of_a_discarded_state_makes_it_part_of_the_history_again() {
    let store = prefix(&[(10, 0), (20, 7), (31, 0), (33, 0), (40, 8)], &[((10, 0), 7), ((31, 0), 8)]).await;
    adopt(&store, 7).await;
    adopt(&store, 8).await;
    assert_eq!(newest(&store).await, id(40, 8));
    assert_eq!(repository(&store).find_at(39).await.unwrap().id, id(31, 0));
}
