//! Answers the wants of one peer. Each peer has a task of its own, so a stalled reader delays nobody else.

use std::sync::Arc;

use blockraft_blocks::{Cid, Multihash};
use blockraft_node::{Consistency, ReadError};
use bytes::Bytes;
use futures::future::{join, join_all};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::coop::consume_budget;
use tracing::debug;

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
                match outlet.send(&message.frame).await {
                    Ok(()) => self.counters.change(|status| {
                        status.served_blocks += message.blocks;
                        status.served_bytes += message.block_bytes;
                    }),
                    Err(error) => {
                        debug!(peer = %peer.id, %error, "answer_not_sent");
                        peer.ledger.clear();
                        drop(outgoing.try_recv());
                    }
                }
            }
        };
        join(reading, sending).await;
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
                        blocks.push(shared);
                    }
                    (Some(_), Some(_)) => presences.push(Presence { cid: found.cid, is_absent: false }),
                    (Some(want), None) if want.wants_absence => {
                        presences.push(Presence { cid: found.cid, is_absent: true });
                    }
                    _ => {}
                }
            }
            if presences.is_empty() && blocks.is_empty() {
                peer.ledger.changed.notified().await;
                continue;
            }
            let _room = Arc::clone(&self.room).acquire_many_owned(bytes as u32).await.ok(); // less than a message
            let blocks = self.read(&blocks).await.unwrap_or_else(|error| unread(&error));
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
                    peer.ledger.finish(&cid);
                    unread::<()>(&error);
                }
            }
        }
    }

    /// The store checks its checksums, and a peer names a block by hashing it.
    async fn read(&self, blocks: &[Shared]) -> Result<Vec<Payload>, ReadError> {
        let batch = self.share.node.batch(blocks.iter().map(|block| block.name).collect(), Consistency::Local).await?;
        let read = join_all((0..blocks.len()).map(|place| batch.read_vouched(place))).await;
        let payloads = blocks.iter().zip(read).filter_map(|(block, read)| {
            Payload::of(&block.cid, read.unwrap_or_else(|error| unread(&error))?.bytes().clone())
        });
        Ok(payloads.collect())
    }
}

/// A block that can't be read gets no answer, since DONT_HAVE would be false.
fn unread<T: Default>(error: &ReadError) -> T {
    debug!(error = error as &dyn core::error::Error, "wanted_block_unread");
    T::default()
}

const ROOM_BYTES: usize = 64 << 20;

/// The bytes of blocks in a message. A longer block has a message of its own.
const MESSAGE_BYTES: usize = 512 << 10;

const ANSWERS_MAX: usize = 256;

/// A block up to this length is sent in place of HAVE.
const SMALL_BYTES_MAX: usize = 1_024;
