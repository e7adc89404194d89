//! A local snapshot serves a member's own restarts, and never leaves the member.

use std::sync::Arc;

use blockraft_transport::Network;
use blockraft_types::{LogIndex, NodeId};

use crate::app::App;
use crate::applied::AppliedState;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::Request;
use crate::snapshot::SnapshotReader;
use crate::storage::checked_file;
use crate::storage::files::SNAPSHOT;
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{COMPACTION, MANY, pass, soon};
use crate::tests::journal::{Journal, Kind, member, single};

#[tokio::test(start_paused = true)]
async fn after_a_shutdown_the_next_start_applies_no_command() {
    let storage = MemoryStorage::new();
    let node = single(Journal::durable(), &storage).start().await.unwrap();
    node.append_entries([0, 0]).await.unwrap();
    soon(node.shutdown()).await;
    let node = single(Journal::durable(), &storage).start().await.unwrap();
    let seen = node.read(|journal| (journal.indexes.len(), journal.batches.len(), journal.restored.lock().clone()));
    assert_eq!(seen.await.unwrap(), (2, 0, vec![Kind::Local]));
}

#[tokio::test(start_paused = true)]
async fn a_peer_gets_a_full_snapshot_and_replaces_it_by_a_local_one() {
    let network = Network::new();
    let storages = [(); 2].map(|()| MemoryStorage::new());
    let leader = member(1, 1, Journal::durable(), &storages[0], &network).start().await.unwrap();
    for _ in 0..MANY {
        leader.append_entry(0).await.unwrap();
    }
    pass(COMPACTION).await;
    assert_eq!(stored(&storages[0]), Kind::Local);
    let peer = member(2, 2, Journal::durable(), &storages[1], &network).start().await.unwrap();
    soon(leader.add_member(NodeId(2), "host:2")).await.unwrap();
    let seen = peer.read(|journal| (journal.indexes.len() as u64, journal.restored.lock().clone()));
    assert_eq!(seen.await.unwrap(), (MANY, vec![Kind::Full]));
    assert_eq!(stored(&storages[1]), Kind::Local);
}

#[tokio::test(start_paused = true)]
async fn a_backup_holds_a_full_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let storage = MemoryStorage::new();
    let path = directory.path().join("backup");
    let node = single(Journal::durable(), &storage).start().await.unwrap();
    node.append_entry(0).await.unwrap();
    node.snapshot().await.unwrap();
    assert_eq!(stored(&storage), Kind::Local);
    node.backup(&path).await.unwrap();
    let app = Journal::durable();
    let restored = Arc::clone(&app.restored);
    let node = single(app, &MemoryStorage::new()).bootstrap_from(&path).start().await.unwrap();
    assert_eq!(node.append_entry(0).await.unwrap(), 2);
    assert_eq!(*restored.lock(), [Kind::Full]);
}

#[test]
fn deduplicated_adds_its_ids_to_the_local_snapshot() {
    let volatile = Deduplicated::new(Journal::new());
    assert!(volatile.local_snapshot().is_none());
    let [mut app, mut restarted] = [(); 2].map(|()| Deduplicated::new(Journal::durable()));
    let mut bytes = Vec::new();
    assert_eq!(app.apply(Request::new("id", 0)), Ok(1));
    app.local_snapshot().unwrap().write_to(&mut bytes).unwrap();
    restarted.restore(SnapshotReader::new(&mut bytes.as_slice())).unwrap();
    assert_eq!(*restarted.restored.lock(), [Kind::Local]);
    assert_eq!(restarted.apply(Request::new("id", 0)), Ok(1));
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_local_snapshots_is_caught() {
    let bugs: [(&str, fn()); 6] = [
        ("NoLocalSnapshotAtShutdown", after_a_shutdown_the_next_start_applies_no_command),
        ("FullSnapshotStored", a_peer_gets_a_full_snapshot_and_replaces_it_by_a_local_one),
        ("LocalSnapshotSent", a_peer_gets_a_full_snapshot_and_replaces_it_by_a_local_one),
        ("ReceivedSnapshotKept", a_peer_gets_a_full_snapshot_and_replaces_it_by_a_local_one),
        ("LocalSnapshotBackedUp", a_backup_holds_a_full_snapshot),
        ("LocalSnapshotWithoutIds", deduplicated_adds_its_ids_to_the_local_snapshot),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

/// The kind of the snapshot that the next start would restore.
fn stored(storage: &MemoryStorage) -> Kind {
    let (files, _) = storage.copy().open();
    let (_, mut body) = checked_file::open::<AppliedState>(files.as_ref(), SNAPSHOT).unwrap();
    let (kind, _): (Kind, Vec<LogIndex>) = SnapshotReader::new(&mut body).item().unwrap();
    kind
}
