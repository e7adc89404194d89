//! Counts the work that a store has to do.

use blockraft_blocks::{HashCode, Multihash};
use blockraft_raft::App;
use blockraft_test_inputs::sized;
use bytes::Bytes;
use futures::future::join_all;

use crate::tests::cids::with;
use crate::tests::group::Group;
use crate::tests::store::{Calls, Change, RAW, WriteOutcome, cid_with, put};

/// The fewest puts per write of any member's store, when each caller awaits one put after the other.
async fn puts_per_write(callers: u32, each: u32, member_of: impl Fn(u32) -> u64) -> usize {
    let mut group = Group::of(3, 0).await;
    let call = async |caller| {
        for number in caller * each..(caller + 1) * each {
            assert!(group[member_of(caller)].append_entry(put(number)).await.unwrap());
        }
    };
    join_all((0..callers).map(call)).await;
    group.catch_up().await;
    let calls = [1, 2, 3].map(|id| group.store(id).take_calls());
    println!("{calls:?}");
    assert!(calls.iter().all(|calls| calls.put_blocks == (callers * each) as usize && calls.gets == 0));
    calls.iter().map(|calls| calls.put_blocks / (calls.writes + calls.flushes)).min().unwrap()
}

#[tokio::test(start_paused = true)]
async fn sixty_four_callers_on_one_member_share_a_store_write_among_16_puts() {
    for id in 1..=3 {
        assert!(puts_per_write(64, sized(8, 40), |_| id).await >= 16);
    }
    assert_eq!(puts_per_write(1, 8, |_| 1).await, 1);
}

#[tokio::test(start_paused = true)]
async fn sixty_four_callers_on_three_members_share_a_store_write_among_16_puts() {
    assert!(puts_per_write(64, sized(8, 40), |caller| u64::from(caller % 3 + 1)).await >= 16);
}

#[test]
pub(super) fn a_durable_store_is_flushed_after_every_8_mib() {
    let (mut blocks, store) = with([]);
    let bytes = Bytes::from(vec![0; 3 << 20]);
    let put = Change::put(cid_with(RAW, Multihash::of(HashCode::Blake3, &bytes).as_bytes()), bytes).unwrap();
    let flushes = [(); 4].map(|()| (blocks.apply(put.clone()), store.take_calls().flushes).1);
    assert_eq!(flushes, [0, 0, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_clean_restart_reads_and_puts_no_block() {
    let mut group = Group::of(3, 300).await;
    for id in 1..=3 {
        group.shut_down(id).await;
        group.store(id).cut_power(|| WriteOutcome::Lost);
        group.store(id).take_calls();
        group.start(id).await;
        group.until_missing(id, 0).await;
        assert_eq!(Calls { flushes: 0, ..group.store(id).take_calls() }, Calls::default());
        group.store(id).assert_holds(0..300);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_repeats_only_the_puts_since_the_last_snapshot() {
    let mut group = Group::of(3, 100).await;
    group[2].snapshot().await.unwrap();
    group.put(1, 100..107).await;
    group.crash(2).await;
    group.store(2).take_calls();
    group.start(2).await;
    group.until_missing(2, 0).await;
    let calls = group.store(2).take_calls();
    assert_eq!((calls.put_blocks, calls.gets), (7, 7));
}

#[tokio::test(start_paused = true)]
async fn a_lagging_member_puts_only_the_blocks_of_a_snapshot_that_it_lacks() {
    let mut group = Group::of(3, 100).await;
    group.shut_down(3).await;
    group.put(1, 100..107).await;
    group.compact().await;
    group.store(3).take_calls();
    group.start(3).await;
    group.until_missing(3, 0).await;
    assert!(!group.traffic.lock().transfers.is_empty());
    assert_eq!(group.store(3).take_calls().put_blocks, 7);
    group.store(3).assert_holds(0..107);
}
