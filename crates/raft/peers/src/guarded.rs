//! Adds the checks of the QUIC handshake to a custom transport: the identity policy, and the exchange of versions.
//!
//! After the transport has connected two nodes, each sends a notice on the control lane: a greeting, or the reason for
//! a refusal. The node sees a peer only once both ends have greeted. Notices are repeated until then, as frames may be
//! lost.
//!
//! A process that displaces a connected process of its node is greeted a second later. If the displaced process
//! reconnects meanwhile, the newcomer isn't a restart, and one of the two is a copy. The policy can then refuse the
//! newcomer before it takes part. If the policy can't tell which is the copy, the newcomer waits for as long as the
//! other process keeps reconnecting.
//!
//! A peer whose newest version is below this node's oldest is never exposed to the node. Without a policy, only
//! versions are checked.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_transport::{
    Bulk, BulkError, CertificateExpiryTimes, ConnectFailure, IdentityPolicy, IdentityRefusal, Incoming, Peer,
    PeerAddress, PeerProbeOutcome, PeerStatus, SendError, Transport,
};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tracing::error;

/// A transport that exposes only admitted peers.
#[derive(Debug)]
pub struct AdmittedPeersTransport {
    inner: Arc<dyn Transport>,
    policy: Option<Arc<dyn IdentityPolicy>>,
    versions: RangeInclusive<u16>,
    links: Mutex<BTreeMap<NodeId, GuardedConnection>>,
    /// The peers that this node has dialled, so that their next connection may be an outgoing one.
    dialled: Mutex<BTreeSet<NodeId>>,
    takeovers: Mutex<BTreeMap<NodeId, ConnectionTakeover>>,
}

/// Records that a process has taken over the connection of another process of the same node.
#[derive(Clone, Copy, Debug)]
struct ConnectionTakeover {
    displaced: Peer,
    newcomer: Peer,
    /// Whether the newcomer's `Connected` event has been handled. Events before that may date from before the takeover.
    is_announced: bool,
    at: Instant,
}

/// A connection of the inner transport.
#[derive(Clone, Copy, Debug)]
struct GuardedConnection {
    peer: Peer,
    greeting: VersionHandshake,
    notified: Instant,
    /// The kind of the last handshake message from the peer.
    heard: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VersionHandshake {
    Awaited,
    /// Both ends have exchanged greetings. The value is the newest wire version that both support.
    Accepted(u16),
    TooOld,
}

impl GuardedConnection {
    fn next_repeat(&self) -> Option<Instant> {
        if self.greeting == VersionHandshake::Awaited { self.notified.checked_add(REPEAT_INTERVAL) } else { None }
    }
}

impl AdmittedPeersTransport {
    /// Wraps `inner`, and exposes only the peers that `policy` admits and whose greeting reports at least the oldest of
    /// `versions`.
    ///
    /// Handshake messages are handled only while a task receives from the transport.
    #[must_use]
    pub fn new(inner: Arc<dyn Transport>, policy: Arc<dyn IdentityPolicy>, versions: RangeInclusive<u16>) -> Self {
        Self::with_policy(inner, Some(policy), versions)
    }

    /// Wraps `inner` with only the wire version check, or returns `inner` unchanged if it already exchanges versions.
    #[must_use]
    pub fn versions_only(inner: Arc<dyn Transport>, versions: RangeInclusive<u16>) -> Arc<dyn Transport> {
        if inner.exchanges_versions() { inner } else { Arc::new(Self::with_policy(inner, None, versions)) }
    }

    fn with_policy(
        inner: Arc<dyn Transport>,
        policy: Option<Arc<dyn IdentityPolicy>>,
        versions: RangeInclusive<u16>,
    ) -> Self {
        Self {
            inner,
            policy,
            versions,
            links: Mutex::default(),
            dialled: Mutex::default(),
            takeovers: Mutex::default(),
        }
    }

    /// As [`Transport::receive`], but without allocating a second boxed future. No timer runs once all peers have
    /// completed the handshake.
    pub async fn next(&self) -> Option<Incoming> {
        loop {
            let next_repeat = self.links.lock().values().filter_map(GuardedConnection::next_repeat).min();
            let incoming = match next_repeat {
                None => self.inner.receive().await,
                // Resend due handshake messages before reading the next frame, or a steady stream of frames would delay
                // them.
                Some(due) if due <= Instant::now() => {
                    self.repeat_notices();
                    continue;
                }
                Some(due) => match timeout_at(due, self.inner.receive()).await {
                    Ok(incoming) => incoming,
                    Err(_due) => continue,
                },
            };
            if let Some(seen) = self.filter(incoming?) {
                return Some(seen);
            }
        }
    }

    fn admit(&self, peer: Peer) -> Result<(), IdentityRefusal> {
        self.policy.as_ref().map_or(Ok(()), |policy| policy.admit(peer))
    }

    fn shows(&self, node: NodeId) -> bool {
        self.version(node).is_some()
    }

    fn version(&self, node: NodeId) -> Option<u16> {
        if let Some(VersionHandshake::Accepted(version)) = self.greeting(node) { Some(version) } else { None }
    }

    fn greeting(&self, node: NodeId) -> Option<VersionHandshake> {
        Some(self.links.lock().get(&node)?.greeting)
    }

    /// Sends `peer` a handshake message: of the kind `greeting` if the peer is admitted, and otherwise a refusal.
    /// Returns whether the peer is admitted.
    fn notify(&self, peer: Peer, greeting: u8) -> bool {
        let verdict = self.admit(peer);
        // If this node may have dialled the removed peer, disconnect instead of reporting the removal. Only a
        // connection that the peer dialled proves that this node is at its configured address. Without that proof, a
        // force-recovered copy of a data directory, running anywhere, could fence the real cluster's members by
        // reporting them as removed.
        if verdict == Err(IdentityRefusal::Removed) && self.dialled.lock().remove(&peer.node) {
            self.inner.set_peer(peer.node, None);
            return false;
        }
        // Send nothing if `peer` has just displaced another process of its node and must wait to see whether that one
        // reconnects. Also send nothing if another process of the node is now connected: it would receive the verdict
        // meant for `peer`.
        if verdict.is_ok() && self.must_wait(peer) || self.successor_of(peer).is_some() {
            return false;
        }
        let kind = match verdict {
            Ok(()) => greeting,
            Err(IdentityRefusal::OtherIncarnation) => OTHER_INCARNATION,
            Err(IdentityRefusal::Removed) => REMOVED,
            Err(IdentityRefusal::Superseded) => SUPERSEDED,
        };
        let notice = [MAGIC, &[kind], &self.versions.end().to_le_bytes()].concat();
        let _repeated_if_lost = self.inner.send(peer.node, notice.into());
        verdict.is_ok()
    }

    /// Returns the latest takeover of the connection to `node`, as long as the displaced process still has time to
    /// reconnect.
    fn takeover(&self, node: NodeId) -> Option<ConnectionTakeover> {
        self.takeovers.lock().get(&node).copied().filter(|takeover| takeover.at.elapsed() < RECONNECT_TIME)
    }

    fn must_wait(&self, peer: Peer) -> bool {
        self.takeover(peer.node).is_some_and(|takeover| takeover.newcomer == peer)
    }

    /// Returns the other process of `peer`'s node that is connected now, if any. Asks the inner transport directly,
    /// because its events lag behind the changes that they report.
    fn successor_of(&self, peer: Peer) -> Option<Peer> {
        let mut connected = self.inner.peers().into_iter().filter_map(|status| status.connected);
        connected.find(|other| other.node == peer.node && *other != peer)
    }

    /// Records a takeover if the connection to `displaced` ended because another process of its node connected.
    fn note_takeover(&self, displaced: Peer) {
        if let Some(newcomer) = self.successor_of(displaced).filter(|peer| peer.incarnation == displaced.incarnation) {
            let takeover = ConnectionTakeover { displaced, newcomer, is_announced: false, at: Instant::now() };
            self.takeovers.lock().insert(displaced.node, takeover);
        }
    }

    /// Handles a connection of `peer` shortly after one process of its node (the newcomer) displaced another. If `peer`
    /// is the displaced process and has reconnected after the newcomer, both are running, so this asks the policy to
    /// check the newcomer.
    fn note_connection(&self, peer: Peer) {
        let (Some(policy), Some(takeover)) = (&self.policy, self.takeover(peer.node)) else { return };
        if peer == takeover.newcomer {
            self.takeovers.lock().insert(peer.node, ConnectionTakeover { is_announced: true, ..takeover });
        } else if peer == takeover.displaced && takeover.is_announced {
            let _repeated_by_admit = policy.admit_beside(takeover.newcomer, peer);
        }
    }

    fn repeat_notices(&self) {
        let now = Instant::now();
        let mut waiting = Vec::new();
        for link in self.links.lock().values_mut().filter(|link| link.next_repeat().is_some_and(|due| due <= now)) {
            link.notified = now;
            waiting.push(link.peer);
        }
        for peer in waiting {
            self.notify(peer, GREETING);
        }
    }

    /// Handles an event of the inner transport, and returns the event to pass on to the node, if any.
    fn filter(&self, incoming: Incoming) -> Option<Incoming> {
        match &incoming {
            Incoming::Connected(peer) => {
                self.note_connection(*peer);
                let link = GuardedConnection {
                    peer: *peer,
                    greeting: VersionHandshake::Awaited,
                    notified: Instant::now(),
                    heard: None,
                };
                self.links.lock().insert(peer.node, link);
                let version = self.inner.wire_version(peer.node);
                // Skip the handshake if there is no policy and the inner transport already knows the peer's version: a
                // greeting would tell nothing else.
                if self.policy.is_none() && version != 1 {
                    return self.check_version(*peer, version);
                }
                self.notify(*peer, GREETING);
                None
            }
            Incoming::Disconnected(node) => {
                let was_shown = self.shows(*node);
                let link = self.links.lock().remove(node);
                // Remember the disconnected process, in case another process of its node has displaced it. That
                // includes a process that was admitted but hadn't completed its handshake: it still takes precedence
                // over a newcomer.
                let had_claim =
                    |link: &GuardedConnection| was_shown || !self.must_wait(link.peer) && self.admit(link.peer).is_ok();
                if let Some(link) = link.filter(|link| self.policy.is_some() && had_claim(link)) {
                    self.note_takeover(link.peer);
                }
                was_shown.then_some(incoming)
            }
            Incoming::Message { from, frame } => match frame.strip_prefix(MAGIC) {
                Some(notice) => self.hear(*from, notice),
                None => self.shows(from.node).then_some(incoming),
            },
        }
    }

    fn hear(&self, from: Peer, notice: &[u8]) -> Option<Incoming> {
        let [kind, low, high] = *notice.first_chunk()?;
        let refused = |reason| {
            if let Some(policy) = &self.policy
                && (reason != IdentityRefusal::Removed || policy.heeds_removal_by(from.node, from.incarnation))
            {
                policy.refused_by(from.node, reason);
            }
            false
        };
        let is_admitted = match kind {
            GREETING => self.notify(from, RESPONSE),
            RESPONSE => self.admit(from).is_ok() && !self.must_wait(from),
            OTHER_INCARNATION => refused(IdentityRefusal::OtherIncarnation),
            REMOVED => refused(IdentityRefusal::Removed),
            SUPERSEDED => refused(IdentityRefusal::Superseded),
            _ => false,
        };
        self.links.lock().get_mut(&from.node)?.heard = Some(kind);
        if is_admitted { self.check_version(from, u16::from_le_bytes([low, high])) } else { None }
    }

    /// Completes the handshake with an admitted peer whose newest wire version is `version`. Returns its `Connected`
    /// event, unless that version is too old.
    fn check_version(&self, peer: Peer, version: u16) -> Option<Incoming> {
        let mut links = self.links.lock();
        let link = links.get_mut(&peer.node).filter(|link| link.greeting == VersionHandshake::Awaited)?;
        if version < *self.versions.start() {
            link.greeting = VersionHandshake::TooOld;
            drop(links);
            error!(peer = peer.node.0, version, cause = TOO_OLD, "refused_old_member");
            return None;
        }
        link.greeting = VersionHandshake::Accepted(version.min(*self.versions.end()));
        Some(Incoming::Connected(peer))
    }
}

#[async_trait]
impl Transport for AdmittedPeersTransport {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        if self.shows(to) { self.inner.send(to, frame) } else { Err(SendError::NotConnected { peer: to }) }
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        if self.shows(to) { self.inner.bulk(to, transfer).await } else { Err(BulkError::NotConnected { peer: to }) }
    }

    async fn receive(&self) -> Option<Incoming> {
        self.next().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        loop {
            let (from, transfer) = self.inner.receive_bulk().await?;
            if self.admit(from).is_ok() && self.greeting(from.node) != Some(VersionHandshake::TooOld) {
                return Some((from, transfer));
            }
        }
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        if address.is_some() {
            self.dialled.lock().insert(node);
        }
        // Skip an unchanged address: the node sets all addresses again with every configuration, and a simple transport
        // starts a new dialler for each call.
        let is_known = || self.inner.peers().iter().any(|peer| peer.node == node && peer.address == address);
        if self.policy.is_none() || address.is_none() || !is_known() {
            self.inner.set_peer(node, address);
        }
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let admitted = |status: PeerStatus| PeerStatus {
            connected: status.connected.filter(|_| self.shows(status.node)),
            ..status
        };
        self.inner.peers().into_iter().map(admitted).collect()
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        self.version(peer).unwrap_or(1)
    }

    fn exchanges_versions(&self) -> bool {
        true
    }

    fn bulk_bytes_delivered(&self, peer: NodeId) -> u64 {
        self.inner.bulk_bytes_delivered(peer)
    }

    fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.connect_error(peer).map(|failure| failure.to_string())
    }

    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        let link = self.links.lock().get(&peer).copied();
        let Some(link) = link.filter(|_| !self.shows(peer)) else { return self.inner.connect_error(peer) };
        let cause = match link.heard {
            Some(OTHER_INCARNATION) => IdentityRefusal::OtherIncarnation.connect_failure(),
            Some(REMOVED) => IdentityRefusal::Removed.connect_failure(),
            Some(SUPERSEDED) => IdentityRefusal::Superseded.connect_failure(),
            _ if link.greeting == VersionHandshake::TooOld => TOO_OLD,
            Some(_) => "this node doesn't accept its process as that member",
            None => "it is connected, but sends no handshake message",
        };
        Some(ConnectFailure::Other(cause.to_owned()))
    }

    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        self.inner.probe(address).await
    }

    fn certificate_ends(&self) -> Option<CertificateExpiryTimes> {
        self.inner.certificate_ends()
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

/// The prefix of a handshake message, which is followed by its kind and the sender's newest wire version. A node's
/// ordinary frames begin with `bR`.
const MAGIC: &[u8] = b"bS";

/// The frame type of a greeting to which the peer must respond.
const GREETING: u8 = 1;
const RESPONSE: u8 = 2;
const OTHER_INCARNATION: u8 = 3;
const REMOVED: u8 = 4;
const SUPERSEDED: u8 = 5;

const TOO_OLD: &str =
    "its blockraft release is too old for a rolling upgrade: stop all members, and upgrade them together";

const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// The time allowed for a process that is still running to reconnect after it has lost its connection.
const RECONNECT_TIME: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
