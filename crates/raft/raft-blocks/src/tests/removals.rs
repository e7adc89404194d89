//! When files are deleted, and when they aren't.

use std::io;

use blockraft_raft::{App, NodeId};
use cid::Cid;

use crate::calls::BlockNode;
use crate::cid_blocks::key;
use crate::recent_deletes::{DELETES_MAX, RecentDeletes};
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::state::{bytes, restore};
use crate::tests::store::{Change, Cids, RAW, cid, cid_with, data, delete, put};

fn raw(number: u32) -> Cid {
    Cid::new_v1(RAW, *cid(number).hash())
}

fn listing(group: &Group, id: u64) -> Vec<io::Result<Cid>> {
    group.stores[&id].blocks().into_keys().map(Ok).collect()
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_file_stays_until_no_saved_state_lists_it() {
    let mut group = Group::of(1, 3).await;
    group.compact().await;
    group.storages[&1].cut_power_after(Some(0));
    group[1].append_entry(delete(0)).await.unwrap();
    pass(3_000).await;
    group.store(1).assert_holds(0..3);
    group.crash(1).await;
    group.storages[&1].cut_power_after(None);
    group.start(1).await;
    group.until_holds(1, 1..3).await;
}

#[tokio::test(start_paused = true)]
async fn a_clean_shutdown_leaves_exactly_the_listed_blocks_in_the_store() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(3).await;
        group[1].append_entry(delete(0)).await.unwrap();
        group[1].append_entries([delete(1), put(3)]).await.unwrap();
        group.shut_down(1).await;
        group.store(1).assert_holds(2..4);
        group.store(1).overwrite(&cid(1), Some(data(1)));
        group.start(1).await;
        pass(3_000).await;
        assert_eq!(soon(group[1].adopt([Ok(cid(1))])).await.unwrap().added, 1);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_join_erases_no_block_that_the_member_has_brought() {
    for group in Group::of_both_kinds(1) {
        let mut group = group.started(3).await;
        group.store(2).replace(with(2..5).1.blocks());
        let first = group[1].clone();
        first.append_entry(delete(2)).await.unwrap();
        group.start_new(2).await;
        group.add(1, 2).await.unwrap();
        group.crash(2).await;
        group.start(2).await;
        pass(5_000).await;
        assert_eq!(soon(group[2].adopt(listing(&group, 2))).await.unwrap().added, 3);
        soon(first.remove_member(NodeId(2))).await.unwrap();
        group.until_holds(1, 0..5).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn untracked_blocks_stay_until_an_interrupted_adoption_is_finished() {
    let mut group = Group::of(1, 0).await;
    let store = group.store(1);
    store.replace(with(0..3).1.blocks());
    group[1].adopt([Ok(cid(0)), Err(io::Error::other("unreadable"))]).await.unwrap_err();
    group.crash(1).await;
    group.start(1).await;
    let delete_untracked = |blocks: &Cids| blocks.delete_untracked(store.blocks().into_keys());
    assert_says(&group[1].read(delete_untracked).await.unwrap().unwrap_err(), "repeat `adopt`");
    store.assert_holds(0..3);
    soon(group[1].adopt([Ok(cid(1))])).await.unwrap();
    group[1].read(delete_untracked).await.unwrap().unwrap();
    store.assert_holds(0..2);
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_adoption_skips_the_files_of_deleted_blocks_and_of_other_cids() {
    for mut group in Group::of_both_kinds(1) {
        group.store(1).0.lock().is_by_multihash = true;
        let group = group.started(2).await;
        group.until_holds(1, 0..2).await;
        let _keeps_the_file = group[1].read(App::snapshot).await.unwrap();
        group[1].append_entry(delete(0)).await.unwrap();
        assert_eq!(listing(&group, 1).len(), 2);
        assert_eq!(soon(group[1].adopt(listing(&group, 1))).await.unwrap().added, 0);
        assert_eq!(group[1].read(Cids::count).await.unwrap(), 1);
    }
}

#[test]
pub(super) fn a_delete_since_its_mark_makes_an_adoption_void_also_behind_a_snapshot() {
    let mut source = with([]).0;
    assert!(!source.apply(Change::adopt(cid(1), Some(0))));
    source.apply(Change::delete(raw(1)));
    let mut receiver = with([]).0;
    restore(&mut receiver, &bytes(source.snapshot())).unwrap();
    for mut blocks in [source, receiver] {
        assert!(!blocks.apply(Change::adopt(cid(1), Some(1))));
        assert!(blocks.apply(Change::adopt(cid(2), Some(1))));
        assert!(blocks.apply(Change::adopt(cid(1), Some(2))));
    }
}

#[test]
fn a_mark_from_before_the_remembered_deletes_vouches_for_nothing() {
    let mut deletes = RecentDeletes::new();
    let mark = deletes.mark();
    (0..DELETES_MAX).for_each(|_| deletes.push(&key(&cid(0))));
    assert!(deletes.is_untouched_since(mark, &key(&cid(1))));
    deletes.push(&key(&cid(0)));
    assert!(!deletes.is_untouched_since(mark, &key(&cid(1))));
    assert_eq!(deletes.fingerprints.len(), DELETES_MAX);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_group_that_ignores_codecs_has_one_block_for_all_cids_of_a_multihash() {
    for mut group in Group::of_both_kinds(2) {
        group.store(1).0.lock().is_by_multihash = true;
        group.store(1).overwrite(&raw(5), Some(data(5)));
        let mut group = group.started(1).await;
        let inline = cid_with(RAW, b"\x00\x02hi");
        group[1].put_many([(raw(0), data(0))]).await.unwrap();
        soon(group[1].adopt(listing(&group, 1))).await.unwrap();
        assert_eq!(group[2].get(&Cid::new_v0(*cid(0).hash()).unwrap()).await.unwrap(), Some(data(0)));

        group[2].ignore_codecs().await.unwrap();
        group.catch_up().await;
        group.compact().await;
        group.crash(2).await;
        group.start(2).await;
        group.start_new(3).await;
        group.add(1, 3).await.unwrap();
        let version_0 = Cid::new_v0(*cid(5).hash()).unwrap();
        for id in 1..=3 {
            let found = group[id].get_many(&[cid(5), version_0, inline]).await.unwrap();
            assert_eq!(found, [Some(data(5)), Some(data(5)), Some("hi".into())]);
        }
        assert_eq!(group[3].put_many([(cid(5), data(5))]).await.unwrap(), 0);
        assert_eq!(group[3].delete_many([version_0, cid(0)]).await.unwrap(), 2);
        for id in 1..=3 {
            group.until_holds(id, []).await;
        }
    }
}
