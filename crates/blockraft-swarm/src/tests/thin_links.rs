//! Blocks that arrive slowly, with a paused clock.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode};
use bytes::Bytes;
use futures::future::{join, join_all};
use futures::io::Cursor;
use futures::{AsyncRead, StreamExt, TryStreamExt, stream};
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId, ping};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use crate::bitswap::inbox::{BLOCKS_BUDGET_BYTES, BitswapInbox};
use crate::bitswap::message::{BitswapMessage, BlockPayload};
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::requester::ask;
use crate::bitswap::wants::{OutgoingWants, WantType};
use crate::tests::member::unknown;

fn peer() -> BitswapPeer {
    BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true)
}

fn frame(block: &Block) -> Bytes {
    let blocks = BlockPayload::of(&block.cid(Codec::RAW), block.bytes().clone()).into_iter().collect();
    BitswapMessage { blocks, ..BitswapMessage::default() }.frame().into()
}

/// Sends `head` bytes at once, and then 64 KiB after each pause.
fn paced(frame: Bytes, head: usize, pause_seconds: u64) -> impl AsyncRead + Unpin {
    let first = stream::iter([frame.slice(..head)]);
    let rest = stream::iter((head..frame.len()).step_by(64 << 10)).then(move |at| {
        let part = frame.slice(at..frame.len().min(at + (64 << 10)));
        async move {
            sleep(Duration::from_secs(pause_seconds)).await;
            part
        }
    });
    Box::pin(first.chain(rest).map(io::Result::Ok)).into_async_read()
}

#[tokio::test(start_paused = true)]
async fn a_stream_may_wait_while_others_of_its_peer_bring_bytes() {
    let inbox = BitswapInbox::new(Arc::default());
    let [long, short] = [1 << 20, 100 << 10].map(|length| Block::hash(HashCode::Blake3, vec![1; length]));
    let arrives = async |peer: &BitswapPeer, block: &Block, pause| {
        let cid = block.cid(Codec::RAW);
        let stream = paced(frame(block), 4, pause);
        join(ask(peer, &cid, WantType::Block), inbox.read(peer, stream)).await.0.is_ok()
    };
    let busy = peer();
    let silent = peer();
    assert_eq!(join(arrives(&busy, &long, 20), arrives(&busy, &short, 100)).await, (true, true));
    assert!(!arrives(&silent, &short, 100).await);
}

/// Thirty peers send nearly 4 MiB each. Returns how many seconds a quick peer waits, and how many peers are dropped.
async fn crowd(head: usize) -> (u64, usize) {
    let inbox = BitswapInbox::new(Arc::default());
    let quick = peer();
    let slow = [(); 30].map(|()| peer());
    let block = Block::hash(HashCode::Blake3, vec![1; 4_000 << 10]);
    let cid = block.cid(Codec::RAW);
    let frame = frame(&block);
    let _tickets = slow.each_ref().map(|peer| peer.wants.add(&cid, WantType::Block).0);
    let waiting = async {
        sleep(Duration::from_secs(1)).await;
        let begun = Instant::now();
        join(ask(&quick, &cid, WantType::Block), inbox.read(&quick, Cursor::new(&frame))).await.0.unwrap();
        begun.elapsed().as_secs()
    };
    let sending = slow.iter().map(|peer| inbox.read(peer, paced(frame.clone(), head, 2)));
    let waited = join(join_all(sending), waiting).await.1;
    assert_eq!(inbox.blocks_budget.available_permits(), BLOCKS_BUDGET_BYTES);
    let is_dropped = |peer: &BitswapPeer| peer.is_stalled.load(Ordering::Relaxed);
    assert!(slow.iter().all(|peer| is_dropped(peer) != peer.wants.is_empty()) && !is_dropped(&quick));
    (waited, slow.iter().filter(|peer| is_dropped(peer)).count())
}

#[tokio::test(start_paused = true)]
async fn on_a_slow_link_nobody_is_dropped_and_announced_lengths_take_no_budget() {
    assert_eq!(crowd(4).await, (0, 0));
}

#[tokio::test(start_paused = true)]
async fn senders_that_fill_the_budget_and_then_trickle_are_dropped() {
    let (waited, dropped) = crowd(2 << 20).await;
    assert!(waited == 19 && dropped > 0, "{waited} s, and {dropped} dropped");
}

#[test]
fn open_wants_are_sent_again_after_a_change_of_connections() {
    let wants = OutgoingWants::default();
    let _open = wants.add(&unknown(1), WantType::Block);
    assert_eq!((wants.changes().len(), wants.changes().len()), (1, 0));
    wants.repeat();
    assert!(matches!(&wants.changes()[..], [entry] if !entry.cancels && entry.cid == unknown(1).to_bytes()));
}

#[tokio::test(start_paused = true)]
async fn a_want_is_sent_again_once_the_peer_has_passed_it_over() {
    let inbox = BitswapInbox::new(Arc::default());
    let peer = peer();
    let forgotten = unknown(1);
    let blocks = [0, 1, 2, 3].map(|byte| Block::hash(HashCode::Blake3, vec![byte]));
    let want = |block: &Block| peer.wants.add(&block.cid(Codec::RAW), WantType::Block);
    let is_sent = || peer.wants.changes().iter().any(|entry| entry.cid == forgotten.to_bytes());
    let deliver = async |block| {
        inbox.read(&peer, Cursor::new(frame(block))).await;
        sleep(Duration::from_secs(20)).await;
    };
    let serving = async {
        let _neighbours: Vec<_> = blocks[..3].iter().map(want).collect();
        assert!(is_sent());
        for block in &blocks[..3] {
            deliver(block).await;
        }
        assert!(!is_sent());
        let _later = want(&blocks[3]);
        deliver(&blocks[3]).await;
        assert!(is_sent());
    };
    tokio::select! {
        biased;
        response = ask(&peer, &forgotten, WantType::Block) => panic!("{response:?}"),
        () = serving => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_ping_without_a_stream_ends_a_connection_that_is_quiet_or_replaced() {
    let peer = peer();
    let connections = [1, 2].map(ConnectionId::new_unchecked);
    peer.connections.lock().extend(connections.map(|id| (id, mpsc::channel(1).0)));
    let lost = |kind: io::ErrorKind| {
        connections.map(|id| peer.has_lost(id, &ping::Failure::Other { error: Box::new(io::Error::from(kind)) }))
    };
    sleep(Duration::from_secs(100)).await;
    assert_eq!(lost(io::ErrorKind::TimedOut), [true, true]);
    assert_eq!(lost(io::ErrorKind::ConnectionReset), [false, false]);
    peer.note_served();
    assert_eq!(lost(io::ErrorKind::TimedOut), [true, false]);
}
