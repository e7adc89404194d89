//! Reads the streams of peers, within memory and time limits that no peer can exceed.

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

use crate::bitswap::message::{BitswapMessage, BlockPayload, MESSAGE_BYTES_MAX};
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::receive_budget::{ReceiveBudget, permits};
use crate::bitswap::wants::ReceivedBlock;
use crate::counters::SwarmCounters;

#[derive(Debug)]
pub(crate) struct BitswapInbox {
    counters: Arc<SwarmCounters>,
    /// The memory budget for blocks, from their arrival until they are stored.
    pub(crate) blocks_budget: Arc<Semaphore>,
    pub(crate) receive_budget: Arc<ReceiveBudget>,
    /// The memory budget for long messages from peers that this node wants nothing from.
    unknown_peers_budget: Arc<Semaphore>,
}

impl BitswapInbox {
    pub(crate) fn new(counters: Arc<SwarmCounters>) -> Self {
        let budget = |bytes| Arc::new(Semaphore::new(bytes));
        let blocks_budget = budget(BLOCKS_BUDGET_BYTES);
        let receive_budget = Arc::new(ReceiveBudget::new(Arc::clone(&blocks_budget)));
        Self { counters, blocks_budget, receive_budget, unknown_peers_budget: budget(UNKNOWN_PEERS_BUDGET_BYTES) }
    }

    /// Processes the messages of a stream, until its end or the first error.
    pub(crate) async fn read(&self, peer: &BitswapPeer, mut stream: impl AsyncRead + Unpin) {
        loop {
            match self.next(peer, &mut stream).await {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    debug!(peer = %peer.id, %error, "refused_bitswap_message");
                    return self.counters.change(|status| status.bad_messages += 1);
                }
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                    debug!(peer = %peer.id, "dropped_slow_sender");
                    return peer.is_stalled.store(true, Ordering::Relaxed);
                }
                Err(_) => return,
            }
        }
    }

    async fn next(&self, peer: &BitswapPeer, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let length = timeout(IDLE_TIME_MAX, read_length(stream)).await??;
        let is_long = length > SHORT_BYTES_MAX;
        let is_unknown_peer = peer.wants.is_empty();
        let reading = if is_long { &peer.reading_long } else { &peer.reading_short };
        let _reading = if is_unknown_peer {
            // This node wants nothing from the peer, so fail if the peer's read budget is used up. Waiting for the
            // budget would keep the stream's receive window in memory.
            reading.try_acquire_many(permits(length)).map_err(io::Error::other)?
        } else {
            reading.acquire_many(permits(length)).await.map_err(io::Error::other)?
        };
        let body = if is_long && !is_unknown_peer {
            self.receive_budget.read(stream, length, &peer.liveness).await.map(|(bytes, budget)| (bytes, Some(budget)))
        } else {
            let budget =
                is_long.then(|| Arc::clone(&self.unknown_peers_budget).try_acquire_many_owned(permits(length)));
            let budget = budget.transpose().map_err(io::Error::other)?;
            read_body(peer, stream, length).await.map(|bytes| (bytes, budget))
        };
        let whole =
            body.and_then(|body| (body.0.len() == length).then_some(body).ok_or(io::ErrorKind::UnexpectedEof.into()));
        let (bytes, mut budget) =
            whole.inspect_err(|error| debug!(peer = %peer.id, length, %error, "lost_bitswap_message"))?;
        let message = BitswapMessage::read(bytes.into()).ok_or_else(|| invalid("the message is malformed"))?;
        if budget.is_none() && !message.blocks.is_empty() && !peer.wants.is_empty() {
            // Mark the message as still arriving, so that the wait for memory isn't counted against the peer's response
            // timeout.
            let _arrival = peer.liveness.arrival();
            budget = Some(self.receive_budget.reserve(length).await?);
        }
        self.take(peer, message, budget.map(Arc::new));
        Ok(())
    }

    fn take(&self, peer: &BitswapPeer, message: BitswapMessage, budget: Option<Arc<OwnedSemaphorePermit>>) {
        if let Some(wantlist) = message.wantlist {
            peer.ledger.update(wantlist);
        }
        let is_wanted = |payload: BlockPayload| {
            let Some(code) = payload.hash_code().filter(|_| !peer.wants.is_empty()) else { return false };
            // Copy a small block: the node retains it for a while, and a slice would keep the whole message in memory.
            let data =
                if payload.data.len() < COPIED_BELOW { Bytes::copy_from_slice(&payload.data) } else { payload.data };
            peer.wants.deliver(ReceivedBlock { block: Block::hash(code, data), permit: budget.clone() })
        };
        let count = message.blocks.len();
        let dropped = message.blocks.into_iter().map(is_wanted).filter(|is_wanted| !is_wanted).count();
        if dropped < count {
            *peer.liveness.delivered.lock() = Instant::now();
        }
        if dropped > 0 {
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
        if length > MESSAGE_BYTES_MAX {
            break;
        }
        if byte < 0x80 {
            return Ok(length);
        }
    }
    Err(invalid("the message is too long"))
}

async fn read_body(peer: &BitswapPeer, stream: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let filled = timeout(MESSAGE_TIME_MAX, peer.liveness.fill(stream, &mut bytes, |_| {})).await??;
    bytes.truncate(filled);
    Ok(bytes)
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

pub(crate) const BLOCKS_BUDGET_BYTES: usize = 64 << 20;

const UNKNOWN_PEERS_BUDGET_BYTES: usize = 16 << 20;

/// The maximum size of a short message. Short messages use a per-peer memory budget, which fits a full wantlist. So
/// load from other peers delays a peer's wants only if they are queued behind short block messages from the same peer.
const SHORT_BYTES_MAX: usize = 64 << 10;

const COPIED_BELOW: usize = 64 << 10;

/// The timeout for reading a message that is short, or from a peer that this node wants nothing from.
const MESSAGE_TIME_MAX: Duration = Duration::from_secs(120);

/// How long an incoming stream may be idle between messages before it is dropped. Kubo leaves its stream of wants open,
/// and opens a new one when needed.
const IDLE_TIME_MAX: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;
    use futures::FutureExt;

    use super::{MESSAGE_BYTES_MAX, read_length};

    #[test]
    fn mutated_length_prefixes_stay_within_the_message_limit() {
        check_parser(&[&b"\x05"[..], b"\xac\x02", b"\x80\x80\x80\x02"], |bytes| {
            let Ok(length) = read_length(&mut &*bytes).now_or_never().unwrap() else { return false };
            assert!(length <= MESSAGE_BYTES_MAX && prost::decode_length_delimiter(bytes) == Ok(length));
            true
        });
    }
}
