//! Backups, and groups that start from them.

use std::fs;
use std::io;
use std::path::PathBuf;

use blockraft_log::MemoryDisk;
use blockraft_types::NodeId;
use tempfile::TempDir;

use crate::error::ErrorKind;
use crate::tests::group::{Group, assert_error};
use crate::{App, MemoryStorage, Network, RaftNode, Snapshot, SnapshotReader};

const PLANS: [fn() -> Group; 2] = [|| Group::planned(3), || Group::planned(3).with_databases()];

/// A group of which only a backup is left. A lagging follower was asked for it.
async fn lost(planned: Group, directory: &TempDir) -> (Group, PathBuf) {
    let (mut group, path) = (planned.started().await, directory.path().join("backup"));
    let [leader, follower, _] = group.roles();
    group.isolate(follower);
    group.write(leader, 3).await;
    group.reconnect(follower);
    assert_eq!(group[follower].backup(&path).await.unwrap(), group[leader].stats().commit_index);
    for id in 1..=3 {
        group.wipe(id).await;
    }
    group.listed = vec![1];
    (group, path)
}

#[tokio::test(start_paused = true)]
async fn a_restored_group_grows_and_restarts_with_the_option_but_without_the_file() {
    for planned in PLANS {
        let directory = TempDir::new().unwrap();
        let (mut group, path) = lost(planned(), &directory).await;
        group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
        fs::remove_file(&path).unwrap();
        for id in [2, 3] {
            group.add(1, id).await;
            group.write(id, 1).await;
            group.crash(1).await;
            group.listed.push(id);
            group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
            group.check().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_survives_a_power_cut_at_every_change() {
    for planned in PLANS {
        let directory = TempDir::new().unwrap();
        let (mut group, path) = lost(planned(), &directory).await;
        for changes in 0.. {
            group.storages.entry(1).or_default().cut_power_after(Some(changes));
            if group.start_with(1, |builder| builder.bootstrap_from(&path)).await.is_ok() {
                assert!(20 <= changes, "only {changes} changes");
                break;
            }
            group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
            group.check().await;
            group.wipe(1).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_is_repeated_after_a_failure_of_the_database() {
    let directory = TempDir::new().unwrap();
    let (mut group, path) = lost(Group::planned(3).with_databases(), &directory).await;
    for method in ["restore", "commit", "sync"] {
        group.host(1).lock().failing = Some(method);
        let failure = group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap_err();
        assert_error(&failure, ErrorKind::Failed, "is broken");
        group.start(1).await.unwrap();
        group.check().await;
        group.wipe(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_refuses_a_bad_file_a_long_list_and_a_used_storage() {
    let directory = TempDir::new().unwrap();
    let (mut group, path) = lost(Group::planned(3), &directory).await;
    let refuses = async |group: &mut Group, words| {
        let refusal = group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap_err();
        assert_error(&refusal, ErrorKind::Invalid, words);
    };
    let intact = fs::read(&path).unwrap();
    for at in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[at] ^= 1;
        for damaged in [&flipped, &intact[..at]] {
            fs::write(&path, damaged).unwrap();
            refuses(&mut group, "is damaged").await;
        }
    }
    fs::remove_file(&path).unwrap();
    refuses(&mut group, "can't bootstrap from").await;
    fs::write(&path, intact).unwrap();
    group.listed = vec![1, 2];
    refuses(&mut group, "list only this member").await;
    let mut used = Group::of(1).await;
    used.crash(1).await;
    refuses(&mut used, "already has a group").await;
}

/// Its snapshots have several chunks, and fail at their end after any command.
struct Failing(bool);

impl App for Failing {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {
        self.0 = true;
    }

    fn snapshot(&self) -> Snapshot {
        let end = if self.0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) };
        Snapshot::of_bytes(|out| out.write_all(&vec![7; 3 << 20]).and(end))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        io::copy(&mut snapshot, &mut io::sink()).map(|bytes| assert_eq!(bytes, 3 << 20))
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_backup_keeps_the_earlier_one_and_the_member() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("backup");
    let builder = || {
        let builder = RaftNode::builder(NodeId(1), Failing(false)).members("1=a:1");
        builder.in_memory(&MemoryStorage::new()).transport(Network::new())
    };
    let node = builder().bootstrap().start().await.unwrap();
    node.backup(&path).await.unwrap();
    node.append_entry(()).await.unwrap();
    assert_error(&node.backup(&path).await.unwrap_err(), ErrorKind::Failed, "writing the backup");
    node.append_entry(()).await.unwrap();
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    builder().bootstrap_from(&path).start().await.unwrap();
}

#[tokio::test]
async fn a_member_on_disk_restores_a_backup_and_writes_two_at_once() {
    let directory = TempDir::new().unwrap();
    let (mut group, path) = (Group::of(1).await, directory.path().join("backup"));
    let restored = group[1].backup(&path).await.unwrap();
    group.wipe(1).await;
    let log = MemoryDisk::new();
    for log in [log.clone(), log] {
        let builder = group.builder(1).on_disk(directory.path().join("data"), move |_| Ok(log.open()));
        group.nodes.insert(1, builder.bootstrap_from(&path).start().await.unwrap());
        let (first, second) = tokio::try_join!(group[1].backup(&path), group[1].backup(&path)).unwrap();
        assert!(restored < first.min(second));
        group.write(1, 1).await;
        group.check().await;
        group.shut_down(1).await;
    }
}
