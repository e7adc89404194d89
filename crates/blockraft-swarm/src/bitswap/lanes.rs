//! The memory for blocks that are being sent to peers. Fast and slow readers have separate budgets (lanes), so slow
//! readers delay only each other.
//!
//! A reader is slow if it takes over a second to read a message. While the slow lane (at most 64 MiB) is full, a reader
//! that takes another 10 s is disconnected.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_node::internal::{MemoryBudget, MemoryReservation, ReclaimableValue};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use crate::bitswap::message::MESSAGE_BYTES_MAX;
use crate::bitswap::peer::BitswapPeer;
use crate::bitswap::shared_budget::crowded;

#[derive(Debug)]
pub(crate) struct BitswapSendLanes {
    budget: MemoryBudget,
    lane_bytes: usize,
    quick: Arc<Semaphore>,
    slow: Arc<Semaphore>,
}

/// The memory reserved for one outgoing message, in the peer's own send budget and in the fast or slow lane.
pub(crate) struct SendPermit {
    _own: Option<OwnedSemaphorePermit>,
    lane: Option<OwnedSemaphorePermit>,
    _reservation: ReclaimableValue<MemoryReservation>,
}

impl BitswapSendLanes {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        // Make each lane's size in bytes odd, so that blocks of the usual sizes never fill it exactly. Zero free
        // permits then means that a message is waiting for the lane, which is how contention is detected.
        let lane_bytes = (budget.total() / 8).clamp(2 * MESSAGE_BYTES_MAX, LANE_BYTES_MAX) | 1;
        let lane = || Arc::new(Semaphore::new(lane_bytes));
        Self { budget, lane_bytes, quick: lane(), slow: lane() }
    }

    /// Waits until there is memory for the blocks of one message.
    pub(crate) async fn acquire(&self, peer: &BitswapPeer, bytes: u32) -> SendPermit {
        let is_slow = || peer.reads_slowly.load(Ordering::Relaxed);
        if is_slow() || self.quick.available_permits() < self.lane_bytes / 2 || self.budget.spare() < bytes as usize {
            // The peer is slow or memory is short, so first wait until the peer's earlier messages are sent. Only a
            // message that is being sent can move to the slow lane, so messages that are prepared in advance must never
            // fill a lane.
            drop(peer.sending.acquire_many(MESSAGE_BYTES_MAX as u32).await);
        }
        let _own = Arc::clone(&peer.sending).acquire_many_owned(bytes).await.ok();
        let lane = if is_slow() { &self.slow } else { &self.quick };
        let lane = Arc::clone(lane).acquire_many_owned(bytes).await.ok();
        SendPermit { _own, lane, _reservation: self.budget.reserve(bytes as usize).await.park() }
    }

    /// Runs `send`, and records whether the peer reads slowly. Fails with `TimedOut` if the send takes too long while
    /// other messages wait for memory.
    pub(crate) async fn carry(
        &self,
        peer: &BitswapPeer,
        mut permit: SendPermit,
        send: impl Future<Output = io::Result<()>>,
    ) -> io::Result<()> {
        let Some(held) = permit.lane.as_mut().filter(|held| held.num_permits() > 0) else { return send.await };
        let begun = Instant::now();
        let sent = tokio::select! {
            sent = send => sent,
            () = self.make_way(held) => Err(io::ErrorKind::TimedOut.into()),
        };
        peer.reads_slowly.store(begun.elapsed() >= QUICK_TIME_MAX, Ordering::Relaxed);
        sent
    }

    /// Moves a message's permit to the slow lane once sending has taken too long. Resolves only if the send must be
    /// aborted to free memory for other messages.
    async fn make_way(&self, held: &mut OwnedSemaphorePermit) {
        if Arc::ptr_eq(held.semaphore(), &self.quick) {
            sleep(QUICK_TIME_MAX).await;
            let bytes = held.num_permits() as u32;
            tokio::select! {
                Ok(slow) = Arc::clone(&self.slow).acquire_many_owned(bytes) => *held = slow,
                () = crowded(&self.quick) => return,
            }
        }
        crowded(&self.slow).await;
    }
}

const LANE_BYTES_MAX: usize = 64 << 20;

const QUICK_TIME_MAX: Duration = Duration::from_secs(1);
