//! Members on directories, with their threads and in real time. The logs are in memory.

use core::pin::pin;
use core::task::{Context, Waker};
use std::fs;
use std::sync::{Arc, mpsc};

use blockraft_log::{LogStore, MemoryDisk};
use blockraft_types::{Membership, NodeId};
use tempfile::TempDir;

use crate::applied::AppliedState;
use crate::error::{Error, ErrorKind};
use crate::state::{AppReplica, AppState};
use crate::storage::identity::GROUP;
use crate::tests::group::{Group, TEST_TIMEOUT, assert_error, pass, soon, until};
use crate::tests::list::{Command, List};

struct Disk {
    dir: TempDir,
    log: MemoryDisk,
}

impl Disk {
    fn new() -> Self {
        Self { dir: TempDir::new().unwrap(), log: MemoryDisk::new() }
    }

    async fn start(&self, group: &mut Group, id: u64) -> Result<(), Error> {
        group.config.request_timeout = TEST_TIMEOUT;
        let log = self.log.clone();
        let builder = group.builder(id).on_disk(self.dir.path().join("new/data"), move |_| Ok(log.open()));
        group.nodes.insert(id, builder.start().await?);
        Ok(())
    }
}

#[tokio::test]
async fn members_on_disk_send_a_snapshot_and_start_again_at_once() {
    let mut group = Group::planned(1);
    let disks = [(1, Disk::new()), (2, Disk::new())];
    group.host(2).lock().has_database = true;
    for (id, disk) in &disks {
        disk.start(&mut group, *id).await.unwrap();
    }
    soon(async {
        while disks[0].1.log.copy().open().load(GROUP).unwrap().is_none_or(|log| log.anchor.position.index.0 == 0) {
            group.write(1, 1).await;
        }
    })
    .await;
    group[1].add_member(NodeId(2), "host:2").await.unwrap();
    let data = disks[0].1.dir.path().join("new/../new/data");
    for name in fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().file_name()).chain(["log".into()]) {
        assert_error(&group[1].backup(data.join(name)).await.unwrap_err(), ErrorKind::Invalid, "outside its directory");
    }
    group[1].backup(data.join("../state.backup")).await.unwrap();
    for (id, disk) in &disks {
        group.write(*id, 1).await;
        group.shut_down(*id).await;
        assert_eq!(Arc::strong_count(group.host(*id)), 1, "the application is dropped");
        disk.start(&mut group, *id).await.unwrap();
        assert_eq!(group.host(*id).lock().restores, 1);
    }
    group.check().await;
    group.shut_down(1).await;
    group.shut_down(2).await;
}

#[tokio::test]
async fn a_snapshot_that_nobody_needs_is_cancelled_and_leaves_no_file() {
    let mut group = Group::planned(3);
    let disk = Disk::new();
    // With a database, only transfers need snapshots.
    group.host(1).lock().has_database = true;
    disk.start(&mut group, 1).await.unwrap();
    group.start(2).await.unwrap();
    group.start(3).await.unwrap();
    group.write(1, 1).await;
    group.shut_down(3).await;
    group[1].demote_member(NodeId(3)).await.unwrap();
    group[1].demote_member(NodeId(2)).await.unwrap();
    group.shut_down(2).await;
    group.write(1, 1).await;
    group[1].snapshot().await.unwrap();
    until(|| group[1].stats().log_size == 0).await;
    group.host(1).lock().endless_snapshots = Some(0);
    // A restarted member begins a new transfer.
    for count in 1..=2 {
        group.start(3).await.unwrap();
        let host = Arc::clone(group.host(1));
        until(|| host.lock().endless_snapshots == Some(count)).await;
        group.shut_down(3).await;
    }
    let file = disk.dir.path().join("new/data/for-2.raft-tmp");
    fs::write(&file, "a finished snapshot").unwrap();
    soon(group.shut_down(1)).await;
    assert!(!file.exists());
}

#[tokio::test(start_paused = true)]
async fn a_wiped_initial_member_that_lists_only_itself_waits_for_its_former_peers() {
    let mut group = Group::of(1).await;
    group.add(1, 2).await;
    group.add(1, 3).await;
    group.isolate(1);
    group.crash(1).await;
    let disk = Disk::new();
    let network = group.network.clone();
    let redial = async {
        pass(4_000).await;
        network.reconnect(NodeId(1), NodeId(2));
    };
    assert_error(
        &tokio::join!(disk.start(&mut group, 1), redial).0.unwrap_err(),
        ErrorKind::DataLost,
        "different data directory",
    );
}

#[tokio::test]
async fn a_directory_is_locked_until_a_panic_and_loses_only_temporary_files() {
    let mut group = Group::planned(1);
    let disk = Disk::new();
    disk.start(&mut group, 1).await.unwrap();
    group.write(1, 1).await;
    let files = ["for-2.raft-tmp", "notes.tmp"].map(|name| disk.dir.path().join("new/data").join(name));
    files.iter().for_each(|file| fs::write(file, "text").unwrap());
    assert_error(&disk.start(&mut group, 1).await.unwrap_err(), ErrorKind::Failed, "a running member");
    assert!(files[0].exists());

    group.host(1).lock().failing = Some("apply");
    assert_eq!(group[1].append_entry(Command::Ignore(String::new())).await.unwrap_err().kind(), ErrorKind::Unknown);
    assert_error(&group.stopped(1).await, ErrorKind::Failed, "panicked");
    disk.start(&mut group, 1).await.unwrap();
    group.check().await;
    assert_eq!(files.map(|file| file.exists()), [false, true]);
    group.shut_down(1).await;
}

#[tokio::test]
async fn a_log_that_is_missing_or_has_lost_its_end_is_refused() {
    let mut group = Group::planned(3);
    let mut disk = Disk::new();
    disk.start(&mut group, 1).await.unwrap();
    group.start(2).await.unwrap();
    group.start(3).await.unwrap();
    group.write(1, 1).await;
    disk.log.remember();
    group.write(1, 1).await;
    group.shut_down(1).await;
    disk.log.lose_tail();
    assert_error(&disk.start(&mut group, 1).await.unwrap_err(), ErrorKind::DataLost, "lost its last entries");
    disk.log = MemoryDisk::new();
    assert_error(&disk.start(&mut group, 1).await.unwrap_err(), ErrorKind::DataLost, "log is missing");
}

#[test]
fn a_read_that_nobody_polls_does_not_stop_the_apply_thread() {
    let (done, ended) = mpsc::channel();
    std::thread::spawn(move || {
        let state = AppState::new(true, None);
        state.set(Some(AppReplica { app: List::default(), applied: AppliedState::new(Membership::default()) }));
        let mut read = pin!(state.read(|_| ()));
        let mut is_ready = || read.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
        let during = state.change(|_| Ok(is_ready())).unwrap();
        state.change(|_| Ok(())).unwrap();
        done.send((during, is_ready())).unwrap();
    });
    assert_eq!(ended.recv_timeout(TEST_TIMEOUT), Ok((false, true)));
}

#[tokio::test]
async fn a_shutdown_cancels_an_automatic_snapshot() {
    let mut group = Group::planned(2);
    let disks = [(1, Disk::new()), (2, Disk::new())];
    group.host(1).lock().endless_snapshots = Some(0);
    for (id, disk) in &disks {
        disk.start(&mut group, *id).await.unwrap();
    }
    while group.host(1).lock().endless_snapshots == Some(0) {
        group.write(1, 1).await;
    }
    group.shut_down(1).await;
    group.host(1).lock().endless_snapshots = None;
    disks[0].1.start(&mut group, 1).await.unwrap();
    group.check().await;
    group.shut_down(1).await;
    group.shut_down(2).await;
}
