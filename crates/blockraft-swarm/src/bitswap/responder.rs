//! Responds to the wants of one peer. Each peer has a separate task.

use core::sync::atomic::Ordering;
use std::sync::Arc;

use blockraft_blocks::{Cid, Multihash};
use blockraft_node::{Consistency, Node, ReadError};
use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::task::coop::consume_budget;
use tokio_util::task::AbortOnDropHandle;
use tracing::debug;

use crate::bitswap::lanes::{BitswapSendLanes, SendPermit};
use crate::bitswap::ledger::Want;
use crate::bitswap::message::{BitswapMessage, BlockPayload, BlockPresence};
use crate::bitswap::outbound_stream::OutboundStream;
use crate::bitswap::peer::BitswapPeer;
use crate::counters::SwarmCounters;
use crate::share::BlockSharingPolicy;

#[derive(Debug)]
pub(crate) struct WantResponder {
    share: BlockSharingPolicy,
    counters: Arc<SwarmCounters>,
    lanes: BitswapSendLanes,
}

/// A peer's want, with the result of looking up its block.
struct ResolvedWant {
    cid: Bytes,
    /// The wanted block; `None` if this node doesn't have it or doesn't share it.
    shared: Option<SharedBlock>,
}

struct SharedBlock {
    cid: Cid,
    name: Multihash,
    length: usize,
}

/// An outgoing message whose blocks have been chosen, but not yet read from the store.
struct PlannedMessage {
    presences: Vec<BlockPresence>,
    blocks: Vec<(Bytes, Want, SharedBlock)>,
    bytes: usize,
}

struct OutgoingMessage {
    frame: Vec<u8>,
    blocks: u64,
    block_bytes: u64,
    permit: SendPermit,
}

impl WantResponder {
    pub(crate) fn new(share: BlockSharingPolicy, counters: Arc<SwarmCounters>) -> Self {
        let lanes = BitswapSendLanes::new(share.node.memory_budget().clone());
        Self { share, counters, lanes }
    }

    /// Responds to the wants of `peer` until a send fails. While one message is sent, the blocks for the next ones are
    /// read concurrently.
    pub(crate) async fn serve(&self, peer: &Arc<BitswapPeer>) {
        let (ready, mut outgoing) = mpsc::channel(MESSAGES_AHEAD);
        let reading = async {
            let mut next = None;
            while let Ok(slot) = ready.reserve().await {
                let planned = self.plan(peer, &mut next).await;
                let permit = self.lanes.acquire(peer, planned.bytes as u32).await; // less than a message
                let read = planned.read(self.share.node.clone(), Arc::clone(peer), permit);
                slot.send(AbortOnDropHandle::new(tokio::spawn(read)));
            }
        };
        let sending = async {
            let mut outbound = OutboundStream::to(peer);
            while let Some(Ok(message)) = outbound.idle(async { Some(outgoing.recv().await?.await) }).await {
                if let Err(error) = self.lanes.carry(peer, message.permit, outbound.send(&message.frame)).await {
                    debug!(peer = %peer.id, %error, "answer_not_sent");
                    // Mark the peer as stalled, which disconnects it. No want is lost: after reconnecting, the peer
                    // sends all wants again.
                    return peer.is_stalled.store(true, Ordering::Relaxed);
                }
                self.counters.change(|status| {
                    status.served_blocks += message.blocks;
                    status.served_bytes += message.block_bytes;
                });
                if message.blocks > 0 {
                    peer.note_served();
                }
            }
        };
        tokio::select! {
            () = reading => {}
            () = sending => {}
        }
    }

    /// Waits for wants, and plans a message with as many responses as fit. The first want that doesn't fit is left in
    /// `next` for the following message.
    async fn plan(&self, peer: &BitswapPeer, next: &mut Option<ResolvedWant>) -> PlannedMessage {
        loop {
            let mut presences = Vec::new();
            let mut blocks = Vec::new();
            let mut bytes = 0;
            while presences.len() + blocks.len() < RESPONSES_MAX
                && let Some(found) = self.next_want(peer, next.take()).await
            {
                let length = found.shared.as_ref().map_or(0, |shared| shared.length);
                if !(presences.is_empty() && blocks.is_empty()) && bytes + length > MESSAGE_BYTES {
                    *next = Some(found);
                    break;
                }
                match (peer.ledger.finish(&found.cid), found.shared) {
                    (Some(want), Some(shared)) if want.wants_block || length <= SMALL_BYTES_MAX => {
                        bytes += length;
                        peer.ledger.note_sent(found.cid.clone());
                        blocks.push((found.cid, want, shared));
                    }
                    (Some(_), Some(_)) => presences.push(BlockPresence { cid: found.cid, is_absent: false }),
                    (Some(want), None) => {
                        presences.extend(
                            want.wants_absence.then(|| BlockPresence { cid: found.cid.clone(), is_absent: true }),
                        );
                        peer.ledger.defer(found.cid, want);
                    }
                    (None, _) => {}
                }
            }
            if !(presences.is_empty() && blocks.is_empty()) {
                return PlannedMessage { presences, blocks, bytes };
            }
            peer.ledger.news().await;
        }
    }

    async fn next_want(&self, peer: &BitswapPeer, known: Option<ResolvedWant>) -> Option<ResolvedWant> {
        if known.is_some() {
            return known;
        }
        loop {
            consume_budget().await;
            let cid = peer.ledger.take()?;
            let Some((name, parsed)) = Cid::from_bytes(&cid).ok().and_then(|cid| Some((*cid.multihash()?, cid))) else {
                return Some(ResolvedWant { cid, shared: None });
            };
            match self.share.length(name).await {
                Ok(length) => {
                    return Some(ResolvedWant {
                        cid,
                        shared: length.map(|length| SharedBlock { cid: parsed, name, length }),
                    });
                }
                Err(error) => {
                    if let Some(want) = peer.ledger.finish(&cid) {
                        unread(peer, cid, want, &error);
                    }
                }
            }
        }
    }
}

impl PlannedMessage {
    /// Reads the planned blocks, and encodes the message. The blocks aren't hashed here, because the store verifies
    /// their checksums and the peer hashes them.
    async fn read(self, node: Node, peer: Arc<BitswapPeer>, permit: SendPermit) -> OutgoingMessage {
        let batch = node.batch(self.blocks.iter().map(|(.., block)| block.name).collect(), Consistency::Local).await;
        let read = async |slot| batch.as_ref().map_err(Clone::clone)?.read_vouched(slot).await;
        let read = join_all((0..self.blocks.len()).map(read)).await;
        let payloads = self.blocks.into_iter().zip(read).filter_map(|((cid, want, block), read)| {
            BlockPayload::of(&block.cid, read.map_err(|error| unread(&peer, cid, want, &error)).ok()??.bytes().clone())
        });
        let message = BitswapMessage { wantlist: None, blocks: payloads.collect(), presences: self.presences };
        let block_bytes = message.blocks.iter().map(|block| block.data.len() as u64).sum();
        OutgoingMessage { frame: message.frame(), blocks: message.blocks.len() as u64, block_bytes, permit }
    }
}

/// Handles a wanted block that couldn't be read: defers the want without responding, since DONT_HAVE would be untrue.
fn unread(peer: &BitswapPeer, cid: Bytes, want: Want, error: &ReadError) {
    debug!(error = error as &dyn core::error::Error, "wanted_block_unread");
    peer.ledger.defer(cid, want);
}

/// The maximum total size of the blocks in one message; a larger block is sent alone. It is small because Helia waits
/// only 5 s for a complete message.
const MESSAGE_BYTES: usize = 128 << 10;

const MESSAGES_AHEAD: usize = 8;

const RESPONSES_MAX: usize = 256;

/// The maximum size of a block that is sent directly in response to a want-have, instead of HAVE.
const SMALL_BYTES_MAX: usize = 1_024;
