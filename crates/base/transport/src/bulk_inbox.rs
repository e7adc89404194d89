//! The receiving end of a bulk lane: buffers received transfers until the consumer takes them, up to a byte budget per
//! peer.
//!
//! For authors of a transport: the inbox meets requirement 5 of [`Transport`](crate::Transport). A transport reserves
//! budget for a transfer *before* reading it, so the buffered bytes never exceed the budget.

use core::panic::RefUnwindSafe;
use core::pin::pin;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use crate::bulk::Bulk;
use crate::peer::Peer;

/// The queue of bulk transfers received from all peers, waiting for the consumer.
#[derive(Debug)]
pub struct BulkInbox {
    shared: Arc<SharedBulkInbox>,
}

/// Limits how many bytes of one peer's bulk transfers may be buffered.
///
/// All connections of the peer, past and present, share the budget, so that a flapping peer gets no more than a steady
/// peer.
#[derive(Clone, Debug)]
pub struct BulkBudget {
    inbox: Arc<SharedBulkInbox>,
    peer: Peer,
    budget: Arc<Semaphore>,
}

/// The part of a peer's receive buffer budget that is reserved for one bulk transfer. It is released once the consumer
/// has taken the transfer from the inbox.
#[derive(Debug)]
pub struct BulkBudgetReservation {
    inbox: Arc<SharedBulkInbox>,
    peer: Peer,
    budget: OwnedSemaphorePermit,
}

impl BulkInbox {
    /// Creates an empty inbox that buffers up to `peer_bytes_max` bytes of transfers per peer. A larger transfer is
    /// accepted when it is the peer's only one.
    #[must_use]
    pub fn new(peer_bytes_max: u32) -> Self {
        let state = BulkInboxState { queue: VecDeque::new(), budgets: BTreeMap::new(), closed: false };
        let peer_bytes_max = peer_bytes_max.max(1);
        Self { shared: Arc::new(SharedBulkInbox { state: Mutex::new(state), arrived: Notify::new(), peer_bytes_max }) }
    }

    /// Returns the buffer budget of `peer`, which all its connections share.
    #[must_use]
    pub fn budget(&self, peer: Peer) -> BulkBudget {
        let bytes_max = self.shared.peer_bytes_max as usize;
        let budget = Arc::clone(
            self.shared.state.lock().budgets.entry(peer.node).or_insert_with(|| Arc::new(Semaphore::new(bytes_max))),
        );
        BulkBudget { inbox: Arc::clone(&self.shared), peer, budget }
    }

    /// The next transfer; `None` once the inbox is closed. Cancel-safe.
    pub async fn receive(&self) -> Option<(Peer, Bulk)> {
        loop {
            let mut arrived = pin!(self.shared.arrived.notified());
            arrived.as_mut().enable();
            {
                let mut state = self.shared.state.lock();
                if state.closed {
                    return None;
                }
                if let Some(item) = state.queue.pop_front() {
                    if !state.queue.is_empty() {
                        self.shared.arrived.notify_one();
                    }
                    return Some((item.peer, item.bulk));
                }
            }
            arrived.await;
        }
    }

    /// Closes the inbox: discards the queued transfers, and any that are delivered later.
    pub fn close(&self) {
        let mut state = self.shared.state.lock();
        state.closed = true;
        state.queue.clear();
        drop(state);
        self.shared.arrived.notify_waiters();
    }
}

impl BulkBudget {
    /// Reserves `bytes` of the budget, waiting until they are available. Callers are served in order of arrival.
    ///
    /// A transfer larger than the whole budget waits until no other transfer holds any of the budget. Cancel-safe; a
    /// transport stops waiting when the connection ends.
    pub async fn admit(&self, bytes: usize) -> BulkBudgetReservation {
        let budget = Arc::clone(&self.budget).acquire_many_owned(self.charge(bytes)).await;
        self.slot(budget.expect("a budget's semaphore is never closed"))
    }

    /// As [`admit`](Self::admit), but returns `None` instead of waiting.
    #[must_use]
    pub fn try_admit(&self, bytes: usize) -> Option<BulkBudgetReservation> {
        Arc::clone(&self.budget).try_acquire_many_owned(self.charge(bytes)).ok().map(|budget| self.slot(budget))
    }

    fn charge(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).clamp(1, self.inbox.peer_bytes_max)
    }

    fn slot(&self, budget: OwnedSemaphorePermit) -> BulkBudgetReservation {
        BulkBudgetReservation { inbox: Arc::clone(&self.inbox), peer: self.peer, budget }
    }
}

impl BulkBudgetReservation {
    /// Hands the transfer to the consumer.
    pub fn deliver(self, bulk: Bulk) {
        let mut state = self.inbox.state.lock();
        if state.closed {
            return;
        }
        state.queue.push_back(QueuedBulkTransfer { peer: self.peer, bulk, _permit: self.budget });
        drop(state);
        self.inbox.arrived.notify_one();
    }
}

#[derive(Debug)]
struct SharedBulkInbox {
    state: Mutex<BulkInboxState>,
    arrived: Notify,
    peer_bytes_max: u32,
}

// Every mutation leaves the inbox consistent, so the inbox stays usable after a panic.
impl RefUnwindSafe for SharedBulkInbox {}

#[derive(Debug)]
struct BulkInboxState {
    queue: VecDeque<QueuedBulkTransfer>,
    budgets: BTreeMap<NodeId, Arc<Semaphore>>,
    closed: bool,
}

#[derive(Debug)]
struct QueuedBulkTransfer {
    peer: Peer,
    bulk: Bulk,
    _permit: OwnedSemaphorePermit,
}
