//! A transport whose messages take a while: members far from each other.

use core::time::Duration;
use std::sync::Arc;

use blockraft_transport::internal::TransportHooks;
use blockraft_transport::{Incoming, NetworkPathStatus, PeerStatus, Transport};
use blockraft_types::NodeId;
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, sleep_until};

/// Delays control messages in a single direction: what a member receives. Bulk transfers aren't delayed.
#[derive(Debug)]
pub(crate) struct DistantTransport<T> {
    inner: Arc<T>,
    one_way: Duration,
    arriving: Mutex<Arriving>,
}

/// The delays of the link on which a member receives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Delays {
    pub(crate) one_way: Duration,
    pub(crate) per_byte: Duration,
}

#[derive(Debug)]
struct Arriving {
    queue: UnboundedReceiver<(Instant, Incoming)>,
    /// The first message of the queue, until its time has come.
    next: Option<(Instant, Incoming)>,
}

impl<T: Transport + 'static> DistantTransport<T> {
    /// Has to be called inside a tokio runtime.
    pub(crate) fn new(inner: T, Delays { one_way, per_byte }: Delays) -> Self {
        let inner = Arc::new(inner);
        let (sender, queue) = unbounded_channel();
        let receiving = Arc::clone(&inner);
        tokio::spawn(async move {
            let mut free = Instant::now();
            while let Some(incoming) = receiving.receive().await {
                let bytes = if let Incoming::Message { frame, .. } = &incoming { frame.len() as u32 } else { 0 };
                free = free.max(Instant::now()) + per_byte * bytes;
                if sender.send((free + one_way, incoming)).is_err() {
                    break;
                }
            }
        });
        Self { inner, one_way, arriving: Mutex::new(Arriving { queue, next: None }) }
    }
}

impl<T: Transport> TransportHooks for DistantTransport<T> {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    async fn receive(&self) -> Option<Incoming> {
        let mut arriving = self.arriving.lock().await;
        if arriving.next.is_none() {
            arriving.next = arriving.queue.recv().await;
        }
        let (due, _) = arriving.next.as_ref()?;
        sleep_until(*due).await;
        arriving.next.take().map(|(_, incoming)| incoming)
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let path = Some(NetworkPathStatus { round_trip: 2 * self.one_way, mtu_bytes: 1_200 });
        self.inner.peers().into_iter().map(|peer| PeerStatus { path, ..peer }).collect()
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.inner.wire_version(peer)
    }
}
