use std::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, poll};
use tokio::time::{Instant, advance};

use crate::cat::cat;
use crate::dag::car::{CarEncoder, CarOptions};
use crate::dag::profile::UnixFsProfile;
use crate::download::download;
use crate::export::{export, export_pieces};
use crate::import::import;
use crate::memory_budget::{MemoryBudget, SLOW_AFTER};
use crate::tests::store::Counted;

const CHUNK: usize = 128 << 10;
const PROFILE: UnixFsProfile = UnixFsProfile { chunk_bytes: CHUNK, ..UnixFsProfile::KUBO_CID_V1 };

fn store(chunks: usize) -> Counted {
    Counted { budget: MemoryBudget::new(chunks * CHUNK), ..Counted::new() }
}

fn content(chunks: u8) -> Vec<u8> {
    (0..chunks).map(|byte| vec![byte; CHUNK]).collect::<Vec<_>>().concat()
}

#[tokio::test(start_paused = true)]
async fn waiters_are_served_in_order_even_if_one_is_cancelled_or_not_polled() {
    let budget = MemoryBudget::new(2 * CHUNK);
    let all = budget.reserve(2 * CHUNK).await;
    let mut waiters = [(); 4].map(|()| Box::pin(budget.reserve(CHUNK)));
    for waiter in &mut waiters {
        assert!(poll!(waiter).is_pending());
    }
    let [cancelled, _unpolled, mut third, mut fourth] = waiters;
    drop((cancelled, all));
    assert!(poll!(&mut fourth).is_pending());
    assert!(poll!(&mut third).is_ready());
    assert!(poll!(&mut fourth).is_ready());
    assert_eq!(budget.used(), CHUNK);
}

#[tokio::test(start_paused = true)]
async fn stalled_holders_delay_another_transfer_only_once() {
    let budget = MemoryBudget::new(2 * CHUNK);
    let began = Instant::now();
    let stalled = budget.reserve(2 * CHUNK).await;
    for _ in 0..10 {
        drop(budget.reserve(CHUNK).await);
    }
    assert_eq!(began.elapsed().as_secs(), 1);
    drop(stalled);
    let _all = budget.reserve(2 * CHUNK).await;
    assert!(budget.reserve_now(CHUNK).is_none(), "the limit applies again");
}

#[test]
fn a_single_block_as_large_as_the_budget_needs_no_wait() {
    let budget = MemoryBudget::new(4 * CHUNK);
    let _cache = budget.charge(CHUNK);
    let first = budget.reserve_now(4 * CHUNK);
    assert!(first.is_some() && budget.reserve_now(4 * CHUNK).is_none());
}

#[tokio::test]
async fn stalled_readers_hold_one_block_each_once_the_spare_memory_is_used() {
    let store = store(48);
    let bytes = content(20);
    let cid = store.add(&bytes, PROFILE).await.cid;
    let mut stalled = Vec::new();
    for _ in 0..20 {
        let mut pieces = cat(&store, cid.clone(), 0..u64::MAX);
        stalled.push((pieces.next().await.unwrap().unwrap(), pieces));
    }
    assert!((20..=16 + 20).contains(&(store.budget.used() / CHUNK)), "{}", store.budget.used());
    let mut read = Vec::new();
    let mut pieces = cat(&store, cid, 0..u64::MAX);
    while let Some(piece) = pieces.try_next().await.unwrap() {
        read.extend_from_slice(&piece);
    }
    assert!(read == bytes);
    let unsent = stalled.pop().unwrap().0;
    drop((stalled, pieces));
    assert_eq!(store.budget.used() / CHUNK, 1, "the charge follows the bytes");
    drop(unsent);
    assert_eq!(store.budget.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn uploads_that_exceed_the_budget_together_finish_without_a_stall() {
    let store = store(7);
    let bytes = content(3);
    let expected = Counted::new().add(&bytes, PROFILE).await;
    let (mut encoder, header) = CarEncoder::begin(&[]);
    let mut car = header.to_vec();
    for chunk in bytes.chunks(CHUNK) {
        let block = Block::hash(HashCode::Sha2_256, chunk.to_vec());
        encoder.section(&block.cid(Codec::RAW), block.bytes().clone()).iter().for_each(|it| car.extend_from_slice(it));
    }
    let began = Instant::now();
    for added in join_all((0..12).map(|_| store.add(&bytes, PROFILE))).await {
        assert_eq!(added, expected);
    }
    store.budget.set_total(20 * CHUNK);
    for imported in join_all((0..6).map(|_| import(&store, &car[..], CarOptions::default(), &|_| {}))).await {
        assert_eq!(imported.unwrap().written.blocks(), 3);
    }
    assert_eq!((began.elapsed(), store.budget.used()), (Duration::ZERO, 0));
}

#[tokio::test(start_paused = true)]
async fn paused_downloads_give_their_blocks_back_and_later_continue() {
    let store = store(12);
    let bytes = content(20);
    let cid = store.add(&bytes, PROFILE).await.cid;
    let mut paused = Vec::new();
    for start in 0..30_usize {
        let began = Instant::now();
        let mut pieces = download(store.clone(), cid.clone(), start as u64..u64::MAX);
        let first = pieces.try_next().await.unwrap().unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
        paused.push((start, first.to_vec(), pieces));
        advance(SLOW_AFTER).await;
    }
    assert!(store.budget.spare() >= 2 * CHUNK);
    for (start, mut read, mut pieces) in paused {
        while let Some(piece) = pieces.try_next().await.unwrap() {
            read.extend_from_slice(&piece);
        }
        assert!(read == bytes[start..]);
    }
    assert_eq!(store.budget.used(), 0);
}

#[tokio::test]
async fn copied_pieces_are_left_to_the_buffer_charge_of_their_connection() {
    // Too small to lend a block to a socket.
    let store = store(4);
    let cid = store.add(&content(1), PROFILE).await.cid;
    let pieces: Vec<_> = download(store.clone(), cid, 0..u64::MAX).try_collect().await.unwrap();
    assert_eq!((pieces.len(), store.budget.used()), (4, 0));
}

#[tokio::test(start_paused = true)]
async fn an_export_that_loses_its_blocks_after_every_piece_is_the_same_file() {
    let store = store(48);
    let cid = store.add(&content(6), PROFILE).await.cid;
    let mut expected = Vec::<u8>::new();
    let mut read = Vec::<u8>::new();
    export(&store, vec![cid.clone()], &mut expected, &|_| {}).await.unwrap();
    let mut pieces = export_pieces(store.clone(), vec![cid]);
    while let Some(piece) = pieces.try_next().await.unwrap() {
        read.extend_from_slice(&piece);
        drop(piece);
        advance(SLOW_AFTER).await;
        let others = store.budget.charge(48 * CHUNK);
        assert_eq!(store.budget.spare(), 0);
        drop(others);
        assert!(store.budget.used() < CHUNK, "{}", store.budget.used());
    }
    assert!(read == expected);
}

#[tokio::test(start_paused = true)]
async fn parked_bytes_that_cannot_be_read_again_stay_counted_and_leave_read_ahead_to_others() {
    let budget = MemoryBudget::new(12 * CHUNK);
    let parked = budget.reserve(6 * CHUNK).await.park();
    assert_eq!(budget.spare(), 0);
    advance(SLOW_AFTER).await;
    assert_eq!((budget.spare(), budget.used()), (3 * CHUNK, 6 * CHUNK));
    drop(parked);
    assert_eq!(budget.used(), 0);
}
