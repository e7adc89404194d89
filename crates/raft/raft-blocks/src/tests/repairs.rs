//! Members repair their stores from each other.

use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{BlockStore, HashCode, MemoryStore, Multihash};
use blockraft_raft::{COMMAND_BYTES_MAX, Deduplicated, ErrorKind, Request};
use blockraft_test_inputs::sized;
use tokio::time::Instant;

use crate::blocks::Blocks;
use crate::command::Command::Put;
use crate::tests::group::{Group, assert_says, pass, soon, until};
use crate::tests::state::{block, hash};
use crate::tests::store::{Change, Cids, RAW, WriteOutcome, cid, cid_with, data, delete, put};

#[tokio::test(start_paused = true)]
pub(super) async fn an_emptied_or_rolled_back_store_is_refilled_without_a_read() {
    let mut group = Group::of(3, 20).await;
    let store = group.store(3);
    let earlier = store.blocks();
    group.put(1, 20..300).await;
    for (blocks, missing) in [(earlier, 280), (BTreeMap::new(), 300)] {
        group.shut_down(3).await;
        store.replace(blocks);
        group.traffic.lock().loses_transfers = true;
        group.start(3).await;
        assert_eq!(group[3].read_stale(Cids::missing_blocks).await.unwrap(), None);
        group.until_missing(3, missing).await;
        group.traffic.lock().loses_transfers = false;
        group.until_missing(3, 0).await;
        store.assert_holds(0..300);
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_cannot_tell_what_it_has_is_checked_by_reads() {
    let mut group = Group::of(2, 9).await;
    group.shut_down(2).await;
    group.store(2).damage(&cid(4));
    group.store(2).fail(Some("has"));
    group.start(2).await;
    group.until_missing(2, 0).await;
    group.store(2).assert_holds(0..9);
}

#[tokio::test(start_paused = true)]
async fn a_refill_does_not_pause_when_a_request_overtakes_the_confirmation_of_a_response() {
    let mut group = Group::of(2, 1_000).await;
    group.shut_down(2).await;
    group.store(2).replace(BTreeMap::new());
    group.traffic.lock().confirmation_time = 20;
    group.start(2).await;
    until(async || !group.traffic.lock().transfers.is_empty()).await;
    let start = Instant::now();
    group.until_missing(2, 0).await;
    assert!(start.elapsed() < Duration::from_millis(200), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_damaged_block_is_served_and_repaired_durably() {
    let mut group = Group::of(3, 3).await;
    group.compact().await;
    [1, 2].into_iter().for_each(|id| group.store(id).damage(&cid(1)));
    assert_eq!(group.get(1, 1).await.unwrap(), Some(data(1)));
    group.store(1).cut_power(|| WriteOutcome::Lost);
    group.store(1).assert_holds(0..3);
    // A member that was asked for its damaged copy repairs it too.
    group.until_missing(2, 0).await;
    group.store(2).assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
async fn a_read_fails_while_all_stores_do_and_succeeds_afterwards() {
    let mut group = Group::of(2, 1).await;
    group.store(1).fail(Some("get"));
    group.store(2).fail(Some("get"));
    assert_says(&group.get(1, 0).await.unwrap_err(), "get is out of order");
    group.store(1).fail(None);
    assert_eq!(group.get(1, 0).await.unwrap(), Some(data(0)));
}

#[tokio::test(start_paused = true)]
async fn damage_at_every_sender_only_delays_a_snapshot_transfer() {
    let mut group = Group::of(3, 9).await;
    group.shut_down(3).await;
    group.put(1, [9]).await;
    group.compact().await;
    (0..10).for_each(|number| group.store(u64::from(number % 2 + 1)).damage(&cid(number)));
    group.start(3).await;
    group.until_missing(3, 0).await;
    group.store(3).assert_holds(0..10);
}

#[tokio::test(start_paused = true)]
async fn a_block_that_is_lost_everywhere_can_be_put_again_or_deleted() {
    let mut group = Group::of(3, 3).await;
    for number in [0, 1] {
        (1..=3).for_each(|id| group.store(id).damage(&cid(number)));
        let error = group.get(1, number).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert_says(&error, &format!("block {} is damaged or missing here: start any member", cid(number)));
    }
    pass(5_000).await;
    group.until_missing(1, 2).await;
    assert_eq!(group[2].append_entries([delete(0), put(1)]).await.unwrap(), [true, false]);
    for id in 1..=3 {
        group.until_missing(id, 0).await;
        group.store(id).assert_holds(1..3);
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn wrong_bytes_from_a_peer_are_dropped_and_the_repair_is_retried() {
    let mut group = Group::of(3, 3).await;
    group.store(1).damage(&cid(1));
    group.traffic.lock().liars = [2, 3].into();
    assert!(group.get(1, 1).await.is_err());
    assert_eq!(group.store(1).blocks()[&cid(1)], "damaged");
    group.traffic.lock().liars = [2].into();
    group.until_missing(1, 0).await;
    group.store(1).assert_holds(0..3);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_repair_does_not_bring_back_a_block_that_was_deleted_meanwhile() {
    let mut group = Group::of(3, 2).await;
    group.store(1).damage(&cid(1));
    // Longer than the request timeout, which doesn't apply while the peer is sending.
    group.traffic.lock().transfer_time = 15_000;
    let start = Instant::now();
    let (read, ()) = tokio::join!(group.get(1, 1), async {
        until(async || !group.traffic.lock().transfers.is_empty()).await;
        assert!(group[2].append_entry(delete(1)).await.unwrap());
    });
    assert_eq!((read.unwrap(), start.elapsed().as_secs()), (None, 15));
    assert!(!group[1].read(|blocks| blocks.has(&cid(1))).await.unwrap());
    group.until_holds(1, [0]).await;
}

#[tokio::test(start_paused = true)]
async fn blocks_of_the_maximum_size_are_repaired() {
    let mut group = Group::of(2, 0).await;
    // The format, the CID with its length, and the tag and the length of the bytes take 43 bytes.
    let largest = |byte, extra| {
        let bytes = vec![byte; COMMAND_BYTES_MAX - 43 + extra];
        Change::put(cid_with(RAW, Multihash::of(HashCode::Blake3, &bytes).as_bytes()), bytes).unwrap()
    };
    assert_eq!(group[1].append_entry(largest(0, 1)).await.unwrap_err().kind(), ErrorKind::TooLarge);
    for byte in 0..sized(2, 5) {
        group[1].append_entry(largest(byte, 0)).await.unwrap();
    }
    group.catch_up().await;
    group.shut_down(2).await;
    group.store(2).replace(BTreeMap::new());
    group.start(2).await;
    group.until_missing(2, 0).await;
    assert!(group.store(2).blocks() == group.store(1).blocks());
    assert_eq!(group.traffic.lock().transfers.len(), sized(2, 5));
}

#[tokio::test(start_paused = true)]
async fn a_durable_store_by_multihash_is_refilled_and_repaired() {
    let mut group = Group::planned(2);
    let store = Arc::new(MemoryStore::new());
    for id in 1..=2 {
        group.start_app(id, Blocks::durable(Arc::new(MemoryStore::new()))).await.unwrap();
    }
    group[2].append_entries([1, 2].map(block).map(Put)).await.unwrap();
    group.shut_down(2).await;
    group.start_app(2, Blocks::durable(store.clone())).await.unwrap();
    assert_eq!(store.count().await.unwrap(), 0);
    until(async || group[2].read(Blocks::missing_blocks).await.unwrap() == Some(0)).await;
    assert!(store.count().await.unwrap() == 2 && store.damage(&hash(1)));
    for (number, expected) in [(1, Some(block(1))), (3, None)] {
        let fetch = group[2].read(|blocks| blocks.fetch(hash(number))).await.unwrap();
        assert_eq!(soon(fetch).await.unwrap(), expected);
        assert_eq!(group[2].read(|blocks| blocks.get(hash(number))).await.unwrap().unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn deduplication_keeps_batches_local_snapshots_and_repairs() {
    let mut group = Group::planned(2);
    let stores = [1, 2].map(|id| group.store(id));
    let app = |id: u64| Deduplicated::new(Cids::durable(stores[id as usize - 1].clone()));
    for id in 1..=2 {
        group.start_app(id, app(id)).await.unwrap();
    }
    let request = |number| Request::new(data(number), put(number));
    assert_eq!(group[2].append_entries((0..20).map(request)).await.unwrap(), [Ok(true); 20]);
    group.shut_down(2).await;
    group.start_app(2, app(2)).await.unwrap();
    assert_eq!(group[2].append_entry(request(3)).await.unwrap(), Ok(true));
    assert_eq!(stores[1].take_calls().writes, 1);
    stores[1].damage(&cid(3));
    assert_eq!(soon(group[2].read(|blocks| blocks.get(&cid(3))).await.unwrap()).await.unwrap(), Some(data(3)));
}
