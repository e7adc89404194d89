//! Reads and snapshots that a caller still holds when their member stops.

use core::cell::Cell;
use std::io;
use std::sync::Arc;

use blockraft_raft::{App, ErrorKind};
use futures::FutureExt;

use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::tests::cids::with;
use crate::tests::group::{Group, pass, soon, until};
use crate::tests::store::{MAY_HANG, cid};

fn assert_stopped(error: io::Error) {
    let error = BlockError::from(error);
    assert!(matches!(&error, BlockError::Raft(error) if error.kind() == ErrorKind::Stopped), "{error}");
}

#[tokio::test(start_paused = true)]
async fn pending_reads_and_snapshots_release_the_store_and_fail_with_stopped() {
    for group in Group::of_both_kinds(2) {
        let mut group: Group = group.started(3).await;
        group.until_holds(1, 0..3).await;
        let store = group.store(1);
        store.damage(&cid(1));
        group.traffic.lock().loses_transfers = true;
        let read = async |number| Box::pin(group[1].read(|blocks| blocks.get(&cid(number))).await.unwrap());
        let unpolled = read(0).await;
        let mut neglected = read(1).await;
        assert!(neglected.as_mut().now_or_never().is_none());
        let awaited = tokio::spawn(read(1).await);
        until(async || !group.traffic.lock().transfers.is_empty()).await;
        let snapshot = group[1].read(App::snapshot).await.unwrap();

        group.shut_down(1).await;
        assert_eq!(Arc::strong_count(&store.0), 2, "only the test has the store");
        assert_stopped(unpolled.await.unwrap_err());
        assert_stopped(neglected.await.unwrap_err());
        assert_stopped(soon(awaited).await.unwrap().unwrap_err());
        assert_stopped(snapshot.write_to(&mut io::sink()).unwrap_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_pending_adoption_releases_the_store_and_fails_with_stopped() {
    for group in Group::of_both_kinds(1) {
        let mut group: Group = group.started(0).await;
        let store = group.store(1);
        store.replace(with([0]).1.blocks());
        store.0.lock().has_hanging_reads = true;
        let node = group[1].clone();
        let mut adoption = Box::pin(MAY_HANG.scope(Cell::new(None), node.adopt([Ok(cid(0))])));
        tokio::select! {
            biased;
            result = &mut adoption => panic!("{result:?}"),
            () = pass(1_000) => {}
        }

        group.shut_down(1).await;
        assert_eq!(Arc::strong_count(&store.0), 2, "only the test has the store");
        let error = soon(adoption).await.unwrap_err();
        assert!(matches!(&error, BlockError::Raft(error) if error.kind() == ErrorKind::Stopped), "{error}");
    }
}

#[cfg(mutations)]
#[test]
fn a_mutation_that_keeps_the_store_open_is_caught() {
    crate::mutations::choose(Some("PendingReadKeepsStore"));
    let caught = std::panic::catch_unwind(pending_reads_and_snapshots_release_the_store_and_fail_with_stopped);
    crate::mutations::choose(None);
    assert!(caught.is_err());
}
