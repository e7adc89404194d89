//! Backups, and groups that start from them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use blockraft_log::MemoryDisk;
use blockraft_types::NodeId;
use tempfile::TempDir;

use crate::error::ErrorKind;
use crate::storage::identity::StoredMemberIdentity;
use crate::tests::group::{Group, TEST_TIMEOUT, assert_error};
use crate::tests::list::Command;
use crate::{App, MemoryStorage, Network, RaftNode, Snapshot, SnapshotReader};

const PLANS: [fn() -> Group; 2] = [|| Group::planned(3), || Group::planned(3).with_databases()];

/// A group of which only a backup is left. A lagging follower was asked for it.
async fn lost(planned: Group, directory: &TempDir) -> (Group, PathBuf) {
    let mut group = planned.started().await;
    let path = directory.path().join("backup");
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
                assert!(changes >= 20, "only {changes} changes");
                break;
            }
            group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
            group.check().await;
            group.wipe(1).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restored_group_leads_in_a_later_term_than_the_old_group_reached_by_force() {
    let directory = TempDir::new().unwrap();
    let mut group = Group::of(3).await;
    let path = directory.path().join("backup");
    group[1].backup(&path).await.unwrap();
    for id in 1..=3 {
        group.crash(id).await;
    }
    group.start_with(1, |builder| builder.force_recovery([2, 3].map(NodeId))).await.unwrap();
    group.check().await;
    let old = group[1].current_term();
    group.wipe(1).await;
    group.listed = vec![1];
    group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
    group.check().await;
    assert!(old < group[1].current_term(), "{old}, and then {}", group[1].current_term());
}

/// The backup of a lost member with a database, at group version 2.
async fn lost_at_version_two(directory: &TempDir) -> (Group, PathBuf) {
    let mut group = Group::planned(1).with_databases();
    let path = directory.path().join("backup");
    group.host(1).lock().app_version = 2;
    group = group.started().await;
    group[1].append_entry(Command::Since(2)).await.unwrap();
    group[1].backup(&path).await.unwrap();
    group.wipe(1).await;
    (group, path)
}

fn has_group(storage: &MemoryStorage) -> bool {
    StoredMemberIdentity::load(storage.open().0.as_ref()).is_ok_and(|(own, _)| own.genesis.is_some())
}

async fn assert_version_one_is_refused(group: &mut Group, path: &Path) {
    let restores = group.host(1).lock().restores;
    group.host(1).lock().app_version = 1;
    let refusal = group.start_with(1, |builder| builder.bootstrap_from(path)).await.unwrap_err();
    assert_error(&refusal, ErrorKind::Unsupported, "version 2 or later");
    assert_eq!(group.host(1).lock().restores, restores);
    group.host(1).lock().app_version = 2;
}

#[tokio::test(start_paused = true)]
async fn an_older_program_can_neither_begin_nor_finish_a_restore() {
    let directory = TempDir::new().unwrap();
    let (mut group, path) = lost_at_version_two(&directory).await;
    for changes in 0.. {
        assert_version_one_is_refused(&mut group, &path).await;
        assert!(!has_group(&group.storages[&1]));
        group.storages[&1].cut_power_after(Some(changes));
        if group.start_with(1, |builder| builder.bootstrap_from(&path)).await.is_ok() {
            assert_eq!(group[1].group_version(), 2);
            break;
        }
        assert_version_one_is_refused(&mut group, &path).await;
        group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
        assert_eq!(group[1].group_version(), 2);
        group.check().await;
        group.wipe(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_restore_leaves_no_group_version() {
    let directory = TempDir::new().unwrap();
    let (mut group, path) = lost_at_version_two(&directory).await;
    let without_version = directory.path().join("without-version");
    Group::planned(1).with_databases().started().await[1].backup(&without_version).await.unwrap();
    for changes in 0.. {
        group.host(1).lock().app_version = 2;
        group.storages.entry(1).or_default().cut_power_after(Some(changes));
        group.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap_err();
        if has_group(&group.storages[&1]) {
            break;
        }
        group.host(1).lock().app_version = 0;
        group.start_with(1, |builder| builder.bootstrap_from(&without_version)).await.unwrap();
        assert_eq!(group[1].group_version(), 0);
        group.wipe(1).await;
    }
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_a_restore_is_noticed() {
    for (bug, test) in [
        ("RestoreKeepsTerm", a_restored_group_leads_in_a_later_term_than_the_old_group_reached_by_force as fn()),
        ("OlderProgramRestores", an_older_program_can_neither_begin_nor_finish_a_restore),
        ("RestoreForgetsVersion", an_older_program_can_neither_begin_nor_finish_a_restore),
        ("AbandonedRestoreKeepsVersion", an_abandoned_restore_leaves_no_group_version),
    ] {
        crate::mutations::choose(Some(bug));
        let noticed = std::panic::catch_unwind(test);
        crate::mutations::choose(None);
        assert!(noticed.is_err(), "{bug}");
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
    assert_error(&node.backup(&path).await.unwrap_err(), ErrorKind::StorageFull, "writing the backup");
    node.append_entry(()).await.unwrap();
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    builder().bootstrap_from(&path).start().await.unwrap();
}

#[tokio::test]
async fn a_member_on_disk_restores_a_backup_and_writes_two_at_once() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("backup");
    let mut group = Group::planned(1);
    group.config.request_timeout = TEST_TIMEOUT;
    let mut group = group.started().await;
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
