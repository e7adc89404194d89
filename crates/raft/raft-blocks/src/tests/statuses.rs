//! What a member's observer and owner learn about its block store.

use std::io;
use std::sync::Arc;

use blockraft_raft::{ErrorKind, MemberMeasurement};
use blockraft_table::table::ReadError;
use parking_lot::Mutex;

use crate::failure::list_failed;
use crate::replica::needs_restart;
use crate::tests::group::{Group, until};
use crate::tests::store::cid;

#[tokio::test(start_paused = true)]
async fn the_status_counts_stored_repaired_and_lost_blocks_and_shows_a_full_store() {
    let mut group = Group::of(3, 4).await;
    group.compact().await;
    let latest = Arc::new(Mutex::new(None));
    let seen = Arc::clone(&latest);
    let observer = move |measurement: MemberMeasurement<'_>| {
        if let MemberMeasurement::Status(status) = measurement {
            *seen.lock() = status.store;
        }
    };
    group[1].observe(observer).unwrap();
    let counts = || latest.lock().map(|store| (store.blocks, store.repaired, store.health.missing, store.health.lost));
    until(async || counts() == Some((4, 0, Some(0), 0))).await;

    group.store(1).damage(&cid(1));
    group.get(1, 1).await.unwrap();
    until(async || counts() == Some((4, 1, Some(0), 0))).await;

    for id in 1..=3 {
        group.store(id).damage(&cid(2));
    }
    group.get(1, 2).await.unwrap_err();
    until(async || counts() == Some((4, 1, Some(1), 1))).await;

    group.store(1).set_capacity(Some(0));
    group.put(2, [9]).await;
    until(async || latest.lock().is_some_and(|store| store.health.is_full)).await;
}

#[test]
fn a_failure_of_the_list_keeps_its_kind_up_to_the_member() {
    for (cause, kind) in [
        (io::ErrorKind::InvalidData, ErrorKind::DataLost),
        (io::ErrorKind::StorageFull, ErrorKind::StorageFull),
        (io::ErrorKind::PermissionDenied, ErrorKind::Failed),
    ] {
        let failure = list_failed(&ReadError { source: io::Error::from(cause).into() });
        assert_eq!(ErrorKind::of_causes(&needs_restart(io::Error::other(failure))), kind);
    }
}
