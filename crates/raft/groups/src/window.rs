//! Shares the connection to a host among its channels, and keeps the transport's queue short.
//!
//! A transport sends frames in order, and queues megabytes. If one group filled that queue, the heartbeats of all others would
//! wait behind it. So a piece is sent only while the unconfirmed bytes are below a limit, and waiting channels take turns.
//! The limit grows while receipts return promptly, and shrinks when they are delayed by a queue.

use core::time::Duration;
use std::sync::Arc;

use blockraft_transport::{SendError, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Mutex as FairMutex, Notify};
use tokio::time::{Instant, sleep};

use crate::message::HostMessage;

/// The sending side of one connection to a host.
#[derive(Debug)]
pub(crate) struct SendWindow {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) host: NodeId,
    began: Instant,
    send_lock: FairMutex<()>,
    confirmed: Notify,
    flow: Mutex<FlowControlState>,
}

/// The flow control state of a connection. `sent`, `marked` and `confirmed` are byte totals since the connection began.
#[derive(Debug)]
struct FlowControlState {
    sent: u64,
    marked: u64,
    confirmed: u64,
    limit: u64,
    /// The shortest round trip measured since the window was last at its minimum or nearly unused. Queueing delay is
    /// measured against it.
    base_round_trip: Duration,
}

impl SendWindow {
    pub(crate) fn new(transport: Arc<dyn Transport>, host: NodeId) -> Self {
        let flow =
            FlowControlState { sent: 0, marked: 0, confirmed: 0, limit: LIMIT_MIN, base_round_trip: Duration::MAX };
        Self {
            transport,
            host,
            began: Instant::now(),
            send_lock: FairMutex::new(()),
            confirmed: Notify::new(),
            flow: Mutex::new(flow),
        }
    }

    /// Sends a small control message to the other host immediately, bypassing the send window. The message may be lost.
    pub(crate) fn tell(&self, message: &HostMessage) {
        let _may_be_lost = self.transport.send(self.host, message.encode(&[]));
    }

    /// Sends a piece of a frame, after earlier callers and once the window has capacity. The piece is lost only if the
    /// connection has ended.
    pub(crate) async fn send(&self, piece: Bytes) {
        let _turn = self.send_lock.lock().await;
        while self.flow.lock().is_full() {
            self.confirmed.notified().await;
        }
        while let Err(SendError::QueueFull { .. }) = self.transport.send(self.host, piece.clone()) {
            sleep(QUEUE_FULL_PAUSE).await;
        }
        let mut flow = self.flow.lock();
        flow.sent += piece.len() as u64;
        if flow.sent - flow.marked >= MARK_INTERVAL_BYTES {
            self.mark(&mut flow);
        }
    }

    /// Requests a receipt again if any sent bytes are unconfirmed, since the request or the receipt may have been lost.
    pub(crate) fn repeat_mark(&self) {
        let mut flow = self.flow.lock();
        if flow.confirmed < flow.sent {
            self.mark(&mut flow);
        }
    }

    pub(crate) fn take_receipt(&self, sent: u64, micros: u64) {
        let round_trip = self.began.elapsed().saturating_sub(Duration::from_micros(micros));
        self.flow.lock().confirm(sent, round_trip);
        self.confirmed.notify_one();
    }

    fn mark(&self, flow: &mut FlowControlState) {
        flow.marked = flow.sent;
        self.tell(&HostMessage::Mark { sent: flow.sent, micros: self.began.elapsed().as_micros() as u64 });
    }
}

impl FlowControlState {
    const fn is_full(&self) -> bool {
        self.sent - self.confirmed >= self.limit
    }

    fn confirm(&mut self, position: u64, round_trip: Duration) {
        // Ignore a duplicate receipt, or one that belongs to an earlier connection.
        if position <= self.confirmed || self.sent < position {
            return;
        }
        let in_flight = self.sent - self.confirmed;
        let delivered = position - self.confirmed;
        self.confirmed = position;
        // The baseline is normally the shortest round trip seen. With the smallest window, take the latest one instead:
        // a delay that persists then comes from the network path itself, whose latency may have grown.
        let is_smallest = self.limit == LIMIT_MIN || in_flight < LIMIT_MIN / 2;
        self.base_round_trip = if is_smallest { round_trip } else { round_trip.min(self.base_round_trip) };
        // Over one round trip, the limit halves if there is queueing delay, and otherwise grows by a quarter. It grows
        // only while at least half of it is in use.
        if round_trip - self.base_round_trip > QUEUE_DELAY_MAX {
            self.limit = self.limit.saturating_sub(delivered / 2).max(LIMIT_MIN);
        } else if in_flight >= self.limit / 2 {
            self.limit = (self.limit + delivered / 4).min(LIMIT_MAX);
        }
    }
}

/// The queueing delay above which the window shrinks: a small part of the shortest election timeout.
const QUEUE_DELAY_MAX: Duration = Duration::from_millis(10);

/// The minimum size of the send window, in bytes. Sending that much takes 52 ms at 10 Mbit/s.
const LIMIT_MIN: u64 = 64 << 10;

/// The maximum size of the send window, in bytes. It is below the 8 MiB that our transports queue for a peer.
const LIMIT_MAX: u64 = 6 << 20;

const MARK_INTERVAL_BYTES: u64 = LIMIT_MIN / 4;

const QUEUE_FULL_PAUSE: Duration = Duration::from_millis(1);
