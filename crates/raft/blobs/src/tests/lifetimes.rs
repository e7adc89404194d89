//! Retries, expiry, and transfers that run beside deletes.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_raft::{ErrorKind, Network, NodeId};
use blockraft_raft_blocks::{BlockNode, StateNode, cid_of};
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::command::BlobAction;
use crate::error::BlobError;
use crate::options::Condition::{Always, IfAbsent};
use crate::tests::CHUNK_BYTES;
use crate::tests::group::{Fault, Group, SECOND, TestCommand, in_pieces, random_bytes, read, until};

/// Applies `fault` to the next change of a name at member 1.
fn fail_next_change(group: &Group, fault: Fault) {
    let mut fault = Some(fault);
    group.plan_faults(1, move |action| {
        fault.take_if(|_| matches!(action, BlobAction::Change { .. })).unwrap_or(Fault::None)
    });
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_reply_is_lost_takes_effect_once_although_another_client_writes_in_between() {
    let group = Group::with_tiny_chunks().await;
    let overwrite = async |name| {
        sleep(SECOND * 5).await;
        group[2].put(name, "later", Always).await.unwrap();
    };
    for size in [10, 100] {
        let bytes = random_bytes(0, size);
        fail_next_change(&group, Fault::LostReply(SECOND * 10));
        tokio::join!(group[1].put("a", bytes, IfAbsent), overwrite("a")).0.unwrap();
        fail_next_change(&group, Fault::LostReply(SECOND * 10));
        assert_eq!(tokio::join!(group[1].rename("a", "b", IfAbsent), overwrite("a")).0.unwrap().size, 5);
        fail_next_change(&group, Fault::LostReply(SECOND * 10));
        tokio::join!(group[1].delete("a", Always), overwrite("a")).0.unwrap();
        for name in ["a", "b"] {
            assert_eq!(read(&group[3], name).await, "later");
            group[3].delete(name, Always).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_command_of_a_dropped_call_does_not_undo_the_next_call() {
    let group = Group::with_tiny_chunks().await;
    group[1].put("a", "first", Always).await.unwrap();
    fail_next_change(&group, Fault::Late(SECOND * 5));
    timeout(Duration::ZERO, group[1].put("a", "dropped", Always)).await.unwrap_err();
    group[1].put("a", "last", Always).await.unwrap();
    group.settle().await;
    assert_eq!(read(&group[2], "a").await, "last");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_commit_returns_its_first_outcome() {
    let group = Group::with_tiny_chunks().await;
    let mut upload = group[1].upload(in_pieces(&random_bytes(0, 50), 50)).await.unwrap();
    fail_next_change(&group, Fault::LostReply(SECOND * 31));
    assert!(upload.commit("a", IfAbsent).await.unwrap_err().is_outcome_unknown());
    let info = group[2].head("a").await.unwrap();
    group[2].delete("a", Always).await.unwrap();
    assert_eq!(upload.commit("a", IfAbsent).await.unwrap(), info);
    upload.commit("b", IfAbsent).await.unwrap();
    assert_eq!(upload.commit("a", IfAbsent).await.unwrap(), info);
    assert!(matches!(group[2].head("a").await, Err(BlobError::NotFound { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_call_takes_a_new_lease_for_an_expired_one_unless_it_may_have_run() {
    let group = Group::with_tiny_chunks().await;
    group[1].put("a", "first", Always).await.unwrap();
    fail_next_change(&group, Fault::Slow(SECOND * 80));
    group[1].put("a", "second", Always).await.unwrap();

    let mut faults = [Fault::LostReply(Duration::ZERO), Fault::Slow(SECOND * 80)].into_iter();
    group.plan_faults(1, move |_| faults.next().unwrap_or(Fault::None));
    assert!(group[1].put("a", "third", Always).await.unwrap_err().is_outcome_unknown());
}

#[tokio::test(start_paused = true)]
async fn a_download_outlives_a_delete_and_then_frees_the_chunks() {
    let group = Group::with_tiny_chunks().await;
    let bytes = random_bytes(0, 1500);
    group[1].put("a", bytes.clone(), Always).await.unwrap();
    let mut long = group[2].get("a").await.unwrap();
    let short = group[2].get_range("a", 30..62).await.unwrap();
    assert_eq!(long.next().await.unwrap().unwrap(), bytes[..4]);
    group[3].delete("a", Always).await.unwrap();
    sleep(SECOND * 150).await;
    assert_eq!((&mut long).try_collect::<Vec<_>>().await.unwrap().concat(), bytes[4..]);
    group.settle().await;
    assert_eq!(group.machines[&2].store.cids(), []);
    assert_eq!(short.bytes().await.unwrap(), bytes[30..62]);
}

#[tokio::test(start_paused = true)]
async fn a_read_starts_over_if_its_blob_is_replaced_before_it_is_protected() {
    let group = Group::with_tiny_chunks().await;
    for size in [10, 100] {
        group[2].put("a", random_bytes(0, size), Always).await.unwrap();
        group.settle().await;
        group.plan_faults(1, |_| Fault::Slow(SECOND * 2));
        let store = &group.machines[&1].store;
        let gate = store.gate.write().await;
        let replace = async {
            sleep(SECOND).await;
            group[2].put("a", "new", Always).await.unwrap();
            // As the member does a little later.
            group.nodes[&1].read(|app| store.blocks.lock().retain(|cid, _| app.blocks().has(cid))).await.unwrap();
            drop(gate);
        };
        assert_eq!(tokio::join!(read(&group[1], "a"), replace).0, "new");
    }
}

#[tokio::test(start_paused = true)]
async fn the_transfers_of_a_member_that_is_cut_off_expire_with_an_error() {
    let group = Group::with_tiny_chunks().await;
    group[1].put("a", random_bytes(0, 100), Always).await.unwrap();
    let download = group[1].get("a").await.unwrap();
    let mut upload = group[1].upload(in_pieces(&random_bytes(1, 100), 100)).await.unwrap();
    let mut writer = group[1].writer().await.unwrap();
    group.set_links(1, Network::disconnect);
    group[2].delete("a", Always).await.unwrap();
    sleep(SECOND * 35).await;
    assert_eq!(group[2].usage().await.unwrap().chunk_bytes, 200);
    until(async || group.leases(2).await == 0).await;
    group.set_links(1, Network::reconnect);
    group.settle().await;
    assert!(matches!(download.bytes().await, Err(BlobError::Expired)));
    assert!(matches!(upload.commit("b", Always).await, Err(BlobError::Expired)));
    assert!(matches!(writer.write(random_bytes(2, 100)).await, Err(BlobError::Expired)));
    assert_eq!(group[2].usage().await.unwrap().chunks, 0);
}

#[tokio::test(start_paused = true)]
async fn one_wrong_clock_neither_expires_a_live_upload_nor_keeps_an_abandoned_one() {
    CHUNK_BYTES.set(Some(4));
    for second in [SECOND / 20, SECOND * 1000] {
        let mut group = Group::planned(0);
        group.machines.get_mut(&3).unwrap().second = second;
        let mut group = group.started().await;
        let mut live = group[1].upload(in_pieces(&random_bytes(0, 100), 100)).await.unwrap();
        let abandoned = group[2].upload(in_pieces(&random_bytes(1, 100), 100)).await.unwrap();
        group.crash(2).await;
        drop(abandoned);
        group.start(2).await;
        until(async || group[1].usage().await.is_ok_and(|usage| usage.chunk_bytes == 100)).await;
        sleep(SECOND * 70).await;
        live.commit("a", Always).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_whole_group_expires_no_upload() {
    let group = Group::with_tiny_chunks().await;
    let mut upload = group[1].upload(in_pieces(&random_bytes(0, 100), 100)).await.unwrap();
    sleep(SECOND * 5).await;
    [1, 2].into_iter().for_each(|id| group.set_links(id, Network::disconnect));
    sleep(SECOND * 100).await;
    group.network.reconnect(NodeId(2), NodeId(3));
    sleep(SECOND * 30).await;
    group.set_links(1, Network::reconnect);
    upload.commit("a", Always).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_idle_group_closes_its_leases_and_then_writes_nothing() {
    let group = Group::with_tiny_chunks().await;
    for _ in 0..3 {
        group[1].put("a", "bytes", Always).await.unwrap();
    }
    assert_eq!(group.leases(1).await, 1);
    sleep(SECOND * 15).await;
    assert_eq!(group.leases(1).await, 0);
    let applied = group.nodes[&1].stats().last_applied;
    sleep(SECOND * 100).await;
    assert_eq!(group.nodes[&1].stats().last_applied, applied);
}

#[tokio::test(start_paused = true)]
async fn many_leases_are_renewed_and_closed_in_commands_of_limited_size() {
    let group = Group::with_tiny_chunks().await;
    let commands = Arc::new(Mutex::new(Vec::<[Vec<u64>; 2]>::new()));
    let sent = Arc::clone(&commands);
    group.plan_faults(1, move |action| {
        if let BlobAction::Maintain { renew, close } = action {
            sent.lock().push([renew.clone(), close.clone()]);
        }
        Fault::None
    });
    group[1].shared.leases.lock().transfers.extend(1..=5000_u64);
    group[1].shared.leases.lock().closing.extend(5001..=10_000_u64);
    sleep(SECOND * 15).await;
    let lists = commands.lock().concat();
    assert!(lists.iter().all(|leases| leases.len() <= 4096));
    assert!(BTreeSet::from_iter(lists.concat()).into_iter().eq(1..=10_000_u64));
    assert!(group[1].shared.leases.lock().closing.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_background_task_keeps_neither_a_member_nor_its_store() {
    let mut group = Group::with_tiny_chunks().await;
    group[1].put("a", random_bytes(0, 100), Always).await.unwrap();
    let mut download = group[1].get("a").await.unwrap();
    download.next().await.unwrap().unwrap();
    group.nodes[&1].shutdown().await;
    until(async || Arc::strong_count(&group.machines[&1].store.blocks) == 1).await;
    assert_eq!(download.bytes().await.unwrap_err().raft_kind(), Some(ErrorKind::Stopped));

    group.nodes.remove(&2);
    group.handles.remove(&2);
    until(async || Arc::strong_count(&group.machines[&2].store.blocks) == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_logic_that_deletes_equal_bytes_frees_no_chunk_in_a_group_that_ignores_codecs() {
    let group = Group::with_tiny_chunks().await;
    let node = &group.nodes[&1];
    node.ignore_codecs().await.unwrap();
    let cid = cid_of(0x55, b"ab");
    node.execute_with(TestCommand::PutBlocks, [(cid, "ab")]).await.unwrap().unwrap();
    group[1].put("a", "ab", Always).await.unwrap();
    node.execute(TestCommand::DeleteBlock(cid.to_bytes())).await.unwrap().unwrap();
    assert_eq!(read(&group[2], "a").await, "ab");

    node.execute_with(TestCommand::PutBlocks, [(cid, "ab")]).await.unwrap().unwrap();
    group[1].delete("a", Always).await.unwrap();
    assert_eq!(node.get(&cid).await.unwrap().unwrap(), "ab");
}
