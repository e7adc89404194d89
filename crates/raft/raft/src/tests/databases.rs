//! An application that stores its state and its position itself.

use crate::error::ErrorKind;
use crate::tests::group::{COMPACTION, Group, MANY, assert_error, pass, soon};
use crate::tests::list::{Command, Rows};
use crate::tests::transfers::with_lagging_member;

/// A single node whose log is compacted, and whose last commits aren't synced.
async fn compacted() -> Group {
    let group = Group::planned(1).with_databases().started().await;
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    group.write(1, 3).await;
    group
}

#[tokio::test(start_paused = true)]
async fn the_log_replaces_unsynced_commits_without_a_snapshot() {
    let mut group = compacted().await;
    group.crash(1).await;
    assert!(group.host(1).lock().committed.0.len() as u64 <= MANY + 1);
    group.start(1).await.unwrap();
    group.check().await;
    group.shut_down(1).await;
    assert_eq!(group.host(1).lock().synced.0.len() as u64, MANY + 4);
    group.start(1).await.unwrap();
    group.write(1, 1).await;
    group.check().await;
    assert_eq!(group.host(1).lock().restores, 0);
}

#[tokio::test(start_paused = true)]
async fn a_failed_commit_gives_no_reply() {
    let mut group = compacted().await;
    group.host(1).lock().failing = Some("commit");
    assert_eq!(group[1].append_entry(Command::Push(0)).await.unwrap_err().kind(), ErrorKind::Unknown);
    assert_error(&group.stopped(1).await, ErrorKind::Failed, "commit is broken");
}

#[tokio::test(start_paused = true)]
async fn a_failed_sync_stops_the_member_before_the_log_drops_entries() {
    let mut group = compacted().await;
    group.host(1).lock().failing = Some("sync");
    group.write(1, MANY).await;
    assert_error(&soon(group[1].stopped()).await, ErrorKind::Failed, "sync is broken");
    group.crash(1).await;
    group.start(1).await.unwrap();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn the_next_start_repeats_an_unfinished_restore() {
    for method in ["restore", "commit", "sync"] {
        let (mut group, [.., lagging]) = with_lagging_member(Group::planned(3).with_databases()).await;
        group.host(lagging).lock().failing = Some(method);
        group.start(lagging).await.unwrap();
        assert_error(&group.stopped(lagging).await, ErrorKind::Failed, "is broken");
        for _ in 0..2 {
            group.start(lagging).await.unwrap();
            group.check().await;
            group.crash(lagging).await;
        }
        assert_eq!(group.host(lagging).lock().restores, 2, "{method}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_database_and_a_storage_that_do_not_belong_together_are_refused() {
    let mut group = compacted().await;
    let mut other = Group::planned(2).with_databases().started().await;
    let old = group.storages[&1].copy();
    group.write(1, 1).await;
    group.shut_down(1).await;
    let rows = group.host(1).lock().committed.clone();
    let foreign = other.host(1).lock().committed.clone();
    for wrong in [Rows::default(), foreign] {
        group.host(1).lock().committed = wrong;
        assert_error(&group.start(1).await.unwrap_err(), ErrorKind::DataLost, "doesn't fit the log");
    }
    group.host(1).lock().committed = rows;
    let storage = group.storages.insert(1, old).unwrap();
    assert_error(&group.start(1).await.unwrap_err(), ErrorKind::DataLost, "doesn't fit the log");
    group.storages.clear();
    assert_error(&group.start(1).await.unwrap_err(), ErrorKind::DataLost, "is empty");
    group.storages.insert(1, storage);
    group.start(1).await.unwrap();
    group.check().await;
}
