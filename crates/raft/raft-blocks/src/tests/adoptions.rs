//! A group takes over the blocks that are already in a store.

use std::io;

use blockraft_raft::{ErrorKind, NodeId};
use cid::Cid;

use crate::adoption::check_durable;
use crate::adoption::outcome::BlockAdoptionOutcome;
use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, soon};
use crate::tests::store::{Change, Cids, RAW, WriteOutcome, cid, cid_with, data, delete};

fn cids(numbers: core::ops::Range<u32>) -> impl Iterator<Item = io::Result<Cid>> {
    numbers.map(cid).map(Ok)
}

#[tokio::test(start_paused = true)]
async fn a_store_is_adopted_without_a_write_and_outlives_its_first_member() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(0).await;
        let store = group.store(1);
        store.replace(with(0..1_200).1.blocks());
        store.damage(&cid(0));
        assert_eq!(soon(group[1].adopt(cids(0..1_200))).await.unwrap(), BlockAdoptionOutcome { added: 1_200, lost: 1 });
        assert_eq!(soon(group[1].adopt(cids(0..1_200))).await.unwrap().added, 0);
        for id in [2, 3] {
            group.start_new(id).await;
            group.add(1, id).await.unwrap();
        }
        soon(group[2].remove_member(NodeId(1))).await.unwrap();
        assert_eq!(store.take_calls().writes, 0);
        [2, 3].into_iter().for_each(|id| group.store(id).assert_holds(1..1_200));
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_adoption_returns_once_a_majority_has_the_blocks() {
    let mut group = Group::of(3, 0).await;
    group.store(2).replace(with(0..9).1.blocks());
    group.traffic.lock().transfer_time = 2_000;
    soon(group[2].adopt(cids(0..9))).await.unwrap();
    let stores = [1, 3].map(|id| group.store(id));
    stores.iter().for_each(|store| store.cut_power(|| WriteOutcome::Lost));
    assert!(stores.iter().any(|store| store.blocks().len() == 9));
}

#[tokio::test(start_paused = true)]
async fn a_quorum_adopts_and_ignores_codecs_and_the_third_member_catches_up() {
    for needs_snapshot in [false, true] {
        for group in Group::of_both_kinds(3) {
            let mut group = group.started(0).await;
            group.shut_down(3).await;
            group.store(1).replace(with(0..9).1.blocks());
            soon(group[1].ignore_codecs()).await.unwrap();
            assert_eq!(soon(group[1].adopt(cids(0..9))).await.unwrap(), BlockAdoptionOutcome { added: 9, lost: 0 });
            group.store(2).assert_holds(0..9);
            if needs_snapshot {
                group.compact().await;
            }

            group.start(3).await;
            group.until_missing(3, 0).await;
            group.until_holds(3, 0..9).await;
            assert_eq!(group[3].read(|blocks| (blocks.count(), blocks.ignores_codecs())).await.unwrap(), (9, true));
        }
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_restart_does_not_repeat_an_earlier_delete_of_an_adopted_block() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(1).await;
        group[1].append_entry(delete(0)).await.unwrap();
        // The replay then has the delete and the adoption in different batches.
        group.put(1, 1..1_100).await;
        group.store(1).overwrite(&cid(0), Some(data(0)));
        // The member crashes before it has saved the adoption.
        tokio::select! {
            adopted = group[1].adopt(cids(0..1)) => panic!("{adopted:?}"),
            listed = group[1].wait_for(|blocks| blocks.has(&cid(0)).then_some(())) => listed.unwrap(),
        }
        group.crash(1).await;
        group.start(1).await;
        assert_eq!(group.get(1, 0).await.unwrap(), Some(data(0)));
    }
}

#[tokio::test(start_paused = true)]
async fn an_adoption_that_could_only_list_lost_blocks_is_refused() {
    let mut group = Group::of(3, 0).await;
    let unknown = cid_with(RAW, b"\x7e\x0221");
    group.store(1).replace([(cid(0), data(0)), (unknown, data(12))].into());
    assert_says(&group[2].adopt(cids(0..1)).await.unwrap_err(), "adopt it at the member that has it");
    assert_says(&group[1].adopt([Ok(unknown)]).await.unwrap_err(), "implement `CidStore::digest`");
    assert_says(&group[1].adopt([Err(io::Error::other("unreadable"))]).await.unwrap_err(), "unreadable");
    let volatile = Cids::volatile(group.store(1));
    assert_says(&check_durable(&volatile).unwrap_err(), "use `put_many`");
    assert_eq!(group[1].read(Cids::count).await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
pub(super) async fn no_member_replays_an_earlier_delete_after_the_adoption_has_returned() {
    for group in Group::of_both_kinds(2) {
        let mut group = group.started(1).await;
        group[1].append_entry(delete(0)).await.unwrap();
        // The adoption falls into a later batch of the replay.
        group.put(1, 1..1_100).await;
        let mut blocks = group.store(1).blocks();
        blocks.insert(cid(0), data(0));
        group.store(1).replace(blocks);
        soon(group[1].adopt(cids(0..1))).await.unwrap();
        soon(group[2].remove_member(NodeId(1))).await.unwrap();
        group.crash(2).await;
        group.start(2).await;
        assert_eq!(group.get(2, 0).await.unwrap(), Some(data(0)));
    }
}

#[test]
fn an_adoption_in_the_batch_of_an_earlier_delete_counts_only_once_it_is_saved() {
    let (blocks, _) = with([1]);
    let commands = [delete(1), Change::adopt(cid(1), None)];
    blocks.0.apply(commands.into_iter()).unwrap();
    assert_eq!(blocks.missing_blocks(), Some(1));
}

#[tokio::test(start_paused = true)]
async fn blocks_that_cannot_be_adopted_are_reported_and_all_others_are_replicated() {
    let mut group = Group::of(2, 0).await;
    let store = group.store(1);
    let unknown = cid_with(RAW, b"\x7e\x0221");
    store.replace(with(0..1_100).1.blocks());
    store.overwrite(&unknown, Some(data(12)));
    store.make_unreadable(&cid(0));
    let first = [Err(io::Error::new(io::ErrorKind::PermissionDenied, "a locked shard")), Ok(unknown), Ok(cid(5_000))];

    let error = soon(group[1].adopt(first.into_iter().chain(cids(0..1_100)))).await.unwrap_err();
    assert!(matches!(&error, BlockError::Store(error) if error.kind() == io::ErrorKind::PermissionDenied));
    let partial = error.partial_adoption().unwrap();
    assert_eq!(partial.adopted, BlockAdoptionOutcome { added: 1_099, lost: 0 });
    assert_eq!(partial.skipped, 4);
    assert_says(&error, "a locked shard");
    assert_says(&error, &format!("block {unknown}: can't verify"));
    assert_says(&error, &format!("lacks block {}", cid(5_000)));
    assert_says(&error, &format!("block {}: the block store failed: bad sector", cid(0)));
    group.store(2).cut_power(|| WriteOutcome::Lost);
    group.store(2).assert_holds(1..1_100);
    assert_eq!(store.blocks().len(), 1_101);

    store.0.lock().unreadable.clear();
    assert_eq!(soon(group[1].adopt(cids(0..1_100))).await.unwrap(), BlockAdoptionOutcome { added: 1, lost: 0 });
}

#[tokio::test(start_paused = true)]
async fn an_adoption_counts_all_skipped_blocks_and_keeps_the_first_errors() {
    let mut group = Group::of(1, 0).await;
    group.store(1).overwrite(&cid(0), Some(data(0)));
    let errors = (0..1_000).map(|number| Err(io::Error::other(format!("file {number}"))));
    let error = soon(group[1].adopt(errors.chain(cids(0..1)))).await.unwrap_err();
    let partial = error.partial_adoption().unwrap();
    assert_eq!(partial.adopted.added, 1);
    assert_eq!(partial.skipped, 1_000);
    assert_eq!(partial.errors.len(), 20);
    assert_says(&error, "file 19; and 980 more");
}

#[tokio::test(start_paused = true)]
async fn a_listing_with_endless_errors_fails_the_adoption() {
    let mut group = Group::of(1, 0).await;
    group.store(1).overwrite(&cid(0), Some(data(0)));
    let errors = (0_u64..).map(|request| Err(io::Error::other(format!("a broken cursor in request {request}"))));
    let error = soon(group[1].adopt(cids(0..1).chain(errors))).await.unwrap_err();
    assert_says(&error, "a broken cursor");
    assert!(error.partial_adoption().is_none());
    assert_eq!(group[1].read(Cids::count).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_adoption_that_a_listed_unreadable_block_holds_up_fails_with_the_error_of_the_store() {
    // With three members, a majority is complete without this one.
    for size in [1, 3] {
        let mut group = Group::of(size, 1).await;
        group.store(1).make_unreadable(&cid(0));
        assert_eq!(group.get(1, 0).await.is_ok(), size == 3);
        let error = soon(group[1].adopt(cids(0..1))).await.unwrap_err();
        assert_says(&error, &format!("block {}: the block store failed: bad sector", cid(0)));
        assert!(error.partial_adoption().is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn an_adoption_does_not_blame_a_read_error_that_is_over() {
    let mut group = Group::of(2, 1).await;
    group.store(1).fail(Some("get"));
    group.get(1, 0).await.unwrap();
    group.store(1).fail(None);
    group.until_missing(1, 0).await;
    group.store(1).overwrite(&cid(1), Some(data(1)));
    group.traffic.lock().loses_transfers = true;
    let error = soon(group[1].adopt(cids(0..2))).await.unwrap_err();
    assert!(matches!(error, BlockError::Raft(error) if error.kind() == ErrorKind::Unavailable));
}
