//! Reads the streams of peers, within bounds that no peer can move.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid};
use bytes::Bytes;
use futures::{AsyncRead, AsyncReadExt};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tracing::debug;

use crate::bitswap::message::{MESSAGE_BYTES_MAX, Message, Payload};
use crate::bitswap::peer::Peer;
use crate::bitswap::room::crowded;
use crate::bitswap::wants::Received;
use crate::counters::Counters;

#[derive(Debug)]
pub(crate) struct Inbox {
    counters: Arc<Counters>,
    /// The bytes of blocks, from reception to storage.
    pub(crate) blocks_room: Arc<Semaphore>,
    /// The bytes of long messages from peers of which this node wants nothing.
    strangers_room: Arc<Semaphore>,
}

impl Inbox {
    pub(crate) fn new(counters: Arc<Counters>) -> Self {
        let room = |bytes| Arc::new(Semaphore::new(bytes));
        Self { counters, blocks_room: room(BLOCKS_ROOM_BYTES), strangers_room: room(STRANGERS_ROOM_BYTES) }
    }

    /// Takes the messages of a stream, until the end or the first fault.
    pub(crate) async fn read(&self, peer: &Peer, mut stream: impl AsyncRead + Unpin) {
        loop {
            match self.next(peer, &mut stream).await {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    debug!(peer = %peer.id, %error, "refused_bitswap_message");
                    return self.counters.change(|status| status.bad_messages += 1);
                }
                Err(_) => return,
            }
        }
    }

    async fn next(&self, peer: &Peer, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let length = timeout(IDLE_TIME_MAX, read_length(stream)).await??;
        let (is_long, is_stranger) = (SHORT_BYTES_MAX < length, peer.wants.is_empty());
        let reading = if is_long { &peer.reading_long } else { &peer.reading_short };
        let (_reading, mut room) = if is_stranger {
            // A wait would keep the stream's window in memory.
            let own = reading.try_acquire_many(permits(length)).map_err(io::Error::other)?;
            let room = is_long.then(|| Arc::clone(&self.strangers_room).try_acquire_many_owned(permits(length)));
            (own, room.transpose().map_err(io::Error::other)?)
        } else {
            let own = reading.acquire_many(permits(length)).await.map_err(io::Error::other)?;
            (own, if is_long { self.room_for_blocks(peer, length).await } else { None })
        };
        let bytes = tokio::select! {
            biased;
            bytes = timeout(MESSAGE_TIME_MAX, read_body(peer, stream, length)) => bytes??,
            () = crowded(&self.blocks_room), if is_long && !is_stranger => {
                debug!(peer = %peer.id, length, "dropped_slow_sender");
                peer.is_stalled.store(true, Ordering::Relaxed);
                return Err(io::ErrorKind::TimedOut.into());
            }
        };
        let message = Message::read(bytes.into()).ok_or_else(|| invalid("the message is malformed"))?;
        if room.is_none() && !message.blocks.is_empty() && !peer.wants.is_empty() {
            room = self.room_for_blocks(peer, length).await;
        }
        self.take(peer, message, room.map(Arc::new));
        Ok(())
    }

    /// The wait doesn't count as the peer's silence. Only the peer's end cancels the wait.
    async fn room_for_blocks(&self, peer: &Peer, length: usize) -> Option<OwnedSemaphorePermit> {
        peer.held_up.fetch_add(1, Ordering::Relaxed);
        let room = Arc::clone(&self.blocks_room).acquire_many_owned(permits(length)).await;
        *peer.heard.lock() = Instant::now();
        peer.held_up.fetch_sub(1, Ordering::Relaxed);
        room.ok()
    }

    fn take(&self, peer: &Peer, message: Message, room: Option<Arc<OwnedSemaphorePermit>>) {
        if let Some(wantlist) = message.wantlist {
            peer.ledger.update(wantlist);
        }
        let is_wanted = |payload: Payload| {
            let Some(code) = payload.hash_code().filter(|_| !peer.wants.is_empty()) else { return false };
            // The node keeps small blocks for a while, and a slice would keep the whole message.
            let data =
                if payload.data.len() < COPIED_BELOW { Bytes::copy_from_slice(&payload.data) } else { payload.data };
            peer.wants.deliver(Received { block: Block::hash(code, data), room: room.clone() })
        };
        let count = message.blocks.len();
        let dropped = message.blocks.into_iter().map(is_wanted).filter(|is_wanted| !is_wanted).count();
        if dropped < count {
            *peer.delivered.lock() = Instant::now();
        }
        if 0 < dropped {
            self.counters.change(|status| status.dropped_blocks += dropped as u64);
        }
        for presence in message.presences {
            if let Ok(cid) = Cid::from_bytes(&presence.cid) {
                peer.wants.tell(&cid, presence.is_absent);
            }
        }
    }
}

async fn read_length(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    let mut length = 0;
    for shift in [0, 7, 14, 21] {
        let mut byte = [0];
        stream.read_exact(&mut byte).await?;
        let [byte] = byte;
        length |= usize::from(byte & 0x7f) << shift;
        if MESSAGE_BYTES_MAX < length {
            break;
        }
        if byte < 0x80 {
            return Ok(length);
        }
    }
    Err(invalid("the message is too long"))
}

async fn read_body(peer: &Peer, stream: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    for part in bytes.chunks_mut(PART_BYTES) {
        timeout(PART_TIME_MAX, stream.read_exact(part)).await??;
        *peer.heard.lock() = Instant::now();
    }
    Ok(bytes)
}

const fn permits(length: usize) -> u32 {
    length as u32 // at most a message
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

pub(crate) const BLOCKS_ROOM_BYTES: usize = 64 << 20;

const STRANGERS_ROOM_BYTES: usize = 16 << 20;

/// A message up to this length is read within its peer's own room, which a whole ledger of wants fits into. The load of
/// other peers holds wants up only behind the same peer's short blocks.
const SHORT_BYTES_MAX: usize = 64 << 10;

const COPIED_BELOW: usize = 64 << 10;

/// A sender that takes longer for a part counts as stalled.
const PART_BYTES: usize = 64 << 10;

const PART_TIME_MAX: Duration = Duration::from_secs(10);

const MESSAGE_TIME_MAX: Duration = Duration::from_secs(120);

/// Kubo keeps a stream of wants open, and opens another when needed.
const IDLE_TIME_MAX: Duration = Duration::from_secs(300);
