//! The CIDs that find the adopted files of a store that records no codecs.

use std::io;

use cid::Cid;

use crate::adoption::check_multihash_support;
use crate::calls::BlockNode;
use crate::list::ListRules;
use crate::tests::group::{Group, assert_says, soon};
use crate::tests::holds::{Shared, logic_delete, logic_put, raw, version_0};
use crate::tests::store::{RAW, Store, cid, cid_with, data};

/// Makes `store` one like Kubo's, with the files of `numbers`, and returns its listing.
fn fill(store: &Store, numbers: core::ops::Range<u32>) -> Vec<io::Result<Cid>> {
    store.0.lock().is_by_multihash = true;
    numbers.clone().for_each(|number| store.overwrite(&raw(number), Some(data(number))));
    numbers.map(raw).map(Ok).collect()
}

#[tokio::test(start_paused = true)]
pub(super) async fn every_cid_finds_and_deletes_an_adopted_file() {
    for mut group in Group::of_both_kinds(2) {
        let listing = fill(&group.store(1), 0..2);
        let mut group = group.started(0).await;
        assert_eq!(soon(group[1].adopt(listing)).await.unwrap().added, 2);
        group.catch_up().await;
        group.compact().await;
        group.crash(2).await;
        group.start(2).await;
        group.start_new(3).await;
        group.add(1, 3).await.unwrap();
        let cids = [version_0(0), cid(0), raw(0), cid_with(RAW, b"\x00\x02hi")];
        for id in 1..=3 {
            let found = group[id].get_many(&cids).await.unwrap();
            assert_eq!(found, [data(0), data(0), data(0), "hi".into()].map(Some));
        }
        assert_eq!(group[2].put_many([(cid(1), data(1))]).await.unwrap(), 0);
        assert_eq!(group[3].delete_many([version_0(0), cid(1)]).await.unwrap(), 2);
        for id in 1..=3 {
            group.until_holds(id, []).await;
        }
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_delete_leaves_the_block_that_was_put_under_another_cid() {
    let mut group = Group::planned(1);
    let listing = fill(&group.store(1), 0..4);
    let group = group.started(0).await;
    let puts = [(raw(0), data(0)), (cid(1), data(1)), (raw(2), data(2)), (cid(3), data(3))];
    group[1].put_many(puts[..2].to_vec()).await.unwrap();
    assert_eq!(soon(group[1].adopt(listing)).await.unwrap().added, 2);
    group[1].put_many(puts[2..].to_vec()).await.unwrap();
    let printed = [0, 1, 2, 3].map(version_0);
    assert_eq!(group[1].get_many(&printed).await.unwrap(), [0, 1, 2, 3].map(data).map(Some));

    assert_eq!(group[1].delete_many(printed).await.unwrap(), 4);
    assert_eq!(group[1].get_many(&printed).await.unwrap(), [const { None }; 4]);
    for (cid, bytes) in puts {
        assert_eq!(group[1].get(&cid).await.unwrap(), Some(bytes));
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_is_keyed_by_cid_keeps_its_cids_apart() {
    let mut group = Group::of(1, 0).await;
    group.store(1).replace([(raw(0), data(0)), (cid(0), data(0))].into());
    assert_eq!(soon(group[1].adopt([Ok(raw(0)), Ok(cid(0))])).await.unwrap().added, 2);
    assert_eq!(group[1].delete_many([cid(0), version_0(0)]).await.unwrap(), 1);
    assert_eq!(group[1].get_many(&[raw(0), cid(0)]).await.unwrap(), [Some(data(0)), None]);
}

#[tokio::test(start_paused = true)]
pub(super) async fn an_adopted_file_outlasts_the_hold_of_the_logic() {
    let mut group = Group::<Shared>::planned(1);
    let listing = fill(&group.store(1), 0..2);
    let app = group.app(1);
    group.start_app(1, app).await.unwrap();
    group[1].append_entries([logic_put(raw(0), 0), logic_put(cid(1), 1)]).await.unwrap();
    assert_eq!(soon(group[1].adopt(listing)).await.unwrap().added, 2);
    group[1].append_entries([logic_delete(raw(0)), logic_delete(cid(1))]).await.unwrap();
    assert_eq!(group[1].get_many(&[0, 1].map(version_0)).await.unwrap(), [0, 1].map(data).map(Some));
}

#[test]
fn an_adoption_by_multihash_is_refused_before_protocol_2() {
    assert_says(&check_multihash_support(&ListRules::default()).unwrap_err(), "upgrade and start all members");
}
