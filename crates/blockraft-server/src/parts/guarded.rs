//! Adds the checks of the QUIC handshake to a custom transport: the identity policy, and the exchange of versions.
//!
//! After the transport has connected two servers, each sends a notice on the control lane: a greeting, or the reason for
//! a refusal. The node sees a peer only once both ends have greeted. Notices are repeated until then, as frames may be
//! lost.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_node::WIRE_VERSIONS;
use blockraft_transport::{
    Bulk, BulkError, CertificateEnds, Incoming, Peer, PeerAddress, PeerStatus, SendError, Transport,
};
use blockraft_transport_quic::{IdentityPolicy, IdentityRefusal};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// A transport that shows only admitted peers.
#[derive(Debug)]
pub(crate) struct Guarded {
    inner: Arc<dyn Transport>,
    policy: Arc<dyn IdentityPolicy>,
    links: Mutex<BTreeMap<NodeId, Link>>,
    next_repeat: Mutex<Instant>,
}

/// A connection of the inner transport.
#[derive(Clone, Copy, Debug)]
struct Link {
    peer: Peer,
    /// The common version, once both ends have greeted.
    version: Option<u16>,
}

impl Guarded {
    pub(crate) fn new(inner: Arc<dyn Transport>, policy: Arc<dyn IdentityPolicy>) -> Self {
        Self { inner, policy, links: Mutex::default(), next_repeat: Mutex::new(Instant::now()) }
    }

    fn version(&self, node: NodeId) -> Option<u16> {
        self.links.lock().get(&node)?.version
    }

    /// Sends a greeting of the given kind or a refusal, and returns whether the peer is admitted.
    fn notify(&self, peer: Peer, greeting: u8) -> bool {
        let verdict = self.policy.admit(peer);
        let kind = match verdict {
            Ok(()) => greeting,
            Err(IdentityRefusal::OtherIncarnation) => OTHER_INCARNATION,
            Err(IdentityRefusal::Removed) => REMOVED,
            Err(IdentityRefusal::Superseded) => SUPERSEDED,
        };
        let notice = [MAGIC, &[kind], &WIRE_VERSIONS.end().to_le_bytes()].concat();
        let _repeated_if_lost = self.inner.send(peer.node, notice.into());
        verdict.is_ok()
    }

    fn repeat_notices(&self) {
        *self.next_repeat.lock() = Instant::now() + REPEAT_INTERVAL;
        let waiting: Vec<Link> = self.links.lock().values().filter(|link| link.version.is_none()).copied().collect();
        for link in waiting {
            self.notify(link.peer, GREETING);
        }
    }

    /// The event that the node sees for an event of the inner transport.
    fn filter(&self, incoming: Incoming) -> Option<Incoming> {
        match &incoming {
            Incoming::Connected(peer) => {
                self.links.lock().insert(peer.node, Link { peer: *peer, version: None });
                self.notify(*peer, GREETING);
                None
            }
            Incoming::Disconnected(node) => self.links.lock().remove(node)?.version.map(|_| incoming),
            Incoming::Message { from, frame } => match frame.strip_prefix(MAGIC) {
                Some(notice) => self.hear(*from, notice),
                None => self.version(from.node).map(|_| incoming),
            },
        }
    }

    fn hear(&self, from: Peer, notice: &[u8]) -> Option<Incoming> {
        let [kind, low, high] = *notice.first_chunk()?;
        let refused = |reason| {
            self.policy.refused_by(from.node, reason);
            false
        };
        let is_admitted = match kind {
            GREETING => self.notify(from, ANSWER),
            ANSWER => self.policy.admit(from).is_ok(),
            OTHER_INCARNATION => refused(IdentityRefusal::OtherIncarnation),
            REMOVED => refused(IdentityRefusal::Removed),
            SUPERSEDED => refused(IdentityRefusal::Superseded),
            _ => false,
        };
        let mut links = self.links.lock();
        let link = links.get_mut(&from.node).filter(|link| is_admitted && link.version.is_none())?;
        link.version = Some(u16::from_le_bytes([low, high]).min(*WIRE_VERSIONS.end()));
        Some(Incoming::Connected(from))
    }
}

#[async_trait]
impl Transport for Guarded {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.version(to).ok_or(SendError::NotConnected { peer: to })?;
        self.inner.send(to, frame)
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        self.version(to).ok_or(BulkError::NotConnected { peer: to })?;
        self.inner.bulk(to, transfer).await
    }

    async fn receive(&self) -> Option<Incoming> {
        loop {
            let next_repeat = *self.next_repeat.lock();
            let is_waiting = self.links.lock().values().any(|link| link.version.is_none());
            tokio::select! {
                () = sleep_until(next_repeat), if is_waiting => self.repeat_notices(),
                incoming = self.inner.receive() => if let Some(seen) = self.filter(incoming?) {
                    return Some(seen);
                },
            }
        }
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        loop {
            let (from, transfer) = self.inner.receive_bulk().await?;
            if self.policy.admit(from).is_ok() {
                return Some((from, transfer));
            }
        }
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        // The node repeats addresses with every configuration, and a simple transport starts a dialler for each call.
        if address.is_none() || !self.inner.peers().iter().any(|peer| peer.node == node && peer.address == address) {
            self.inner.set_peer(node, address);
        }
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let admitted =
            |status: PeerStatus| PeerStatus { connected: self.version(status.node).and(status.connected), ..status };
        self.inner.peers().into_iter().map(admitted).collect()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.version(peer).unwrap_or(1)
    }

    fn bulk_bytes_delivered(&self, peer: NodeId) -> u64 {
        self.inner.bulk_bytes_delivered(peer)
    }

    fn certificate_ends(&self) -> Option<CertificateEnds> {
        self.inner.certificate_ends()
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

/// A notice is this prefix, its kind, and the sender's newest version. The frames of a node begin with `bR`.
const MAGIC: &[u8] = b"bS";

/// A greeting that asks for an answer.
const GREETING: u8 = 1;
const ANSWER: u8 = 2;
const OTHER_INCARNATION: u8 = 3;
const REMOVED: u8 = 4;
const SUPERSEDED: u8 = 5;

const REPEAT_INTERVAL: Duration = Duration::from_millis(250);
