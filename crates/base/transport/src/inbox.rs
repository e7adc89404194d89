//! The receiving end of a control lane: a bounded queue per peer, with events and frames in a single sequence.
//!
//! For authors of a transport: the inbox meets requirements 2 and 3 of [`Transport`](crate::Transport). A connection
//! [`open`](Inbox::open)s a [`FrameSender`] once the peer is authenticated. Dropping the sender disconnects the peer,
//! and opening another connection of the same node ends the first.

use core::panic::RefUnwindSafe;
use core::pin::pin;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, TryAcquireError};

use crate::peer::Peer;
use crate::transport::Incoming;

/// The queue of connection events and frames from all peers, in order of arrival.
#[derive(Debug)]
pub struct Inbox {
    shared: Arc<SharedInbox>,
}

/// The handle with which a connection puts frames into an [`Inbox`]; dropping it disconnects the peer.
#[derive(Debug)]
pub struct FrameSender {
    inbox: Arc<SharedInbox>,
    peer: Peer,
    number: u64,
    budget: Arc<Semaphore>,
}

/// Why [`FrameSender::offer`] dropped a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum FrameOfferError {
    /// The peer's receive queue is full, because the consumer hasn't taken earlier frames.
    #[error("the receive queue for this peer is full")]
    Full,
    /// A newer connection from the same node has replaced this one, or the inbox is closed.
    #[error(transparent)]
    Ended(#[from] ConnectionEndedError),
}

/// The error for a connection that a newer connection from the same node has replaced, or whose inbox is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the connection has ended")]
pub struct ConnectionEndedError;

impl Inbox {
    /// Creates an empty inbox that buffers up to `peer_bytes_max` bytes of frames per peer.
    ///
    /// Each frame is charged its length plus [`FRAME_OVERHEAD_BYTES`], so that the number of empty frames is limited
    /// too. A frame of any size fits into an empty queue.
    #[must_use]
    pub fn new(peer_bytes_max: u32) -> Self {
        let state =
            InboxState { queue: VecDeque::new(), connections: BTreeMap::new(), connections_opened: 0, closed: false };
        let peer_bytes_max = peer_bytes_max.max(FRAME_OVERHEAD_BYTES);
        Self { shared: Arc::new(SharedInbox { state: Mutex::new(state), arrived: Notify::new(), peer_bytes_max }) }
    }

    /// Queues a `Connected` event for `peer`, and returns the sender for its frames. An existing connection from the
    /// same node is ended first.
    #[must_use]
    pub fn open(&self, peer: Peer) -> FrameSender {
        let budget = Arc::new(Semaphore::new(self.shared.peer_bytes_max as usize));
        let mut state = self.shared.state.lock();
        state.connections_opened += 1;
        let number = state.connections_opened;
        if state.closed {
            budget.close();
        } else {
            state.end(peer.node);
            state.connections.insert(peer.node, LiveConnection { number, budget: Arc::clone(&budget) });
            state.queue.push_back(InboxItem { connection: number, incoming: Incoming::Connected(peer), _permit: None });
        }
        drop(state);
        self.shared.arrived.notify_one();
        FrameSender { inbox: Arc::clone(&self.shared), peer, number, budget }
    }

    /// The next event or frame; `None` once the inbox is closed. Cancel-safe.
    pub async fn receive(&self) -> Option<Incoming> {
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
                    return Some(item.incoming);
                }
            }
            arrived.await;
        }
    }

    /// Ends all connections and drops all waiting events and frames.
    pub fn close(&self) {
        let mut state = self.shared.state.lock();
        state.closed = true;
        state.queue.clear();
        for live in core::mem::take(&mut state.connections).into_values() {
            live.budget.close();
        }
        drop(state);
        self.shared.arrived.notify_waiters();
    }
}

impl FrameSender {
    /// The peer of the connection.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        self.peer
    }

    /// Queues a frame, waiting until there is space in the queue.
    ///
    /// Cancel-safe: a dropped call queues no frame.
    ///
    /// # Errors
    ///
    /// [`ConnectionEndedError`]: the connection was replaced or the inbox closed, so the connection should close.
    pub async fn deliver(&self, frame: Bytes) -> Result<(), ConnectionEndedError> {
        let budget =
            Arc::clone(&self.budget).acquire_many_owned(self.charge(&frame)).await.map_err(|_| ConnectionEndedError)?;
        self.queue(frame, budget)
    }

    /// Queues a frame, or drops it if the queue is full.
    ///
    /// # Errors
    ///
    /// [`FrameOfferError`] gives the reason for a drop.
    pub fn offer(&self, frame: Bytes) -> Result<(), FrameOfferError> {
        let budget =
            Arc::clone(&self.budget).try_acquire_many_owned(self.charge(&frame)).map_err(|error| match error {
                TryAcquireError::NoPermits => FrameOfferError::Full,
                TryAcquireError::Closed => FrameOfferError::Ended(ConnectionEndedError),
            })?;
        Ok(self.queue(frame, budget)?)
    }

    fn queue(&self, frame: Bytes, budget: OwnedSemaphorePermit) -> Result<(), ConnectionEndedError> {
        let mut state = self.inbox.state.lock();
        if state.connections.get(&self.peer.node).is_none_or(|live| live.number != self.number) {
            return Err(ConnectionEndedError);
        }
        let incoming = Incoming::Message { from: self.peer, frame };
        state.queue.push_back(InboxItem { connection: self.number, incoming, _permit: Some(budget) });
        drop(state);
        self.inbox.arrived.notify_one();
        Ok(())
    }

    fn charge(&self, frame: &Bytes) -> u32 {
        u32::try_from(frame.len())
            .unwrap_or(u32::MAX)
            .saturating_add(FRAME_OVERHEAD_BYTES)
            .min(self.inbox.peer_bytes_max)
    }
}

impl Drop for FrameSender {
    fn drop(&mut self) {
        let mut state = self.inbox.state.lock();
        if state.connections.get(&self.peer.node).is_some_and(|live| live.number == self.number) {
            state.end(self.peer.node);
            drop(state);
            self.inbox.arrived.notify_one();
        }
    }
}

#[derive(Debug)]
struct SharedInbox {
    state: Mutex<InboxState>,
    arrived: Notify,
    peer_bytes_max: u32,
}

// Every mutation leaves the inbox consistent, so the inbox stays usable after a panic.
impl RefUnwindSafe for SharedInbox {}

#[derive(Debug)]
struct InboxState {
    queue: VecDeque<InboxItem>,
    connections: BTreeMap<NodeId, LiveConnection>,
    connections_opened: u64,
    closed: bool,
}

#[derive(Debug)]
struct LiveConnection {
    number: u64,
    budget: Arc<Semaphore>,
}

#[derive(Debug)]
struct InboxItem {
    connection: u64,
    incoming: Incoming,
    _permit: Option<OwnedSemaphorePermit>,
}

impl InboxState {
    /// Ends the live connection of `node`, if any. If the consumer hasn't yet taken the connection's `Connected` event,
    /// that event and the connection's frames are removed from the queue, and no `Disconnected` is added. So a flapping
    /// peer has at most one `Disconnected` and one `Connected` in the queue, however slow the consumer is.
    fn end(&mut self, node: NodeId) {
        let Some(live) = self.connections.remove(&node) else { return };
        live.budget.close();
        let unseen = self
            .queue
            .iter()
            .any(|item| item.connection == live.number && matches!(item.incoming, Incoming::Connected(_)));
        if unseen {
            self.queue.retain(|item| item.connection != live.number);
            return;
        }
        self.queue.push_back(InboxItem {
            connection: live.number,
            incoming: Incoming::Disconnected(node),
            _permit: None,
        });
    }
}

/// The number of bytes that each frame counts against its peer's queue limit, in addition to the frame's length.
pub const FRAME_OVERHEAD_BYTES: u32 = 256;
