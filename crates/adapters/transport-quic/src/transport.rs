//! A node's endpoint: one UDP port for peers and clients.

use core::fmt;
use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::connections::Connections;
use blockraft_transport::{
    Bulk, BulkError, CertificateExpiryTimes, ConnectFailure, Incoming, NetworkPathStatus, Peer, PeerAddress,
    PeerProbeOutcome, PeerStatus, SendError, Transport,
};
use blockraft_types::{BootNonce, ClusterId, Incarnation, NodeId};
use bytes::Bytes;
use parking_lot::Mutex;
use quinn::crypto::rustls::HandshakeData;
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::client::listener::{ClientAdmissionControl, ClientListener};
use crate::endpoint::{self, ConnectionPurpose, ResetKey};
use crate::handshakes::{AddressValidation, HandshakeDecision, HandshakeLimiter, HandshakePermit};
use crate::limits::QuicLimits;
use crate::peer::dialling::{DialConfigs, DialContext};
use crate::peer::handshake;
use crate::peer::handshake::LocalIdentity;
use crate::peer::link::{self, PeerLinkHandle};
use crate::peer::liveness::responds;
use crate::peer::pairing::{ConnectionPair, LanePairingTable};
use crate::pki::credentials::{Credentials, CredentialsError};
use crate::policy::IdentityPolicy;
use crate::refusal::{ConnectionCloseReason, RefusalCounter};
use crate::revoked_keys::{KeyFingerprint, RevokedKeys};
use crate::socket::PortReleaseSignal;
use crate::subject::Subject;
use crate::tasks::TransportTasks;
use crate::tls;
use crate::trust::{AcceptedClusters, TrustSource};

/// Configuration of a [`QuicTransport`].
#[derive(Clone, Debug)]
pub struct QuicConfig {
    /// The UDP address to listen on; port 0 lets the system choose.
    pub listen: SocketAddr,
    /// Certificate, key and authority; the certificate has to name exactly this cluster, node and incarnation.
    pub credentials: Credentials,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node's id.
    pub node: NodeId,
    /// Identifies the node's data directory.
    pub incarnation: Incarnation,
    /// A random number that identifies the current run of the process.
    pub boot: BootNonce,
    /// The key for stateless resets, which must stay the same across restarts.
    pub reset_key: ResetKey,
    /// The versions of the application protocol (the messages sent over this transport) that the node supports.
    ///
    /// For the messages of `blockraft_node`, use `blockraft_node::WIRE_VERSIONS`.
    pub wire_versions: RangeInclusive<u16>,
    /// Decides which peers to refuse although the certificate is good.
    pub policy: Arc<dyn IdentityPolicy>,
    /// The transport's limits.
    pub limits: QuicLimits,
}

/// Why a transport couldn't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// The credentials are another node's, or unreadable.
    #[error("can't use the credentials of node {node}")]
    Credentials {
        /// The id of the node that the credentials were meant for.
        node: NodeId,
        /// The reason.
        source: CredentialsError,
    },
    /// The transport can't listen on the address.
    #[error("can't listen on {listen}")]
    Listen {
        /// The address.
        listen: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The TLS provider lacks the cipher suite for the start of QUIC connections.
    #[error("can't set up QUIC")]
    Quic(#[from] quinn::crypto::rustls::NoInitialCipherSuite),
}

/// The transport's socket has failed: it can't receive any more, although it was not closed.
///
/// The process should exit; a restart binds the port again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the UDP socket at {listen} has failed: nothing is received any more")]
pub struct SocketFailedError {
    /// The address of the failed socket.
    pub listen: SocketAddr,
}

/// [`Transport`] over QUIC.
///
/// Dropping the transport ends its tasks and connections. [`close`](Transport::close) also waits until the peers have
/// received the close, and then until the UDP port is free, for at most a second per wait. The port stays in use while
/// a response to a client is still being sent.
#[derive(Debug)]
pub struct QuicTransport {
    shared: Arc<SharedTransportState>,
}

impl QuicTransport {
    /// Listens for nodes and clients.
    ///
    /// Has to be called inside a tokio runtime, which then runs the transport's tasks.
    ///
    /// # Errors
    ///
    /// [`BindError`].
    pub fn bind(config: QuicConfig) -> Result<(Self, ClientListener), BindError> {
        Self::bind_trusting(config, TrustSource::Issued, Vec::new())
    }

    /// As [`bind`](Self::bind), and also accepts nodes of the clusters `others`, whose CAs must be in the credentials.
    pub(crate) fn bind_trusting(
        config: QuicConfig,
        trust: TrustSource,
        others: Vec<ClusterId>,
    ) -> Result<(Self, ClientListener), BindError> {
        let QuicConfig { listen, credentials, cluster, node, incarnation, boot, limits, .. } = config;
        let clusters = AcceptedClusters { own: cluster, others };
        let TlsConfigs { server, control, bulk } =
            TlsConfigs::of_node(&credentials, &clusters, (node, incarnation), trust, &limits)?;
        let (endpoint, released) = endpoint::endpoint(listen, &config.reset_key, Some(server), &limits)
            .map_err(|source| BindError::Listen { listen, source })?;
        let local = endpoint.local_addr().map_err(|source| BindError::Listen { listen, source })?;
        let peer = Peer { node, incarnation, boot };
        let revoked_keys = RevokedKeys::new();
        let (admissions, clients) = ClientAdmissionControl::new(cluster, &limits, revoked_keys.clone());
        let shared = Arc::new(SharedTransportState {
            identity: LocalIdentity {
                clusters,
                peer,
                wire_versions: config.wire_versions,
                policy: config.policy,
                revoked_keys,
            },
            endpoint: Mutex::new(Some(endpoint)),
            released,
            local,
            dials: Mutex::new(DialConfigs { control, bulk }),
            certificate_ends: Mutex::new(credentials.ends()),
            connections: Connections::new(node, limits.connections),
            bulks: BulkInbox::new(limits.bulk_unread_bytes_max),
            pairing: LanePairingTable::default(),
            handshakes: HandshakeLimiter::new(&limits),
            admissions,
            refusals: RefusalCounter::new(),
            dialers: Mutex::default(),
            failures: Mutex::default(),
            tasks: TransportTasks::default(),
            runtime: Handle::current(),
            is_deaf: watch::Sender::new(false),
            limits,
            trust,
        });
        let accepting = Arc::clone(&shared);
        shared.tasks.spawn(async move { accepting.accept().await });
        Ok((Self { shared }, clients))
    }

    /// Replaces the credentials, and trusts the authority in them from now on.
    ///
    /// Live connections continue with the old credentials.
    ///
    /// # Errors
    ///
    /// [`BindError::Credentials`]: the credentials are another node's, or unreadable; the old credentials stay.
    pub fn renew(&self, credentials: &Credentials) -> Result<(), BindError> {
        let shared = &self.shared;
        let LocalIdentity { clusters, peer, .. } = &shared.identity;
        let tls =
            TlsConfigs::of_node(credentials, clusters, (peer.node, peer.incarnation), shared.trust, &shared.limits)?;
        let TlsConfigs { server, control, bulk } = tls;
        *shared.dials.lock() = DialConfigs { control, bulk };
        *shared.certificate_ends.lock() = credentials.ends();
        if let Some(endpoint) = shared.endpoint() {
            endpoint.set_server_config(Some(server));
        }
        Ok(())
    }

    /// Refuses the holders of these keys from now on, nodes and clients alike, and closes their open connections.
    ///
    /// `keys` replaces the previous set of revoked keys. Refused nodes and clients receive
    /// [`ConnectionCloseReason::LostKey`].
    pub fn refuse_keys(&self, keys: BTreeSet<KeyFingerprint>) {
        self.shared.identity.revoked_keys.replace(keys);
    }

    /// The listening address, with the port that the system chose.
    #[must_use]
    pub fn local_address(&self) -> SocketAddr {
        self.shared.local
    }

    /// Resolves if the socket fails, so that the transport can't receive any more although it wasn't closed.
    ///
    /// Never resolves while the transport works, nor after it has been dropped. Cancel-safe.
    pub fn failed(&self) -> impl Future<Output = SocketFailedError> + Send + use<> {
        let mut is_deaf = self.shared.is_deaf.subscribe();
        let listen = self.shared.local;
        async move {
            if is_deaf.wait_for(|is_deaf| *is_deaf).await.is_err() {
                core::future::pending::<()>().await;
            }
            SocketFailedError { listen }
        }
    }

    /// Rebinds the QUIC endpoint to `socket`, for tests.
    #[cfg(test)]
    pub(crate) fn go_on_with(&self, socket: Arc<dyn quinn::AsyncUdpSocket>) {
        self.shared.endpoint().expect("the transport is open").rebind_abstract(socket).expect("it has an address");
    }

    #[cfg(test)]
    pub(crate) fn bulk_stats(&self, peer: NodeId) -> quinn::ConnectionStats {
        self.shared.connections.route(peer).expect("the peer is connected").bulk.connection.stats()
    }

    /// Resolves when every response that was sent has arrived, or its client has disconnected.
    ///
    /// Closing the transport then loses no response. Callers need a timeout, since the call waits for a client that
    /// died silently until the connection's idle timeout. Cancel-safe.
    pub async fn responses_arrived(&self) {
        let under_way = &self.shared.admissions.under_way;
        // Close the tracker, because `wait` returns only for a closed one. A closed tracker still tracks new responses.
        under_way.close();
        under_way.wait().await;
    }

    /// The number of connections refused by the node since the start, by reason.
    #[must_use]
    pub fn refusals(&self) -> BTreeMap<ConnectionCloseReason, u64> {
        self.shared.refusals.counts()
    }
}

#[async_trait]
impl Transport for QuicTransport {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.shared.connections.send(to, frame)
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        let give = |route: PeerLinkHandle, transfer| async move { route.bulk.give(to, transfer).await };
        self.shared.connections.carry_bulk(to, transfer, give).await
    }

    async fn receive(&self) -> Option<Incoming> {
        self.shared.connections.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.shared.bulks.receive().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        let shared = &self.shared;
        let mut dialers = shared.dialers.lock();
        if address.is_some() && shared.connections.address(node) == address {
            return;
        }
        shared.connections.set_address(node, address.clone());
        if let Some(old) = dialers.remove(&node) {
            old.abort();
        }
        shared.failures.lock().remove(&node);
        if let Some(address) = address {
            let dialling = Arc::clone(shared);
            let dialer = shared.tasks.spawn(async move {
                let carry = |link, pair| dialling.carry(link, pair);
                dialling.dialling().keep_connected(node, &address, carry).await;
            });
            dialers.extend(dialer.map(|dialer| (node, dialer)));
        }
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let peers = self.shared.connections.peers().into_iter();
        peers.map(|(status, route)| PeerStatus { path: route.map(|route| path(&route)), ..status }).collect()
    }

    fn exchanges_versions(&self) -> bool {
        true
    }

    fn wire_version(&self, peer: NodeId) -> u16 {
        let ours = self.shared.identity.wire_versions.end();
        self.shared.connections.route(peer).map_or(1, |route| route.wire_version_max.min(*ours))
    }

    fn bulk_bytes_delivered(&self, peer: NodeId) -> u64 {
        // Estimate the bytes delivered as the bytes sent minus the bytes lost. That is close enough, because QUIC keeps
        // sending only while earlier data arrives.
        self.shared.connections.route(peer).map_or(0, |route| {
            let stats = route.bulk.connection.stats();
            stats.udp_tx.bytes.saturating_sub(stats.path.lost_bytes)
        })
    }

    fn connect_failure(&self, peer: NodeId) -> Option<String> {
        self.connect_error(peer).map(|failure| failure.to_string())
    }

    fn connect_error(&self, peer: NodeId) -> Option<ConnectFailure> {
        let cause = self.shared.failures.lock().get(&peer).cloned();
        cause.filter(|_| self.shared.connections.connected(peer).is_none())
    }

    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        self.shared.dialling().probe(address).await
    }

    fn certificate_ends(&self) -> Option<CertificateExpiryTimes> {
        *self.shared.certificate_ends.lock()
    }

    async fn close(&self) {
        let shared = &self.shared;
        shared.connections.close();
        shared.bulks.close();
        shared.admissions.close();
        let endpoint = shared.endpoint.lock().take();
        if let Some(endpoint) = endpoint {
            endpoint.close(
                quinn::VarInt::from_u32(ConnectionCloseReason::Closing.code()),
                ConnectionCloseReason::Closing.name().as_bytes(),
            );
            shared.tasks.end();
            shared.pairing.close();
            if timeout(CLOSE_TIME_MAX, endpoint.wait_idle()).await.is_err() {
                // `leave_port` rebinds the endpoint to a spare socket, which must be registered with the endpoint's own
                // runtime. The caller's runtime may shut down first, which would break the socket while the endpoint's
                // task still uses it.
                let _entered = shared.runtime.enter();
                endpoint::leave_port(&endpoint);
            }
        }
        let _late = timeout(CLOSE_TIME_MAX, shared.released.clone().wait()).await;
    }
}

impl Drop for QuicTransport {
    fn drop(&mut self) {
        self.shared.tasks.end();
    }
}

struct SharedTransportState {
    identity: LocalIdentity,
    /// The QUIC endpoint; `None` once the transport is closed.
    endpoint: Mutex<Option<quinn::Endpoint>>,
    /// The tokio runtime on which the QUIC endpoint's task runs.
    runtime: Handle,
    released: PortReleaseSignal,
    local: SocketAddr,
    dials: Mutex<DialConfigs>,
    certificate_ends: Mutex<Option<CertificateExpiryTimes>>,
    connections: Connections<PeerLinkHandle>,
    bulks: BulkInbox,
    pairing: LanePairingTable,
    handshakes: HandshakeLimiter,
    admissions: ClientAdmissionControl,
    refusals: RefusalCounter,
    dialers: Mutex<BTreeMap<NodeId, AbortHandle>>,
    failures: Mutex<BTreeMap<NodeId, ConnectFailure>>,
    tasks: TransportTasks,
    /// Set when the socket has failed: the endpoint stopped accepting connections without being closed.
    is_deaf: watch::Sender<bool>,
    limits: QuicLimits,
    trust: TrustSource,
}

impl SharedTransportState {
    /// The endpoint, unless the transport is closed.
    fn endpoint(&self) -> Option<quinn::Endpoint> {
        self.endpoint.lock().clone()
    }

    async fn accept(self: Arc<Self>) {
        let Some(endpoint) = self.endpoint() else { return };
        while let Some(incoming) = endpoint.accept().await {
            let remote = incoming.remote_address();
            let address = if incoming.remote_address_validated() {
                AddressValidation::Proven
            } else {
                AddressValidation::Claimed
            };
            match self.handshakes.admit(remote, address) {
                HandshakeDecision::Begin(permit) => {
                    let greeting = Arc::clone(&self);
                    self.tasks.spawn(async move { greeting.greet(incoming, permit).await });
                }
                // Send a QUIC Retry, which makes the dialler prove its address. Ignore the result: `retry` fails only
                // for an address that is already validated.
                HandshakeDecision::Prove => drop(incoming.retry()),
                HandshakeDecision::Refuse => {
                    self.refusals.note(ConnectionCloseReason::TooMany, remote, &"handshakes");
                    incoming.refuse();
                }
            }
        }
        if self.endpoint().is_some() {
            tracing::error!(listen = %self.local, "socket_failed");
            self.is_deaf.send_replace(true);
            if self.trust == TrustSource::SharedSecret {
                // An application that uses a shared secret has only a `dyn Transport`, and can't call
                // `QuicTransport::failed`. Signal the socket's failure to it by closing the connections instead.
                self.connections.close();
                self.bulks.close();
            }
        }
    }

    /// Completes the handshake of an incoming connection, and serves it as a peer or a client connection, depending on
    /// its protocol.
    async fn greet(self: Arc<Self>, incoming: quinn::Incoming, permit: HandshakePermit) {
        let remote = incoming.remote_address();
        let connection = match timeout(self.limits.handshake_time_max, incoming.into_future()).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(error)) => {
                return match self.trust.other_secret(&error) {
                    Some(warning) => self.refusals.note(ConnectionCloseReason::Handshake, remote, &warning),
                    None => self.refusals.note(ConnectionCloseReason::of_handshake(&error), remote, &error),
                };
            }
            Err(_elapsed) => return self.refusals.note(ConnectionCloseReason::Handshake, remote, &"timed out"),
        };
        let greeted = match protocol(&connection).as_deref() {
            Some(tls::config::PEER_ALPN) => self.greet_peer(&connection, permit).await,
            Some(tls::config::CLIENT_ALPN) => {
                drop(permit);
                self.admissions.serve(&connection).await
            }
            _ => Err(ConnectionCloseReason::Handshake),
        };
        if let Err(refusal) = greeted {
            refusal.close(&connection);
            // Don't report the refusal if our own node id is 0. Such an endpoint only reserves a member's address, so
            // dials from that member's peers are expected.
            if self.identity.peer.node != NodeId(0) {
                self.refusals.note(refusal, remote, &handshake::subject(&connection).ok());
            }
        }
    }

    async fn greet_peer(
        self: &Arc<Self>,
        connection: &quinn::Connection,
        permit: HandshakePermit,
    ) -> Result<(), ConnectionCloseReason> {
        let time_limit = self.limits.handshake_time_max;
        let half = timeout(time_limit, self.identity.accept(connection.clone()));
        let half = half.await.map_err(|_elapsed| ConnectionCloseReason::MalformedHello)??;
        let Some(mut pair) = self.pairing.meet(half, time_limit).await? else { return Ok(()) };
        let peer = pair.control.hello.peer();
        self.refuse_copy(peer, connection.remote_address()).await.inspect_err(|refusal| pair.close(*refusal))?;
        drop(permit);
        let opened = self.connections.open(peer, peer.node, pair.route()).map_err(ConnectionCloseReason::from);
        let hellos_sent = match opened {
            Ok(link) => self.send_hellos(&mut pair).await.map(|()| link),
            Err(refusal) => Err(refusal),
        };
        match hellos_sent {
            Ok(link) => self.carry(link, pair),
            Err(refusal) => {
                pair.close(refusal);
                return Err(refusal);
            }
        }
        Ok(())
    }

    /// Guards against two processes running as the same node: if another process of `newcomer`'s node is connected and
    /// still responds, the policy may refuse `newcomer`.
    ///
    /// If `remote` is the node's own address, or that of the connected process, `newcomer` replaces that process
    /// without a liveness test.
    async fn refuse_copy(&self, newcomer: Peer, remote: SocketAddr) -> Result<(), ConnectionCloseReason> {
        let node = newcomer.node;
        if let Some((running, route)) = self.connections.connected(node).zip(self.connections.route(node))
            && running.incarnation == newcomer.incarnation
            && running.boot != newcomer.boot
            && route.control.remote_address() != remote
            && !self.handshakes.is_address_of(node, remote)
            && responds(&route.control).await
        {
            let policy = &self.identity.policy;
            let Err(reason) = policy.admit_beside(newcomer, running) else { return Ok(()) };
            // Two processes are running as the same node, and at most one may be told to exit. So tell the newcomer to
            // exit only if the policy would refuse it even without the other process. Arrival order and addresses can't
            // decide this, since other nodes may see different ones.
            let is_proved = policy.admit(newcomer).is_err();
            return Err(if is_proved {
                ConnectionCloseReason::of_identity(reason)
            } else {
                ConnectionCloseReason::Settled
            });
        }
        Ok(())
    }

    async fn send_hellos(&self, pair: &mut ConnectionPair) -> Result<(), ConnectionCloseReason> {
        for half in [&mut pair.control, &mut pair.bulk] {
            self.identity.say(&mut half.send, half.hello.lane, half.hello.dial).await?;
        }
        Ok(())
    }

    fn dialling(&self) -> DialContext<'_> {
        DialContext {
            identity: &self.identity,
            endpoint: &self.endpoint,
            local: self.local,
            configs: &self.dials,
            connections: &self.connections,
            handshakes: &self.handshakes,
            refusals: &self.refusals,
            failures: &self.failures,
            limits: &self.limits,
            trust: self.trust,
        }
    }

    fn carry(
        self: &Arc<Self>,
        link: blockraft_transport::connections::Connection<PeerLinkHandle>,
        pair: ConnectionPair,
    ) {
        let peer = link.peer();
        self.failures.lock().remove(&peer.node);
        let remote = pair.control.connection.remote_address();
        tracing::info!(node = %peer.node, boot = %peer.boot, %remote, "peer_connected");
        let budget = self.bulks.budget(peer);
        let limits = self.limits;
        let revoked_keys = self.identity.revoked_keys.clone();
        self.tasks.spawn(async move {
            let why = link::carry(link, pair, budget, &limits, &revoked_keys).await;
            tracing::info!(node = %peer.node, boot = %peer.boot, %remote, why, "peer_disconnected");
        });
    }
}

impl fmt::Debug for SharedTransportState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedTransportState")
            .field("ourselves", &self.identity)
            .field("local", &self.local)
            .finish_non_exhaustive()
    }
}

struct TlsConfigs {
    server: quinn::ServerConfig,
    control: quinn::ClientConfig,
    bulk: quinn::ClientConfig,
}

#[derive(Debug, Error)]
enum TlsError {
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error(transparent)]
    Quic(#[from] quinn::crypto::rustls::NoInitialCipherSuite),
}

impl TlsConfigs {
    fn of_node(
        credentials: &Credentials,
        clusters: &AcceptedClusters,
        (node, incarnation): (NodeId, Incarnation),
        trust: TrustSource,
        limits: &QuicLimits,
    ) -> Result<Self, BindError> {
        let subject = Subject::Node { cluster: clusters.own, node, incarnation };
        Self::new(credentials, subject, clusters, trust, limits).map_err(|error| match error {
            TlsError::Credentials(source) => BindError::Credentials { node, source },
            TlsError::Quic(source) => BindError::Quic(source),
        })
    }

    fn new(
        credentials: &Credentials,
        subject: Subject,
        clusters: &AcceptedClusters,
        trust: TrustSource,
        limits: &QuicLimits,
    ) -> Result<Self, TlsError> {
        credentials.check_subject(subject)?;
        let client = tls::config::client(credentials, clusters.clone(), tls::config::PEER_ALPN)?;
        let mut server = tls::config::server(credentials, clusters.clone())?;
        if trust == TrustSource::SharedSecret {
            // A transport with a shared secret serves no clients, so offer only the peer protocol in ALPN. A client is
            // then refused at its first TLS message, before any signature is computed.
            server.alpn_protocols.retain(|protocol| protocol == tls::config::PEER_ALPN);
        }
        Ok(Self {
            server: endpoint::server_config(server, limits)?,
            control: endpoint::client_config(client.clone(), ConnectionPurpose::Control, limits)?,
            bulk: endpoint::client_config(client, ConnectionPurpose::Bulk, limits)?,
        })
    }
}

fn protocol(connection: &quinn::Connection) -> Option<Vec<u8>> {
    connection.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol
}

fn path(route: &PeerLinkHandle) -> NetworkPathStatus {
    let mtu = route.bulk.connection.stats().path.current_mtu;
    NetworkPathStatus { round_trip: route.control.rtt(), mtu_bytes: mtu }
}

/// The timeout for each of the two waits in closing the transport: for the peers to be notified, and for the UDP port
/// to be released.
const CLOSE_TIME_MAX: core::time::Duration = core::time::Duration::from_secs(1);
