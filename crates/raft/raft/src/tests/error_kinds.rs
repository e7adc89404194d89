//! The kind of a failure tells whether to start the member again or to replace it.

use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use blockraft_driver::StopReason;
use blockraft_log::{Cause, CompactError, DataDamageError, LogStore, PersistError, ReadError};
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_types::{GroupId, LogIndex};

use crate::error::{Error, ErrorKind, failed};
use crate::tests::group::Group;

#[tokio::test]
async fn a_damaged_log_of_any_engine_means_lost_data() {
    assert_eq!(start_after_damage(FileLog::opener).await.kind(), ErrorKind::DataLost);
    assert_eq!(start_after_damage(RedbLog::opener).await.kind(), ErrorKind::DataLost);
}

/// Inverts every file of a member's log, except the record of its format.
async fn start_after_damage<L, O>(opener: fn() -> O) -> Error
where
    L: LogStore,
    O: FnOnce(&Path) -> Result<L, Cause> + Send + 'static,
{
    let directory = tempfile::tempdir().unwrap();
    let mut group = Group::planned(2);
    for id in [1, 2] {
        let node = group.builder(id).on_disk(directory.path().join(id.to_string()), opener()).start().await.unwrap();
        group.nodes.insert(id, node);
    }
    group.write(1, 3).await;
    for id in [1, 2] {
        group.shut_down(id).await;
    }
    let files = fs::read_dir(directory.path().join("1/log")).unwrap().map(|entry| entry.unwrap().path());
    for file in files.filter(|file| !file.ends_with("FORMAT")) {
        let inverted = Vec::from_iter(fs::read(&file).unwrap().into_iter().map(|byte| !byte));
        fs::write(file, inverted).unwrap();
    }
    group.builder(1).on_disk(directory.path().join("1"), opener()).start().await.unwrap_err()
}

#[tokio::test]
async fn a_start_on_a_full_disk_is_told_from_other_failures_by_type_and_not_by_text() {
    for (cause, kind) in [
        (io::Error::from(io::ErrorKind::StorageFull), ErrorKind::StorageFull),
        (io::Error::other(io::Error::from(io::ErrorKind::QuotaExceeded)), ErrorKind::StorageFull),
        (io::Error::other("the disk is full, and the log is damaged"), ErrorKind::Failed),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let opener = |_: &Path| Err::<FileLog, Cause>(cause.into());
        let error = Group::planned(2).builder(1).on_disk(directory.path(), opener).start().await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
}

#[test]
fn the_reason_of_a_stop_has_the_kind_of_its_cause() {
    let group = GroupId(0);
    let index = LogIndex(7);
    let full = || io::Error::from(io::ErrorKind::StorageFull);
    let log_failed =
        |cause: io::Error| StopReason::LogFailed { source: Arc::new(PersistError::Failed { source: cause.into() }) };
    let unreadable = Arc::new(ReadError::Damaged { group, index, what: "a checksum" });
    let uncompacted = Arc::new(CompactError::Damaged { group, index, what: "a checksum" });
    for (reason, kind) in [
        (log_failed(full()), ErrorKind::StorageFull),
        (log_failed(io::ErrorKind::PermissionDenied.into()), ErrorKind::Failed),
        (log_failed(io::Error::other(DataDamageError::from("a checksum"))), ErrorKind::DataLost),
        (StopReason::ReadFailed { source: unreadable }, ErrorKind::DataLost),
        (StopReason::CompactFailed { source: uncompacted }, ErrorKind::DataLost),
        (StopReason::MemberUnfit { source: Arc::new(failed("syncing")(full())) }, ErrorKind::StorageFull),
        (StopReason::Cancelled, ErrorKind::Failed),
    ] {
        assert_eq!(ErrorKind::Failed.because("stopped", &reason).kind(), kind, "{reason:?}");
    }
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_a_kind_or_of_a_reported_removal_is_caught() {
    let caught_by: [(&str, fn()); 3] = [
        ("DamageLooksRetryable", the_reason_of_a_stop_has_the_kind_of_its_cause),
        ("FullDiskHasNoKind", the_reason_of_a_stop_has_the_kind_of_its_cause),
        (
            "WipedProcessHidesRemoval",
            crate::policy::tests::a_wiped_process_does_not_silence_the_real_members_report_of_a_removal,
        ),
    ];
    for (mutation, test) in caught_by {
        crate::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
