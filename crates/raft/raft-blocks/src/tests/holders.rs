//! Membership changes wait until enough members have all blocks.

use std::collections::BTreeMap;

use blockraft_raft::{ErrorKind, NodeId};

use crate::tests::group::{Group, assert_says, pass, soon, until};
use crate::tests::store::{WriteOutcome, cid};

/// Only member 1 has the blocks, and the others can't fetch them.
async fn with_one_copy() -> Group {
    let mut group = Group::of(3, 20).await;
    group.traffic.lock().loses_transfers = true;
    for id in [2, 3] {
        group.shut_down(id).await;
        group.store(id).replace(BTreeMap::new());
        group.start(id).await;
        group.until_missing(id, 20).await;
    }
    group
}

#[tokio::test(start_paused = true)]
pub(super) async fn no_call_takes_the_last_copy_out_of_the_voters() {
    let mut group = with_one_copy().await;
    until(async || group[1].peers().iter().all(|peer| peer.blocks.is_some_and(|blocks| blocks.missing == Some(20))))
        .await;
    for at in [1, 2] {
        for error in [
            soon(group[at].remove_member(NodeId(1))).await.unwrap_err(),
            soon(group[at].demote_member(NodeId(1))).await.unwrap_err(),
            soon(group[at].set_voters([NodeId(2), NodeId(3)])).await.unwrap_err(),
        ] {
            assert_eq!(error.kind(), ErrorKind::Unavailable);
            assert_says(&error, "member 2 lacks 20 blocks, member 3 lacks 20 blocks");
        }
    }
    assert_eq!(group[1].members().await.unwrap().voters.len(), 3);
    group.traffic.lock().loses_transfers = false;
    until(async || group[2].remove_member(NodeId(1)).await.is_ok()).await;
    for id in [2, 3] {
        group.cut_power(id, WriteOutcome::Lost).await;
        group.store(id).assert_holds(0..20);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_report_from_before_a_restart_does_not_count() {
    let mut group = Group::of(3, 20).await;
    group[1].transfer_leadership(NodeId(1)).await.unwrap();
    group[1].until_blocks_are_replicated().await.unwrap();
    group.traffic.lock().loses_transfers = true;
    for id in [2, 3] {
        group.shut_down(id).await;
        group.store(id).replace(BTreeMap::new());
        group.start(id).await;
        group.until_missing(id, 20).await;
    }
    assert_says(&soon(group[1].demote_member(NodeId(1))).await.unwrap_err(), "lacks 20 blocks");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_report_for_an_earlier_call_does_not_count() {
    let mut group = Group::of(2, 3).await;
    group[1].until_blocks_are_replicated().await.unwrap();
    group.traffic.lock().loses_transfers = true;
    group.store(2).damage(&cid(1));
    assert!(group.get(2, 1).await.is_err());
    assert_says(&soon(group[1].demote_member(NodeId(1))).await.unwrap_err(), "member 2 lacks 1 blocks");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_learner_with_the_last_copy_is_not_removed() {
    let mut group = Group::of(2, 20).await;
    soon(group[1].demote_member(NodeId(2))).await.unwrap();
    group.traffic.lock().loses_transfers = true;
    group.shut_down(1).await;
    group.store(1).replace(BTreeMap::new());
    group.start(1).await;
    assert_says(&soon(group[1].remove_member(NodeId(2))).await.unwrap_err(), "member 1 lacks 20 blocks");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_learner_votes_only_once_it_has_all_blocks() {
    let mut group = Group::of(2, 20).await;
    group.compact().await;
    group.store(3).set_capacity(Some(5));
    group.start_new(3).await;
    assert_says(&group.add(1, 3).await.unwrap_err(), "member 3 lacks 15 blocks, and its store is full");
    assert!(!group[1].members().await.unwrap().is_voter(NodeId(3)));
    // A full learner refuses no put.
    group[1].append_entry(super::store::put(20)).await.unwrap();
    group.store(3).set_capacity(None);
    until(async || group.add(1, 3).await.is_ok()).await;
    group.store(3).assert_holds(0..21);
}

#[tokio::test(start_paused = true)]
async fn a_removal_waits_for_a_refill_that_takes_longer_than_the_request_timeout() {
    let mut group = Group::of(2, 3_000).await;
    group.shut_down(2).await;
    group.store(2).replace(BTreeMap::new());
    group.traffic.lock().transfer_time = 3_000;
    group.start(2).await;
    soon(group[2].remove_member(NodeId(1))).await.unwrap();
    group.store(2).assert_holds(0..3_000);
}

#[tokio::test(start_paused = true)]
async fn the_blocks_of_a_dead_member_are_given_up_only_by_force() {
    let mut group = with_one_copy().await;
    group.crash(1).await;
    group.traffic.lock().loses_transfers = false;
    until(async || group[2].read(|_| ()).await.is_ok()).await;
    assert_says(&soon(group[2].remove_member(NodeId(1))).await.unwrap_err(), "`force_remove_member`");
    soon(group[2].force_remove_member(NodeId(1))).await.unwrap();
    for id in [2, 3] {
        soon(group[id].accept_store()).await.unwrap();
    }
    until(async || group[2].peers()[0].blocks.is_some_and(|blocks| blocks.is_complete() && blocks.lost == 20)).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_block_is_not_lost_while_a_member_that_may_have_it_is_down() {
    let mut group = Group::of(3, 3).await;
    group.compact().await;
    group.crash(1).await;
    until(async || group[2].read(|_| ()).await.is_ok()).await;
    [2, 3].into_iter().for_each(|id| group.store(id).damage(&cid(1)));
    assert!(group.get(2, 1).await.is_err());
    assert_says(&soon(group[2].remove_member(NodeId(1))).await.unwrap_err(), "member 2 lacks 1 blocks");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_read_error_does_not_make_a_block_lost() {
    let mut group = Group::of(2, 3).await;
    group.store(1).fail(Some("get"));
    group.store(2).damage(&cid(1));
    assert!(group.get(2, 1).await.is_err());
    assert_says(&soon(group[2].remove_member(NodeId(1))).await.unwrap_err(), "member 2 lacks 1 blocks");
}

#[tokio::test(start_paused = true)]
pub(super) async fn concurrent_removals_leave_a_copy() {
    let mut group = Group::of(5, 5).await;
    group.traffic.lock().loses_transfers = true;
    group.shut_down(5).await;
    group.store(5).replace(BTreeMap::new());
    group.start(5).await;
    let removals = futures::future::join_all((1..=4).map(|id| soon(group[5].remove_member(NodeId(id))))).await;
    let voters = group[5].members().await.unwrap().voters.len();
    assert!(voters >= 3 && removals.iter().any(Result::is_ok), "{voters} voters after {removals:?}");
}

#[tokio::test(start_paused = true)]
async fn wrong_voter_changes_are_refused_at_once() {
    let group = Group::of(1, 1).await;
    for refused in [
        group[1].remove_member(NodeId(1)).await,
        group[1].demote_member(NodeId(9)).await,
        group[1].set_voters([]).await,
        group[1].set_voters([NodeId(9)]).await,
    ] {
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Invalid);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_block_that_was_lost_is_fetched_before_the_member_that_found_it_is_removed() {
    let mut group = Group::of(2, 3).await;
    let intact = group.store(1).blocks();
    [1, 2].into_iter().for_each(|id| group.store(id).damage(&cid(1)));
    assert!(group.get(2, 1).await.is_err());
    until(async || group[1].peers()[0].blocks.is_some_and(|blocks| blocks.lost == 1)).await;
    pass(40_000).await;
    group.store(1).replace(intact);
    soon(group[1].remove_member(NodeId(1))).await.unwrap();
    group.store(2).assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_copy_that_a_power_cut_tears_during_a_refill_does_not_count() {
    // A store that has kept a block is still recognised.
    for (group, kept) in [0, 1].into_iter().flat_map(|kept| Group::of_both_kinds(2).map(|group| (group, kept))) {
        let mut group = group.started(5).await;
        group.shut_down(2).await;
        let store = group.store(2);
        (kept..5).for_each(|number| store.overwrite(&cid(number), None));
        group.traffic.lock().transfer_time = 500;
        group.start(2).await;
        until(async || !group.traffic.lock().transfers.is_empty()).await;
        group.crash(2).await;
        (kept..5).for_each(|number| store.overwrite(&cid(number), Some("torn".into())));
        group.start(2).await;
        soon(group[2].remove_member(NodeId(1))).await.unwrap();
        store.assert_holds(0..5);
    }
}
