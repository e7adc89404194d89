//! A member notices a store that isn't its own, and gives no block up because of it.

use blockraft_raft::{Builder, ErrorKind, NodeId};

use crate::calls::BlockNode;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, soon, until};
use crate::tests::store::{RAW, Store, cid, cid_with, data, put};

fn store(keeps_label: bool) -> Store {
    let store = Store::default();
    store.0.lock().keeps_label = keeps_label;
    store
}

/// With lists in memory and on disk, and stores with and without labels. All have saved the blocks 0 to 9.
async fn groups(size: u64) -> Vec<(Group, bool)> {
    let mut all = Vec::new();
    for keeps_label in [true, false] {
        for mut group in Group::of_both_kinds(size) {
            group.stores.extend((1..=size).map(|id| (id, store(keeps_label))));
            let group = group.started(10).await;
            group.compact().await;
            all.push((group, keeps_label));
        }
    }
    all
}

/// Restarts a member with another store, and returns the one that it had.
async fn swap(group: &mut Group, id: u64, store: Store) -> Store {
    group.crash(id).await;
    let earlier = group.stores.insert(id, store).unwrap();
    group.start(id).await;
    earlier
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_empty_mount_point_stops_puts_backups_and_membership_changes_until_the_volume_is_back() {
    for (mut group, keeps_label) in groups(1).await {
        let volume = swap(&mut group, 1, store(keeps_label)).await;
        assert_says(&group[1].put("new").await.unwrap_err(), "is its volume mounted?");
        let directory = tempfile::tempdir().unwrap();
        assert_says(&group[1].backup(directory.path().join("backup")).await.unwrap_err(), "is its volume mounted?");
        assert_says(&group.get(1, 0).await.unwrap_err(), "is its volume mounted?");
        group.start_new(2).await;
        assert_says(&group.add(1, 2).await.unwrap_err(), "is its volume mounted?");

        swap(&mut group, 1, volume).await;
        until(async || group.add(1, 2).await.is_ok()).await;
        group.until_holds(2, 0..10).await;
        group.put(1, [10]).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_put_that_only_the_log_has_is_not_hidden_in_a_mount_point() {
    for (mut group, keeps_label) in groups(1).await {
        group.put(1, [10]).await;
        let volume = swap(&mut group, 1, store(keeps_label)).await;
        volume.overwrite(&cid(10), None);
        group.catch_up().await;
        group.compact().await;
        swap(&mut group, 1, volume).await;
        assert_eq!(group.get(1, 10).await.unwrap(), Some(data(10)));
    }
}

#[tokio::test(start_paused = true)]
async fn the_operator_can_accept_an_emptied_store() {
    for (mut group, keeps_label) in groups(3).await {
        for id in 1..=3 {
            group.crash(id).await;
        }
        for id in 1..=3 {
            group.stores.insert(id, store(keeps_label));
            group.start(id).await;
        }
        assert_says(&group[1].put("new").await.unwrap_err(), "`accept_store`");
        for id in 1..=3 {
            assert_says(&soon(group[1].remove_member(NodeId(3))).await.unwrap_err(), "`accept_store`");
            soon(group[id].accept_store()).await.unwrap();
        }
        until(async || group[1].append_entry(put(10)).await.is_ok()).await;
        soon(group[1].remove_member(NodeId(3))).await.unwrap();
        group.crash(1).await;
        group.start(1).await;
        group[1].append_entry(put(11)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_emptied_store_refills_by_itself_while_puts_continue() {
    for (mut group, keeps_label) in groups(3).await {
        group.traffic.lock().transfer_time = 5_000;
        swap(&mut group, 3, store(keeps_label)).await;
        group.put(3, [10]).await;
        until(async || group[3].read(|blocks| blocks.0.view().report().is_recognised).await.unwrap()).await;
        group.until_holds(3, 0..11).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_copies_in_the_store_of_another_member_are_verified() {
    for (mut group, _) in groups(3).await.into_iter().filter(|(_, keeps_label)| *keeps_label) {
        let copy = store(true);
        copy.replace(group.store(1).blocks());
        copy.0.lock().owner.clone_from(&group.store(1).0.lock().owner);
        copy.damage(&cid(4));
        swap(&mut group, 3, copy).await;
        group.until_missing(3, 0).await;
        group.store(3).assert_holds(0..10);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_member_refuses_its_store_after_another_group_has_taken_it_over() {
    let mut first = Group::planned(1);
    first.stores.insert(1, store(true));
    let mut first = first.started(3).await;
    first.shut_down(1).await;
    let mut second: Group = Group { seed: 7, ..Group::planned(1) };
    second.stores.insert(1, first.store(1));
    let blocks = second.app(1);
    second.start_with(1, blocks, Builder::take_over_store).await.unwrap();
    second.catch_up().await;
    second.shut_down(1).await;

    let blocks = first.app(1);
    let refusal = first.start_with(1, blocks, Builder::take_over_store).await.unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::Invalid);
    assert_says(&refusal, "belongs to another group");
    first.store(1).0.lock().owner = None;
    first.start(1).await;
    first.put(1, [3]).await;
    first.until_holds(1, 0..4).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_empty_mount_point_is_noticed_although_the_saved_state_expects_no_file() {
    for mut group in Group::of_both_kinds(1) {
        group.store(1).replace(with(0..20).1.blocks());
        let mut group = group.started(0).await;
        soon(group[1].adopt((0..20).map(cid).map(Ok))).await.unwrap();
        swap(&mut group, 1, store(false)).await;
        group.start_new(2).await;
        assert_says(&group.add(1, 2).await.unwrap_err(), "is its volume mounted?");
    }
}

#[tokio::test(start_paused = true)]
async fn an_inline_block_does_not_make_an_empty_store_recognised() {
    let inline = cid_with(RAW, b"\x00\x02hi");
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(10).await;
        soon(group[1].put_many([(inline, "hi")])).await.unwrap();
        group.compact().await;
        let empty = store(false);
        empty.replace([(inline, "hi".into())].into());
        swap(&mut group, 1, empty).await;
        group.start_new(2).await;
        assert_says(&group.add(1, 2).await.unwrap_err(), "is its volume mounted?");
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_volume_that_vanishes_under_a_running_member_loses_no_block() {
    for (mut group, _) in groups(1).await.into_iter().filter(|(_, keeps_label)| *keeps_label) {
        group.store(1).replace([].into());
        group.store(1).0.lock().owner = None;
        group.start_new(2).await;
        assert_says(&group.add(1, 2).await.unwrap_err(), "is its volume mounted?");
    }
}
