//! Answers the wants of one peer. Each peer has a separate task, and a slow reader is dropped when others wait for room.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{Cid, Multihash};
use blockraft_node::{Consistency, ReadError};
use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::coop::consume_budget;
use tokio::time::sleep;
use tracing::debug;

use crate::bitswap::ledger::Want;
use crate::bitswap::message::{Message, Payload, Presence};
use crate::bitswap::outlet::Outlet;
use crate::bitswap::peer::Peer;
use crate::counters::Counters;
use crate::share::Share;

#[derive(Debug)]
pub(crate) struct Answers {
    share: Share,
    counters: Arc<Counters>,
    /// The bytes of blocks on their way to all peers.
    room: Arc<Semaphore>,
}

/// A want that was looked up.
struct Found {
    cid: Bytes,
    /// `None` for a block that looks absent.
    shared: Option<Shared>,
}

struct Shared {
    cid: Cid,
    name: Multihash,
    length: usize,
}

struct Outgoing {
    frame: Vec<u8>,
    blocks: u64,
    block_bytes: u64,
    _room: Option<OwnedSemaphorePermit>,
}

impl Answers {
    pub(crate) fn new(share: Share, counters: Arc<Counters>) -> Self {
        Self { share, counters, room: Arc::new(Semaphore::new(ROOM_BYTES)) }
    }

    /// Reads the blocks of one message while the previous message is sent.
    pub(crate) async fn serve(&self, peer: &Peer) {
        let (ready, mut outgoing) = mpsc::channel::<Outgoing>(1);
        let reading = async {
            let mut next = None;
            while let Ok(place) = ready.reserve().await {
                place.send(self.next_message(peer, &mut next).await);
            }
        };
        let sending = async {
            let mut outlet = Outlet::to(peer);
            while let Some(message) = outlet.idle(outgoing.recv()).await {
                let sent = tokio::select! {
                    sent = outlet.send(&message.frame) => sent,
                    () = self.crowded() => Err(io::ErrorKind::TimedOut.into()),
                };
                if let Err(error) = sent {
                    debug!(peer = %peer.id, %error, "answer_not_sent");
                    // On a new connection, a peer sends all wants again.
                    return peer.is_stalled.store(true, Ordering::Relaxed);
                }
                self.counters.change(|status| {
                    status.served_blocks += message.blocks;
                    status.served_bytes += message.block_bytes;
                });
                if 0 < message.blocks {
                    peer.note_use();
                }
            }
        };
        tokio::select! {
            () = reading => {}
            () = sending => {}
        }
    }

    /// Resolves when a message has been on its way for a while, and other readers wait for room.
    async fn crowded(&self) {
        sleep(CROWDED_TIME_MAX).await;
        while 0 < self.room.available_permits() {
            sleep(CROWD_LOOK_PERIOD).await;
        }
    }

    /// Waits for wants, and answers as many as fit. `next` keeps the want that didn't fit.
    async fn next_message(&self, peer: &Peer, next: &mut Option<Found>) -> Outgoing {
        loop {
            let (mut presences, mut blocks, mut bytes) = (Vec::new(), Vec::new(), 0);
            while presences.len() + blocks.len() < ANSWERS_MAX
                && let Some(found) = self.next_want(peer, next.take()).await
            {
                let length = found.shared.as_ref().map_or(0, |shared| shared.length);
                if !(presences.is_empty() && blocks.is_empty()) && MESSAGE_BYTES < bytes + length {
                    *next = Some(found);
                    break;
                }
                match (peer.ledger.finish(&found.cid), found.shared) {
                    (Some(want), Some(shared)) if want.wants_block || length <= SMALL_BYTES_MAX => {
                        bytes += length;
                        blocks.push((found.cid, want, shared));
                    }
                    (Some(_), Some(_)) => presences.push(Presence { cid: found.cid, is_absent: false }),
                    (Some(want), None) => {
                        presences
                            .extend(want.wants_absence.then(|| Presence { cid: found.cid.clone(), is_absent: true }));
                        peer.ledger.defer(found.cid, want);
                    }
                    (None, _) => {}
                }
            }
            if presences.is_empty() && blocks.is_empty() {
                peer.ledger.news().await;
                continue;
            }
            let _room = Arc::clone(&self.room).acquire_many_owned(bytes as u32).await.ok(); // less than a message
            let blocks = self.read(peer, blocks).await;
            let (count, block_bytes) = (blocks.len() as u64, blocks.iter().map(|block| block.data.len() as u64).sum());
            let frame = Message { wantlist: None, blocks, presences }.frame();
            return Outgoing { frame, blocks: count, block_bytes, _room };
        }
    }

    async fn next_want(&self, peer: &Peer, known: Option<Found>) -> Option<Found> {
        if known.is_some() {
            return known;
        }
        loop {
            consume_budget().await;
            let cid = peer.ledger.take()?;
            let Some((name, parsed)) = Cid::from_bytes(&cid).ok().and_then(|cid| Some((*cid.multihash()?, cid))) else {
                return Some(Found { cid, shared: None });
            };
            match self.share.length(name).await {
                Ok(length) => {
                    return Some(Found { cid, shared: length.map(|length| Shared { cid: parsed, name, length }) });
                }
                Err(error) => {
                    if let Some(want) = peer.ledger.finish(&cid) {
                        unread(peer, cid, want, &error);
                    }
                }
            }
        }
    }

    /// The store checks checksums, and the peer hashes the bytes.
    async fn read(&self, peer: &Peer, blocks: Vec<(Bytes, Want, Shared)>) -> Vec<Payload> {
        let batch =
            self.share.node.batch(blocks.iter().map(|(.., block)| block.name).collect(), Consistency::Local).await;
        let read = async |place| batch.as_ref().map_err(Clone::clone)?.read_vouched(place).await;
        let read = join_all((0..blocks.len()).map(read)).await;
        let payloads = blocks.into_iter().zip(read).filter_map(|((cid, want, block), read)| {
            Payload::of(&block.cid, read.map_err(|error| unread(peer, cid, want, &error)).ok()??.bytes().clone())
        });
        payloads.collect()
    }
}

/// A block that can't be read gets no answer for now, since DONT_HAVE would be false.
fn unread(peer: &Peer, cid: Bytes, want: Want, error: &ReadError) {
    debug!(error = error as &dyn core::error::Error, "wanted_block_unread");
    peer.ledger.defer(cid, want);
}

const CROWDED_TIME_MAX: Duration = Duration::from_secs(10);

const CROWD_LOOK_PERIOD: Duration = Duration::from_millis(500);

const ROOM_BYTES: usize = 64 << 20;

/// The bytes of blocks in a message. A longer block has a separate message. Helia waits only 5 s for a whole message.
const MESSAGE_BYTES: usize = 128 << 10;

const ANSWERS_MAX: usize = 256;

/// A block up to this length is sent in place of HAVE.
const SMALL_BYTES_MAX: usize = 1_024;
