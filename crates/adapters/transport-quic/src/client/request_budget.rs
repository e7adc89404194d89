//! The memory budget for requests. A request's bytes are reserved from before they arrive until the response.
//!
//! All requests together hold a limited number of bytes, and the requests of a single client at most half of them. So a
//! client that has used up its share delays only itself. A request reserves all its bytes at once, since requests with
//! partial reservations could deadlock. While other requests wait, a request loses its reservation if its client sends
//! almost nothing. This is measured per client, not per request, because many requests may share a slow link.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use quinn::RecvStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::buffers::PooledBuffer;
use crate::frame::StreamError;
use crate::subject::ClientName;

/// A node's memory budget for requests.
#[derive(Debug)]
pub(crate) struct RequestBudget {
    bytes_max: u32,
    all: Arc<Semaphore>,
    clients: Mutex<BTreeMap<ClientName, Weak<ClientBudget>>>,
    waiting: AtomicUsize,
}

/// One client's share of the request memory budget, and the number of bytes received from that client.
#[derive(Debug)]
struct ClientBudget {
    budget: Arc<Semaphore>,
    received_bytes: AtomicU64,
}

/// A request's reservation in the budget.
#[derive(Debug)]
pub(crate) struct RequestPermit {
    share: Arc<ClientBudget>,
    _of_client: OwnedSemaphorePermit,
    _of_all: OwnedSemaphorePermit,
}

/// Why a request's bytes didn't arrive.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// The client sent too slowly: other requests needed the memory reserved for this one, or no bytes arrived for too
    /// long.
    Slow,
    /// The stream ended early, or its contents are not a valid request.
    Broken,
}

impl RequestBudget {
    pub(crate) fn new(bytes_max: u32) -> Self {
        let all = Arc::new(Semaphore::new(bytes_max as usize));
        Self { bytes_max, all, clients: Mutex::default(), waiting: AtomicUsize::new(0) }
    }

    /// Waits until `bytes` bytes can be reserved. A request that is longer than a client's half of the budget takes the
    /// whole half.
    pub(crate) async fn take(&self, client: &ClientName, bytes: u64) -> RequestPermit {
        let share = self.share(client);
        let charge = |bytes_max: u32| u32::try_from(bytes).unwrap_or(u32::MAX).clamp(1, bytes_max);
        let _waiting = WaitingRequest::new(&self.waiting);
        let open = "the request budget's semaphores are never closed";
        let of_client = Arc::clone(&share.budget).acquire_many_owned(charge(self.bytes_max / 2)).await.expect(open);
        let of_all = Arc::clone(&self.all).acquire_many_owned(charge(self.bytes_max)).await.expect(open);
        RequestPermit { share, _of_client: of_client, _of_all: of_all }
    }

    /// Reads exactly `bytes` bytes of the request that holds the reservation `taken`, and gives up when no bytes arrive
    /// for `stall_timeout`.
    pub(crate) async fn read(
        &self,
        receive: &mut RecvStream,
        bytes: usize,
        taken: &RequestPermit,
        stall_timeout: Duration,
    ) -> Result<Bytes, ReadError> {
        let mut buffer = PooledBuffer::for_bytes(bytes);
        let received = || taken.share.received_bytes.load(Ordering::Relaxed);
        let mut looked = Instant::now();
        let mut before = received();
        let mut moved = 0;
        let mut moved_at = looked;
        while buffer.len() < bytes {
            if let Ok(read) = timeout_at(looked + PACE_INTERVAL, receive.read_chunk(bytes - buffer.len(), true)).await {
                let chunk = read.map_err(StreamError::from)?.ok_or(StreamError::Ended)?;
                buffer.extend(&chunk.bytes);
                taken.share.received_bytes.fetch_add(chunk.bytes.len() as u64, Ordering::Relaxed);
            }
            let now = Instant::now();
            if now < looked + PACE_INTERVAL {
                continue;
            }
            if moved < buffer.len() {
                moved = buffer.len();
                moved_at = now;
            }
            let is_slow = received() - before < PACE_BYTES && self.waiting.load(Ordering::Relaxed) > 0;
            if is_slow || moved_at + stall_timeout <= now {
                return Err(ReadError::Slow);
            }
            before = received();
            looked = now;
        }
        Ok(buffer.freeze())
    }

    fn share(&self, client: &ClientName) -> Arc<ClientBudget> {
        let mut clients = self.clients.lock();
        clients.get(client).and_then(Weak::upgrade).unwrap_or_else(|| {
            clients.retain(|_, share| share.strong_count() > 0);
            let budget = Arc::new(Semaphore::new((self.bytes_max / 2) as usize));
            let share = Arc::new(ClientBudget { budget, received_bytes: AtomicU64::new(0) });
            clients.insert(client.clone(), Arc::downgrade(&share));
            share
        })
    }
}

impl From<StreamError> for ReadError {
    fn from(_: StreamError) -> Self {
        Self::Broken
    }
}

/// Counts a request as waiting for the budget, until dropped.
struct WaitingRequest<'a>(&'a AtomicUsize);

impl<'a> WaitingRequest<'a> {
    fn new(waiting: &'a AtomicUsize) -> Self {
        waiting.fetch_add(1, Ordering::Relaxed);
        Self(waiting)
    }
}

impl Drop for WaitingRequest<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The interval at which a client's upload rate is checked.
const PACE_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum number of bytes that a client must send per `PACE_INTERVAL` while other requests wait for memory.
const PACE_BYTES: u64 = 16 << 10;
