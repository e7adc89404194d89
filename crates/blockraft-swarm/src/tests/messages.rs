//! Bitswap messages, also of peers that break the rules.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use bytes::Bytes;
use futures::future::{join, join_all};
use futures::io::Cursor;
use futures::{AsyncRead, StreamExt, TryStreamExt, stream};
use libp2p::{Multiaddr, PeerId};
use prost::Message as _;
use tokio::time::{Instant, sleep, timeout};

use crate::bitswap::inbox::{BLOCKS_BUDGET_BYTES, BitswapInbox};
use crate::bitswap::ledger::{PeerWantLedger, WANTS_MAX};
use crate::bitswap::message::{
    BLOCK_BYTES_MAX, BitswapMessage, BlockPayload, ITEMS_MAX, MESSAGE_BYTES_MAX, Wantlist, WantlistEntry,
};
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::wants::{OutgoingWants, WantReply, WantType};
use crate::counters::SwarmCounters;
use crate::tests::member::unknown;

fn block_message(cid: &Cid, bytes: impl Into<Bytes>) -> BitswapMessage {
    BitswapMessage { blocks: BlockPayload::of(cid, bytes.into()).into_iter().collect(), ..BitswapMessage::default() }
}

#[tokio::test]
async fn only_wanted_bytes_are_taken_and_their_budget_returns() {
    let counters = Arc::<SwarmCounters>::default();
    let peer = BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true);
    let inbox = BitswapInbox::new(Arc::clone(&counters));
    let block = Block::hash(HashCode::Blake3, vec![1; 1 << 20]);
    let cid = block.cid(Codec::RAW);
    let (_ticket, mut reply) = peer.wants.add(&cid, WantType::Block);
    inbox.read(&peer, Cursor::new(block_message(&cid, vec![2; 1 << 20]).frame())).await;
    assert!(reply.try_recv().is_err());
    assert_eq!((counters.status().dropped_blocks, inbox.blocks_budget.available_permits()), (1, BLOCKS_BUDGET_BYTES));
    inbox.read(&peer, Cursor::new(block_message(&cid, block.bytes().clone()).frame())).await;
    let Ok(WantReply::Block(received)) = reply.try_recv() else { panic!("no block") };
    assert!(received.block == block && inbox.blocks_budget.available_permits() < BLOCKS_BUDGET_BYTES - (1 << 20));
    drop(received);
    assert_eq!(inbox.blocks_budget.available_permits(), BLOCKS_BUDGET_BYTES);
}

#[tokio::test]
async fn a_long_or_malformed_message_ends_its_stream() {
    let counters = Arc::<SwarmCounters>::default();
    let peer = BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true);
    let inbox = BitswapInbox::new(Arc::clone(&counters));
    let cid = Block::hash(HashCode::Sha2_512, "x").cid(Codec(u64::MAX));
    inbox.read(&peer, Cursor::new(block_message(&cid, vec![0; BLOCK_BYTES_MAX]).frame())).await;
    assert_eq!(counters.status().bad_messages, 0, "the longest block fits");
    let faults = [block_message(&cid, vec![0; MESSAGE_BYTES_MAX]).frame(), vec![0xff; 12], vec![2, 0x1a, 0x7f]];
    for (count, fault) in (1..).zip(faults) {
        inbox.read(&peer, Cursor::new([fault, block_message(&cid, "x").frame()].concat())).await;
        assert_eq!((counters.status().bad_messages, counters.status().dropped_blocks), (count, 1));
    }
}

/// Sends the length of a message at once, and then 64 KiB every 5 seconds.
fn slow(message: Vec<u8>) -> impl AsyncRead + Unpin {
    let mut length = Vec::new();
    prost::encode_length_delimiter(message.len(), &mut length).unwrap();
    let message = Bytes::from(message);
    let parts = stream::iter((0..message.len()).step_by(64 << 10)).then(move |at| {
        let part = message.slice(at..message.len().min(at + (64 << 10)));
        async move {
            sleep(Duration::from_secs(5)).await;
            part
        }
    });
    Box::pin(stream::iter([Bytes::from(length)]).chain(parts).map(io::Result::Ok)).into_async_read()
}

#[tokio::test(start_paused = true)]
async fn an_unknown_peer_has_few_short_messages_in_memory_and_takes_no_budget_of_others() {
    let inbox = BitswapInbox::new(Arc::default());
    let [one, other] = [(); 2].map(|()| BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true));
    let is_kept =
        async |peer| timeout(Duration::from_secs(1), inbox.read(peer, slow(vec![0; 64 << 10]))).await.is_err();
    let kept = join_all([&one; 8].into_iter().chain([&other]).map(is_kept)).await;
    assert_eq!(kept, [true, true, true, true, false, false, false, false, true]);
}

#[tokio::test(start_paused = true)]
async fn few_short_blocks_of_a_peer_are_read_while_there_is_no_budget_and_none_is_lost() {
    let inbox = BitswapInbox::new(Arc::default());
    let peer = BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true);
    let blocks: Vec<_> = (0..8).map(|byte| Block::hash(HashCode::Blake3, vec![byte; 60 << 10])).collect();
    let _tickets: Vec<_> = blocks.iter().map(|block| peer.wants.add(&block.cid(Codec::RAW), WantType::Block)).collect();
    let stream = |block: &Block| Cursor::new(block_message(&block.cid(Codec::RAW), block.bytes().clone()).frame());
    let all_budget = inbox.blocks_budget.acquire_many(BLOCKS_BUDGET_BYTES as u32).await.unwrap();
    let freeing = async {
        sleep(Duration::from_secs(60)).await;
        let read = peer.liveness.arriving.load(Ordering::Relaxed);
        drop(all_budget);
        read
    };
    assert_eq!(join(join_all(blocks.iter().map(|block| inbox.read(&peer, stream(block)))), freeing).await.1, 4);
    assert!(peer.wants.is_empty());
}

#[test]
fn a_message_of_many_empty_items_stays_small() {
    let wantlist = Some(Wantlist { entries: vec![WantlistEntry::default(); 100_000], is_full: true });
    let message = BitswapMessage { wantlist, blocks: vec![BlockPayload::default(); 100_000], presences: Vec::new() };
    let BitswapMessage { wantlist, blocks, .. } = BitswapMessage::read(message.encode_to_vec().into()).unwrap();
    assert_eq!(blocks.len(), ITEMS_MAX);
    assert_eq!(wantlist, Some(Wantlist { entries: vec![WantlistEntry::default(); ITEMS_MAX], is_full: true }));
}

#[test]
fn a_block_is_sent_under_the_prefix_that_was_asked_for() {
    let name = *Block::hash(HashCode::Sha2_256, "x").multihash();
    let prefix = |cid: Cid| BlockPayload::of(&cid, Bytes::new()).unwrap().prefix;
    assert_eq!(prefix(Cid::v0(name).unwrap()), [0, 0x70, 0x12, 32][..]);
    assert_eq!(prefix(Cid::v1(Codec::DAG_JSON, name)), [1, 0xa9, 2, 0x12, 32][..]);
}

#[test]
fn a_ledger_is_bounded_and_honours_priorities_cancels_and_full_lists() {
    let entry = |number: u32| WantlistEntry {
        cid: unknown(number).to_bytes().into(),
        priority: number as i32,
        ..WantlistEntry::default()
    };
    let ledger = PeerWantLedger::default();
    let list = |entries, is_full| Wantlist { entries, is_full };
    ledger.update(list((0..3_000).map(entry).collect(), false));
    let first = ledger.take().unwrap();
    assert_eq!(first, entry(2_999).cid);
    ledger.update(list([2_999, 2_998].map(|number| WantlistEntry { cancels: true, ..entry(number) }).into(), false));
    assert_eq!(ledger.finish(&first), None, "a cancel counts until the answer");
    assert_eq!(core::iter::from_fn(|| ledger.take()).count(), WANTS_MAX - 2);
    ledger.update(list(vec![entry(1)], true));
    assert_eq!((ledger.take(), ledger.take(), ledger.finish(&entry(2_997).cid)), (Some(entry(1).cid), None, None));
}

#[tokio::test(start_paused = true)]
async fn the_last_response_of_a_burst_waits_for_a_peer_that_confirms_blocks() {
    let ledger = PeerWantLedger::default();
    let begun = Instant::now();
    let make_responses = |numbers: core::ops::Range<u32>, cancels| {
        let entry =
            |number| WantlistEntry { cid: unknown(number).to_bytes().into(), cancels, ..WantlistEntry::default() };
        ledger.update(Wantlist { entries: numbers.map(entry).collect(), is_full: false });
        let finished = core::iter::from_fn(|| ledger.take()).filter(|cid| ledger.finish(cid).is_some());
        finished.inspect(|cid| ledger.note_sent(cid.clone())).count()
    };
    assert_eq!([make_responses(0..32, false), make_responses(0..32, true)], [32, 0], "no block was confirmed before");
    assert_eq!([make_responses(100..116, false), make_responses(100..116, true)], [16, 0], "too few for a burst");
    assert_eq!(
        [make_responses(200..232, false), make_responses(999..1_000, true), make_responses(200..231, true)],
        [31, 0, 1]
    );

    assert_eq!(make_responses(300..332, false), 31);
    let last = loop {
        match ledger.take() {
            Some(cid) => break cid,
            None => ledger.news().await,
        }
    };
    assert_eq!(begun.elapsed(), Duration::from_secs(1));
    ledger.note_sent(last);
    assert_eq!(make_responses(400..432, false), 32, "a peer that has stopped confirming waits only once");
}

#[test]
fn a_want_is_cancelled_after_its_last_waiter_and_after_dont_have() {
    let wants = OutgoingWants::default();
    let cid = unknown(1);
    let sent = || wants.changes().iter().map(|entry| (entry.cancels, entry.wants_presence)).collect::<Vec<_>>();
    let block = wants.add(&cid, WantType::Block);
    let presence = wants.add(&cid, WantType::Presence);
    assert_eq!(sent(), [(false, false); 2]);
    drop(block);
    assert_eq!(sent(), []);
    drop(presence);
    assert_eq!(sent(), [(true, false)]);
    let (_ticket, mut reply) = wants.add(&cid, WantType::Presence);
    assert_eq!(sent(), [(false, true)]);
    wants.tell(&cid, true);
    assert!(matches!(reply.try_recv(), Ok(WantReply::DontHave)));
    assert_eq!(sent(), [(true, false)]);
}

#[test]
fn a_later_want_has_a_lower_priority_than_all_earlier_ones() {
    let wants = OutgoingWants::default();
    let _early = [1, 2].map(|number| wants.add(&unknown(number), WantType::Block));
    let early = wants.changes();
    let _late = wants.add(&unknown(3), WantType::Block);
    let priorities = early.iter().chain(&wants.changes()).map(|entry| entry.priority).collect::<Vec<_>>();
    assert_eq!(priorities, [i32::MAX, i32::MAX - 1, i32::MAX - 2]);
}

#[tokio::test(start_paused = true)]
async fn the_want_of_an_absent_block_is_looked_at_again_for_a_while_and_gives_way_to_new_wants() {
    let entry = |number| WantlistEntry {
        cid: unknown(number).to_bytes().into(),
        wants_absence: true,
        ..WantlistEntry::default()
    };
    let ledger = PeerWantLedger::default();
    let begun = Instant::now();
    let mut looks = Vec::new();
    let miss = |looks: &mut Vec<_>| {
        while let Some(cid) = ledger.take() {
            let want = ledger.finish(&cid).unwrap();
            looks.push((begun.elapsed().as_secs(), want.wants_absence));
            ledger.defer(cid, want);
        }
    };
    ledger.update(Wantlist { entries: vec![entry(0)], is_full: false });
    while timeout(Duration::from_secs(3_600), ledger.news()).await.is_ok() {
        miss(&mut looks);
    }
    assert_eq!(looks, [0, 1, 3, 7, 15, 31, 63, 127].map(|second| (second, second == 0)));
    for numbers in [0..1_024, 1_000..2_024] {
        ledger.update(Wantlist { entries: numbers.map(entry).collect(), is_full: false });
        looks.clear();
        miss(&mut looks);
        assert_eq!(looks.len(), WANTS_MAX);
    }
}
