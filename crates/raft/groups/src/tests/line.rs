//! Hosts in virtual time, on lines with a delay, a bandwidth and a long queue.

use core::time::Duration;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{
    AdmitAll, Binding, FaultyTransport, Network, Peer, PeerAddress, SendError, Transport, TransportFaultRates,
    TransportOpener,
};
use blockraft_types::{BootNonce, Incarnation, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::host::{HOST_INCARNATION, Host, HostId};
use crate::registry::GroupRegistry;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Speed {
    pub(crate) delay: Duration,
    pub(crate) bytes_per_second: u64,
}

/// The outgoing frames of one host.
pub(crate) struct Line {
    pub(crate) faulty: Arc<FaultyTransport>,
    pub(crate) speed: Mutex<Speed>,
    queues: Mutex<BTreeMap<NodeId, Queue>>,
    /// A hash of the lengths of all frames.
    pub(crate) trace: Mutex<u64>,
}

struct Queue {
    frames: mpsc::UnboundedSender<(Instant, Bytes)>,
    empty_at: Instant,
}

impl Line {
    pub(crate) fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let Speed { delay, bytes_per_second } = *self.speed.lock();
        let time_of = |bytes: usize| Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        let mut queues = self.queues.lock();
        let queue = queues.entry(to).or_insert_with(|| self.start_queue(to));
        if Instant::now() + time_of(8 << 20) < queue.empty_at {
            return Err(SendError::QueueFull { peer: to });
        }
        let mut trace = self.trace.lock();
        *trace = trace.wrapping_mul(1_000_003) ^ frame.len() as u64;
        queue.empty_at = queue.empty_at.max(Instant::now()) + time_of(frame.len());
        queue.frames.send((queue.empty_at + delay, frame)).map_err(|_| SendError::Closed)
    }

    fn start_queue(&self, to: NodeId) -> Queue {
        let (frames, mut queued) = mpsc::unbounded_channel();
        let faulty = Arc::downgrade(&self.faulty);
        tokio::spawn(async move {
            while let Some((arrival, frame)) = queued.recv().await {
                sleep_until(arrival).await;
                let _lost_on_the_way = faulty.upgrade().map(|faulty| faulty.send(to, frame));
            }
        });
        Queue { frames, empty_at: Instant::now() }
    }
}

struct OverLine(Arc<Line>);

impl TransportHooks for OverLine {
    fn inner(&self) -> &dyn Transport {
        &*self.0.faulty
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.0.send(to, frame)
    }
}

pub(crate) fn address(host: HostId) -> PeerAddress {
    format!("host-{}:7000", host.0).parse().unwrap()
}

/// Starts a host without threads, which knows the hosts 1 to 5.
pub(crate) async fn start_host(
    network: &Network,
    root: &Path,
    id: HostId,
    speed: Speed,
    boot: u64,
) -> (Host, Arc<Line>) {
    let own = Peer { node: NodeId(id.0), incarnation: HOST_INCARNATION, boot: BootNonce(boot) };
    let faulty = Arc::new(FaultyTransport::new(Arc::new(network.endpoint(own)), TransportFaultRates::default(), boot));
    let line = Arc::new(Line { faulty, speed: Mutex::new(speed), queues: Mutex::default(), trace: Mutex::default() });
    let transport = Arc::new(HookedTransport(OverLine(Arc::clone(&line))));
    let registry = GroupRegistry::open(&root.join(id.0.to_string())).unwrap();
    let opener = |_: Binding| async { Ok(transport) };
    let host = Host::start_on(id, address(id), registry, opener, own.boot).await.unwrap();
    for other in (1..=5).map(HostId) {
        host.add_host(other, address(other)).unwrap();
    }
    (host, line)
}

pub(crate) fn peer(id: u64) -> Peer {
    Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([id as u8; 16]), boot: BootNonce(id) }
}

/// The bare transport of a member, which has the id of its host.
pub(crate) async fn open(host: &Host, group: &str, id: u64) -> Arc<dyn Transport> {
    let binding = Binding::new(peer(id), address(HostId(id)), Arc::new(AdmitAll));
    host.group(group, NodeId(id)).await.unwrap().open(binding).await.unwrap()
}

pub(crate) const LAN: Speed = Speed { delay: Duration::from_millis(1), bytes_per_second: 100 << 20 };
