//! A member that gets a snapshot receives the list, and fetches only the blocks that it lacks.

use std::collections::BTreeMap;

use blockraft_raft::{Deduplicated, NodeId, Request};
use bytes::Bytes;

use crate::calls::BlockNode;
use crate::cid_command::cid_of;
use crate::tests::group::{Group, assert_says, pass, soon, until};
use crate::tests::store::{Cids, RAW, WriteOutcome, cid, data, delete, put};

fn received_bytes(group: &Group) -> usize {
    core::mem::take(&mut group.traffic.lock().transfers).iter().map(Bytes::len).sum()
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_member_that_missed_one_percent_receives_those_blocks_and_the_list() {
    const BYTES: usize = 4_096;
    let block = |number: u32| Bytes::from(number.to_le_bytes().repeat(BYTES / 4));
    let blocks = |numbers: core::ops::Range<u32>| numbers.map(block).map(|bytes| (cid_of(RAW, &bytes), bytes));
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(0).await;
        group[1].put_many(blocks(0..990)).await.unwrap();
        group.catch_up().await;
        group.shut_down(3).await;
        group[1].put_many(blocks(990..1_000)).await.unwrap();
        group.catch_up().await;
        group.compact().await;
        received_bytes(&group);
        group.store(3).take_calls();
        group.start(3).await;
        group.until_missing(3, 0).await;
        let received = received_bytes(&group);
        let list = 1_000 * 41;
        assert!((list + 10 * BYTES..=list + 12 * BYTES).contains(&received), "{received}");
        let calls = group.store(3).take_calls();
        assert_eq!((calls.put_blocks, calls.gets), (10, 0));
        assert!(group.store(3).blocks() == group.store(1).blocks());
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_member_fetches_from_all_members() {
    let mut group = Group::of(3, 2_000).await;
    group.compact().await;
    group.traffic.lock().transfer_time = 10;
    let _before = [1, 2, 3].map(|id| group.store(id).take_calls());
    group.start_new(4).await;
    group.add(1, 4).await.unwrap();
    let gets = [1, 2, 3].map(|id| group.store(id).take_calls().gets);
    assert!(gets.iter().sum::<usize>() == 2_000 && gets.iter().all(|gets| *gets >= 400), "{gets:?}");
    group.store(4).assert_holds(0..2_000);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_seeded_member_verifies_its_copy_and_fetches_the_rest() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(50).await;
        let copy = group.store(1).blocks();
        let store = group.store(4);
        store.replace(copy);
        store.damage(&cid(7));
        group.put(1, 50..53).await;
        group.compact().await;
        group.start_new(4).await;
        group.add(1, 4).await.unwrap();
        assert_eq!(store.take_calls().put_blocks, 4);
        store.cut_power(|| WriteOutcome::Lost);
        store.assert_holds(0..53);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_catch_up_resumes_after_a_power_cut_and_trusts_no_torn_copy() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(0).await;
        group.shut_down(3).await;
        group.put(1, 0..3_000).await;
        group.compact().await;
        let store = group.store(3);
        // Stands for the copies that the power cut tears.
        store.replace((0..3_000).step_by(100).map(|number| (cid(number), "torn".into())).collect());
        group.traffic.lock().transfer_time = 100;
        group.start(3).await;
        until(async || store.blocks().len() > 1_000).await;
        group.cut_power(3, WriteOutcome::Torn).await;
        let (kept, _) = (store.blocks().len(), store.take_calls());
        assert!(kept < 2_000, "{kept}");
        group.start(3).await;
        group.until_missing(3, 0).await;
        assert!(store.take_calls().put_blocks <= 3_000 - kept + 30 + 256);
        store.assert_holds(0..3_000);
    }
}

/// Member 3's log has the only copy of block 9 that survives.
#[tokio::test(start_paused = true)]
pub(super) async fn a_member_keeps_the_blocks_of_the_log_that_a_list_replaces() {
    for group in Group::of_both_kinds(3) {
        for power_cut in [None, Some(0), Some(1), Some(2), Some(3), Some(4), Some(5), Some(6), Some(7)] {
            let mut group = Group { tables: group.tables.clone(), ..Group::planned(3) }.started(3).await;
            group.compact().await;
            group.put(1, [8, 9]).await;
            group.cut_power(3, WriteOutcome::Torn).await;
            group[1].append_entry(delete(8)).await.unwrap();
            group.catch_up().await;
            group.compact().await;
            [1, 2].into_iter().for_each(|id| group.store(id).damage(&cid(9)));
            group.start(3).await;
            if power_cut.is_some() {
                group.storages[&3].cut_power_after(power_cut);
                pass(3_000).await;
                group.cut_power(3, WriteOutcome::Lost).await;
                group.storages[&3].cut_power_after(None);
                group.start(3).await;
            }
            group.until_missing(3, 0).await;
            group.store(3).assert_holds([0, 1, 2, 9]);
        }
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_lost_block_is_listed_and_stops_no_catch_up_comparison_or_backup() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(5).await;
        group.shut_down(3).await;
        group.put(1, [5, 6]).await;
        group.compact().await;
        [1, 2].into_iter().for_each(|id| group.store(id).damage(&cid(5)));
        group.shut_down(2).await;
        group.start(3).await;
        group.until_missing(3, 1).await;
        assert_eq!(group.get(3, 6).await.unwrap(), Some(data(6)));
        assert_eq!(group[3].read(|blocks| Vec::from_iter(blocks.list_missing(None))).await.unwrap(), [cid(5)]);

        // Member 2 may still have the block.
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup");
        assert_says(&group[3].backup(&path).await.unwrap_err(), "damaged or missing");
        group.start(2).await;
        let is_lost = |id| group[id].peers().iter().all(|peer| peer.blocks.is_some_and(|blocks| blocks.lost == 1));
        until(async || is_lost(1) && is_lost(2)).await;
        assert!(group[1].compare_replicas().await.unwrap().all_equal());
        group[3].backup(&path).await.unwrap();
        assert_says(&group[3].backup(&path).await.unwrap_err(), "no member has 1 of the blocks");

        let mut restored: Group = Group { tables: group.tables.as_ref().map(|_| BTreeMap::new()), ..Group::planned(1) };
        let blocks = restored.app(1);
        restored.start_with(1, blocks, |builder| builder.bootstrap_from(&path)).await.unwrap();
        assert_eq!(restored[1].read(|blocks| Vec::from_iter(blocks.list_missing(None))).await.unwrap(), [cid(5)]);
        restored.store(1).assert_holds([0, 1, 2, 3, 4, 6]);
        soon(group[1].remove_member(NodeId(2))).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_volatile_member_gets_all_blocks_in_its_snapshot() {
    let mut group = Group::of(2, 5).await;
    group.compact().await;
    group.listed.push(3);
    let store = group.store(3);
    group.start_app(3, Cids::volatile(store.clone())).await.unwrap();
    group.add(1, 3).await.unwrap();
    group.crash(3).await;
    store.replace(BTreeMap::new());
    group.traffic.lock().loses_transfers = true;
    group.start_app(3, Cids::volatile(store.clone())).await.unwrap();
    store.assert_holds(0..5);
}

#[tokio::test(start_paused = true)]
async fn deduplication_keeps_list_transfers_and_lists_on_disk() {
    let ([_, mut parts], mut group) = (Group::of_both_kinds(2), Group::planned(2));
    for id in 1..=2 {
        group.start_app(id, Deduplicated::new(parts.app(id))).await.unwrap();
    }
    let request = |number| Request::new(data(number), put(number));
    assert_eq!(group[2].append_entries((0..40).map(request)).await.unwrap(), [Ok(true); 40]);
    for id in 1..=2 {
        group[id].read(|_| ()).await.unwrap();
        group[id].snapshot().await.unwrap();
        until(async || group[id].stats().log_size == 0).await;
    }
    parts.store(3).replace(parts.store(1).blocks());
    group.listed.push(3);
    group.start_app(3, Deduplicated::new(parts.app(3))).await.unwrap();
    soon(group[1].add_member(NodeId(3), "host:3")).await.unwrap();
    group.crash(3).await;
    group.start_app(3, Deduplicated::new(parts.app(3))).await.unwrap();
    assert_eq!(group[3].append_entry(request(3)).await.unwrap(), Ok(true));
    assert_eq!(parts.store(3).take_calls().put_blocks, 0);
}

#[tokio::test(start_paused = true)]
async fn wait_for_sees_the_end_of_a_refill_in_an_idle_group() {
    let mut group = Group::of(2, 300).await;
    group.shut_down(2).await;
    group.store(2).replace(BTreeMap::new());
    group.traffic.lock().transfer_time = 700;
    group.start(2).await;
    soon(group[2].wait_for(|blocks| blocks.missing_blocks().filter(|count| *count == 0))).await.unwrap();
    group.store(2).assert_holds(0..300);
}
