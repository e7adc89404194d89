//! A node's connections and their queues: the bookkeeping that every network transport needs.
//!
//! For authors of a transport: the module meets requirements 2, 3 and 4 of [`Transport`](crate::Transport). An adapter
//! authenticates a peer, then [`open`](Connections::open)s a [`Connection`], carries frames between connection and wire
//! until either ends, and drops the connection.

use core::future::poll_fn;
use core::panic::RefUnwindSafe;
use core::pin::pin;
use core::task::Poll;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::{Mutex as AsyncMutex, Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit, mpsc};
use tokio_util::sync::CancellationToken;

use crate::address::PeerAddress;
use crate::bulk::{Bulk, BulkError};
use crate::inbox::{ConnectionEndedError, FRAME_OVERHEAD_BYTES, FrameOfferError, FrameSender, Inbox};
use crate::peer::Peer;
use crate::send::SendError;
use crate::status::PeerStatus;
use crate::transport::Incoming;

/// The connections of a node.
///
/// `R` is a connection's route: the adapter-specific handle that is needed to start a bulk transfer on that connection.
#[derive(Debug)]
pub struct Connections<R> {
    shared: Arc<SharedConnections<R>>,
}

/// Limits per peer, in bytes.
///
/// Frames beyond a queue's limit are dropped; transfers beyond the bulk limit wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The maximum size of the frames that were passed to `send` and aren't on the wire yet.
    pub outgoing_bytes_max: u32,
    /// The maximum size of the received frames that the consumer hasn't taken yet.
    pub incoming_bytes_max: u32,
    /// The maximum size of the bulk transfers that have started and that the peer hasn't received yet.
    pub bulk_bytes_in_flight_max: u32,
}

impl Default for ConnectionLimits {
    /// Sets each limit to 8 MiB. That matches the bytes that a leader may have in flight to a follower, is twice what a
    /// 10 Gbit/s link transmits in 3 ms, and exceeds the largest frame.
    fn default() -> Self {
        Self { outgoing_bytes_max: 8 << 20, incoming_bytes_max: 8 << 20, bulk_bytes_in_flight_max: 8 << 20 }
    }
}

/// A connection, owned by the task that runs it; dropping it disconnects the peer.
#[derive(Debug)]
pub struct Connection<R> {
    shared: Arc<SharedConnections<R>>,
    number: u64,
    sender: FrameSender,
    outgoing: AsyncMutex<mpsc::UnboundedReceiver<OutgoingFrame>>,
    ended: CancellationToken,
}

/// Why a connection is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum OpenError {
    /// Both ends dialled at the same time, and the connection dialled by the node with the lower id is kept instead of
    /// this one.
    #[error("duplicate connection: keeping the one that node {dialler} dialled")]
    Settled {
        /// The node that dialled the connection that is kept.
        dialler: NodeId,
    },
    /// The peer has our own id.
    #[error("node {node} is the local node")]
    LocalId {
        /// The node id that both the peer and this node have.
        node: NodeId,
    },
    /// The transport is closed.
    #[error("the transport is closed")]
    Closed,
}

impl<R: Clone> Connections<R> {
    /// Creates an empty set of connections for the node `local_id`.
    #[must_use]
    pub fn new(local_id: NodeId, limits: ConnectionLimits) -> Self {
        let inbox = Inbox::new(limits.incoming_bytes_max);
        let state = ConnectionTable { peers: BTreeMap::new(), opened: 0, closed: false };
        let shared = SharedConnections { local_id, limits, inbox, state: Mutex::new(state), changed: Notify::new() };
        Self { shared: Arc::new(shared) }
    }

    /// Registers an authenticated connection, which replaces the peer's old connection at once.
    ///
    /// `dialler` is the node that initiated the connection.
    ///
    /// # Errors
    ///
    /// [`OpenError`] if the connection is refused; the caller must then close it. After two simultaneous dials, the two
    /// ends refuse the same connection.
    pub fn open(&self, peer: Peer, dialler: NodeId, route: R) -> Result<Connection<R>, OpenError> {
        let mut guard = self.shared.state.lock();
        let state = &mut *guard;
        if state.closed {
            return Err(OpenError::Closed);
        }
        if peer.node == self.shared.local_id {
            return Err(OpenError::LocalId { node: peer.node });
        }
        state.opened += 1;
        let number = state.opened;
        let entry = state.entry(peer.node);
        if let Some(live) = &entry.live
            && live.peer == peer
            && live.dialler < dialler
        {
            return Err(OpenError::Settled { dialler: live.dialler });
        }
        let (frames, outgoing) = mpsc::unbounded_channel();
        let ConnectionLimits { outgoing_bytes_max, bulk_bytes_in_flight_max, .. } = self.shared.limits;
        let live = LiveConnection {
            peer,
            number,
            dialler,
            route,
            frames,
            budget: Arc::new(Semaphore::new(outgoing_bytes_max as usize)),
            credit: Arc::new(Semaphore::new(bulk_bytes_in_flight_max as usize)),
            ended: CancellationToken::new(),
        };
        let ended = live.ended.clone();
        if let Some(old) = entry.live.replace(live) {
            old.ended.cancel();
        }
        entry.status.connected = Some(peer);
        let sender = self.shared.inbox.open(peer);
        drop(guard);
        self.shared.changed.notify_waiters();
        Ok(Connection { shared: Arc::clone(&self.shared), number, sender, outgoing: AsyncMutex::new(outgoing), ended })
    }

    /// Queues a frame, or drops it: [`Transport::send`](crate::Transport::send).
    ///
    /// # Errors
    ///
    /// [`SendError`] gives the reason for a drop.
    pub fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        SendError::check_size(&frame)?;
        let mut state = self.shared.state.lock();
        if state.closed {
            return Err(SendError::Closed);
        }
        let Some(entry) = state.peers.get_mut(&to) else { return Err(SendError::NotConnected { peer: to }) };
        let queued = entry.queue(to, frame, self.shared.limits.outgoing_bytes_max);
        match queued {
            Ok(()) => entry.status.frames_sent += 1,
            Err(_) => entry.status.frames_dropped += 1,
        }
        queued
    }

    /// The next event or frame: [`Transport::receive`](crate::Transport::receive).
    pub async fn receive(&self) -> Option<Incoming> {
        self.shared.inbox.receive().await
    }

    /// Implements [`Transport::bulk`](crate::Transport::bulk). The adapter's callback `give` gets the connection's
    /// route, and sends the transfer.
    ///
    /// The call checks sizes, waits until the transfer fits within the limit of bytes in flight, updates the status,
    /// and fails when the connection ends. `give` resolves when the peer has received the whole transfer, and is
    /// dropped with the call.
    ///
    /// # Errors
    ///
    /// [`BulkError`], from `give` or from the call itself.
    pub async fn carry_bulk<F: Future<Output = Result<(), BulkError>>>(
        &self,
        to: NodeId,
        transfer: Bulk,
        give: impl FnOnce(R, Bulk) -> F,
    ) -> Result<(), BulkError> {
        transfer.check_size()?;
        let flight = self.take_off(to, transfer.bytes())?;
        let giving = async {
            let _credit = flight.credit().await;
            give(flight.route.clone(), transfer).await
        };
        let mut giving = pin!(giving);
        let mut ended = pin!(flight.ended.cancelled());
        let given = poll_fn(|context| {
            if ended.as_mut().poll(context).is_ready() {
                return Poll::Ready(Err(BulkError::Lost { peer: to }));
            }
            giving.as_mut().poll(context)
        })
        .await;
        flight.count(|status| match given {
            Ok(()) => status.bulks_sent += 1,
            Err(BulkError::Refused { .. }) => status.bulks_refused += 1,
            Err(_) => {}
        });
        given
    }

    fn take_off(&self, to: NodeId, bytes: usize) -> Result<InFlightTransfer<R>, BulkError> {
        let mut state = self.shared.state.lock();
        if state.closed {
            return Err(BulkError::Closed);
        }
        let entry = state.peers.get_mut(&to).ok_or(BulkError::NotConnected { peer: to })?;
        let live = entry.live.as_ref().ok_or(BulkError::NotConnected { peer: to })?;
        let charge = u32::try_from(bytes).unwrap_or(u32::MAX).clamp(1, self.shared.limits.bulk_bytes_in_flight_max);
        entry.status.bulk_bytes_in_flight += bytes as u64;
        Ok(InFlightTransfer {
            shared: Arc::clone(&self.shared),
            target: to,
            bytes: bytes as u64,
            route: live.route.clone(),
            ended: live.ended.clone(),
            credit: Arc::clone(&live.credit),
            charge,
        })
    }

    /// Sets the address of a peer; `None` also ends a live connection.
    pub fn set_address(&self, node: NodeId, address: Option<PeerAddress>) {
        let mut state = self.shared.state.lock();
        if state.closed {
            return;
        }
        let forgotten = address.is_none();
        let entry = state.entry(node);
        entry.status.address = address;
        if forgotten {
            entry.end();
        }
        drop(state);
        self.shared.changed.notify_waiters();
    }

    /// Returns the peer's current address, if any. A task that is dialling the peer at a different address should stop.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<PeerAddress> {
        self.shared.state.lock().peers.get(&node)?.status.address.clone()
    }

    /// Returns the identity of the peer that is connected as `node`, if any.
    #[must_use]
    pub fn connected(&self, node: NodeId) -> Option<Peer> {
        self.shared.state.lock().peers.get(&node)?.status.connected
    }

    /// Returns the adapter's handle for bulk transfers to `node`, if that node is connected.
    #[must_use]
    pub fn route(&self, node: NodeId) -> Option<R> {
        self.shared.state.lock().peers.get(&node)?.live.as_ref().map(|live| live.route.clone())
    }

    /// Waits until `node` has no live connection, and can be dialled. Cancel-safe.
    pub async fn disconnected(&self, node: NodeId) {
        self.until(|state| state.peers.get(&node).is_none_or(|entry| entry.live.is_none())).await;
    }

    /// Waits until [`close`](Self::close) was called. Cancel-safe.
    pub async fn closed(&self) {
        self.until(|state| state.closed).await;
    }

    async fn until(&self, condition: impl Fn(&ConnectionTable<R>) -> bool) {
        loop {
            let mut changed = pin!(self.shared.changed.notified());
            changed.as_mut().enable();
            if condition(&self.shared.state.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// All peers with an address or a connection, with their routes, sorted by id.
    #[must_use]
    pub fn peers(&self) -> Vec<(PeerStatus, Option<R>)> {
        let state = self.shared.state.lock();
        let known = state.peers.values().filter(|entry| entry.status.address.is_some() || entry.live.is_some());
        known.map(|entry| (entry.status.clone(), entry.live.as_ref().map(|live| live.route.clone()))).collect()
    }

    /// Ends all connections and refuses new connections.
    pub fn close(&self) {
        let mut state = self.shared.state.lock();
        state.closed = true;
        for entry in state.peers.values_mut() {
            entry.end();
        }
        state.peers.clear();
        drop(state);
        self.shared.inbox.close();
        self.shared.changed.notify_waiters();
    }
}

impl<R> Connection<R> {
    /// The peer at the other end.
    #[must_use]
    pub const fn peer(&self) -> Peer {
        self.sender.peer()
    }

    /// Waits for the next frame to send to the peer. Returns `None` once the connection was replaced or closed, or the
    /// peer's address was removed. Cancel-safe.
    pub async fn next_frame(&self) -> Option<Bytes> {
        let mut outgoing = self.outgoing.lock().await;
        if self.ended.is_cancelled() {
            return None;
        }
        outgoing.recv().await.map(|outgoing| outgoing.frame)
    }

    /// Hands a frame from the wire to the consumer, waiting for space in the queue.
    ///
    /// Cancel-safe: a dropped call delivers no frame.
    ///
    /// # Errors
    ///
    /// [`ConnectionEndedError`]: the connection was replaced or closed.
    pub async fn deliver(&self, frame: Bytes) -> Result<(), ConnectionEndedError> {
        self.sender.deliver(frame).await
    }

    /// Hands a frame to the consumer without waiting, or drops it if the queue is full. Use this when several
    /// connections share one socket, so that one full queue can't stall the others.
    ///
    /// # Errors
    ///
    /// [`FrameOfferError`] gives the reason for a drop.
    pub fn offer(&self, frame: Bytes) -> Result<(), FrameOfferError> {
        self.sender.offer(frame)
    }

    /// Waits until the connection is replaced or closed, or the peer's address is removed. Cancel-safe.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Ends the connection, so that its peer can connect again. The consumer is notified when the peer reconnects, or
    /// when this value is dropped.
    pub fn close(&self) {
        let mut state = self.shared.state.lock();
        let entry = state.peers.get_mut(&self.sender.peer().node);
        if let Some(entry) = entry.filter(|entry| entry.live.as_ref().is_some_and(|live| live.number == self.number)) {
            entry.end();
        }
        drop(state);
        self.shared.changed.notify_waiters();
    }
}

impl<R> Drop for Connection<R> {
    fn drop(&mut self) {
        self.close();
    }
}

/// A bulk transfer in flight to a peer. Dropping it subtracts its size from the bytes in flight that the peer's status
/// reports.
#[derive(Debug)]
struct InFlightTransfer<R> {
    shared: Arc<SharedConnections<R>>,
    target: NodeId,
    bytes: u64,
    route: R,
    ended: CancellationToken,
    credit: Arc<Semaphore>,
    charge: u32,
}

impl<R> InFlightTransfer<R> {
    /// Waits until the transfer fits within the limit of bytes in flight to the peer.
    async fn credit(&self) -> SemaphorePermit<'_> {
        self.credit.acquire_many(self.charge).await.expect("the credit semaphore is never closed")
    }

    fn count(&self, count: impl FnOnce(&mut PeerStatus)) {
        if let Some(entry) = self.shared.state.lock().peers.get_mut(&self.target) {
            count(&mut entry.status);
        }
    }
}

impl<R> Drop for InFlightTransfer<R> {
    fn drop(&mut self) {
        self.count(|status| status.bulk_bytes_in_flight = status.bulk_bytes_in_flight.saturating_sub(self.bytes));
    }
}

#[derive(Debug)]
struct SharedConnections<R> {
    local_id: NodeId,
    limits: ConnectionLimits,
    inbox: Inbox,
    state: Mutex<ConnectionTable<R>>,
    changed: Notify,
}

// Every mutation leaves the connection state consistent, so the state stays usable after a panic.
impl<R> RefUnwindSafe for SharedConnections<R> {}

#[derive(Debug)]
struct ConnectionTable<R> {
    peers: BTreeMap<NodeId, PeerEntry<R>>,
    opened: u64,
    closed: bool,
}

#[derive(Debug)]
struct PeerEntry<R> {
    status: PeerStatus,
    live: Option<LiveConnection<R>>,
}

#[derive(Debug)]
struct LiveConnection<R> {
    peer: Peer,
    number: u64,
    dialler: NodeId,
    route: R,
    frames: mpsc::UnboundedSender<OutgoingFrame>,
    budget: Arc<Semaphore>,
    credit: Arc<Semaphore>,
    ended: CancellationToken,
}

#[derive(Debug)]
struct OutgoingFrame {
    frame: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl<R> ConnectionTable<R> {
    fn entry(&mut self, node: NodeId) -> &mut PeerEntry<R> {
        self.peers.entry(node).or_insert_with(|| PeerEntry {
            status: PeerStatus {
                node,
                address: None,
                connected: None,
                frames_sent: 0,
                frames_dropped: 0,
                bulk_bytes_in_flight: 0,
                bulks_sent: 0,
                bulks_refused: 0,
                path: None,
            },
            live: None,
        })
    }
}

impl<R> PeerEntry<R> {
    fn queue(&self, to: NodeId, frame: Bytes, bytes_max: u32) -> Result<(), SendError> {
        let live = self.live.as_ref().ok_or(SendError::NotConnected { peer: to })?;
        let charge = u32::try_from(frame.len()).unwrap_or(u32::MAX).saturating_add(FRAME_OVERHEAD_BYTES).min(bytes_max);
        let budget = Arc::clone(&live.budget).try_acquire_many_owned(charge);
        let budget = budget.map_err(|_| SendError::QueueFull { peer: to })?;
        live.frames.send(OutgoingFrame { frame, _permit: budget }).map_err(|_| SendError::NotConnected { peer: to })
    }

    fn end(&mut self) {
        if let Some(live) = self.live.take() {
            live.ended.cancel();
        }
        self.status.connected = None;
    }
}
