//! The client's side of the client lane: each request and its response use one stream.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use blockraft_transport::PeerAddress;
use blockraft_transport::limits::{BULK_BODY_BYTES_MAX, BULK_HEADER_BYTES_MAX};
use blockraft_types::{ClusterId, NodeId};
use bytes::Bytes;
use quinn::{ConnectionError, RecvStream, SendStream, VarInt, WriteError};
use thiserror::Error;
use tokio::time::timeout;

use crate::address_race::{look_up, race};
use crate::client::body_queue::RequestBodyQueue;
use crate::endpoint::{self, ConnectionPurpose, ResetKey};
use crate::frame::{FramePreamble, StreamError, read_bytes, read_end};
use crate::limits::QuicLimits;
use crate::peer::handshake;
use crate::pki::authority::CertificateValidity;
use crate::pki::credentials::{Credentials, CredentialsError};
use crate::refusal::ConnectionCloseReason;
use crate::revoked_keys::KeyFingerprint;
use crate::subject::Subject;
use crate::tls;
use crate::trust::HandshakeFailure;

/// A client's connection to a node.
#[derive(Debug)]
pub struct ClientConnection {
    endpoint: quinn::Endpoint,
    connection: quinn::Connection,
    node: NodeId,
    bodies: RequestBodyQueue,
}

/// Why connecting to a node failed.
///
/// No request was sent yet: try another node, or the same node later.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The client's own credentials can't be used.
    #[error("invalid client credentials")]
    Credentials(#[from] CredentialsError),
    /// The address can't be looked up or dialled.
    #[error("dialling {address}")]
    Dial {
        /// The node's address.
        address: PeerAddress,
        /// The cause.
        source: std::io::Error,
    },
    /// The handshake failed: no node responded, or the other end doesn't belong to this cluster.
    #[error("can't connect to {address}")]
    Handshake {
        /// The node's address.
        address: PeerAddress,
        /// The cause.
        source: ConnectionError,
    },
    /// The node refused the client, or the client refused the node.
    #[error("{address}: {refusal}")]
    Refused {
        /// The node's address.
        address: PeerAddress,
        /// The reason.
        refusal: ConnectionCloseReason,
    },
    /// The node didn't respond in time.
    #[error("no answer from {address} in time")]
    TimedOut {
        /// The node's address.
        address: PeerAddress,
    },
}

impl ConnectError {
    /// Whether the node's or the client's certificate isn't valid now: it has expired, or a clock is wrong.
    #[must_use]
    pub fn is_certificate_outdated(&self) -> bool {
        self.handshake_failure() == Some(HandshakeFailure::NotValidNow)
    }

    /// Whether one end doesn't trust the authority of the other end's certificate.
    #[must_use]
    pub fn is_untrusted(&self) -> bool {
        self.handshake_failure() == Some(HandshakeFailure::Untrusted)
    }

    /// Whether the node has too many handshakes in progress, so that a later attempt may succeed.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.handshake_failure() == Some(HandshakeFailure::Busy)
    }

    /// Ranks the error by how far the connection attempt got. If a host name has several addresses, the attempt that
    /// got furthest explains the failure best.
    const fn progress(&self) -> u8 {
        match self {
            Self::Credentials(_) | Self::Dial { .. } => 0,
            Self::TimedOut { .. } => 1,
            Self::Handshake { .. } | Self::Refused { .. } => 2,
        }
    }

    fn handshake_failure(&self) -> Option<HandshakeFailure> {
        let Self::Handshake { source, .. } = self else { return None };
        HandshakeFailure::of(source)
    }
}

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The header or body exceeds the lane's limits, which is a bug in the caller.
    #[error("a request with {header_bytes} header bytes and {body_bytes} body bytes is over the limits")]
    TooLarge {
        /// Size of the header.
        header_bytes: usize,
        /// Size of the body.
        body_bytes: usize,
    },
    /// The connection ended before the whole request was sent, so the node never saw it; retry on this or another node.
    #[error("the request was not sent")]
    NotSent,
    /// The node was too busy and didn't execute the request; retry later, or on another node.
    #[error("the node is busy")]
    Busy,
    /// The request may have been carried out: the connection ended, or the node dropped the request, before a response
    /// arrived.
    #[error("the request was sent, but no response arrived")]
    Unknown,
}

/// The error code with which a request's stream is reset or stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamResetCode {
    Cancelled,
    Busy,
    NoResponse,
    Malformed,
}

impl ClientConnection {
    /// Connects to a node of `cluster`, trying the addresses of its host name concurrently.
    ///
    /// The timeout for each address is five seconds. The DNS lookup is limited only by the resolver's own timeouts.
    ///
    /// # Errors
    ///
    /// [`ConnectError`].
    pub async fn connect(
        address: &PeerAddress,
        credentials: &Credentials,
        cluster: ClusterId,
    ) -> Result<Self, ConnectError> {
        let limits = QuicLimits::default();
        let dial = |source| ConnectError::Dial { address: address.clone(), source };
        let tls = tls::config::client(credentials, cluster, tls::config::CLIENT_ALPN)?;
        let tls = &tls;
        let limits = &limits;
        let attempt = |remote| async move {
            let unspecified = match remote {
                SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
                SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
            };
            let endpoint = endpoint::endpoint(unspecified, &ResetKey::random(), None, limits);
            let (endpoint, _released) = endpoint.map_err(dial)?;
            let config = endpoint::client_config(tls.clone(), ConnectionPurpose::Client, limits);
            let config = config.map_err(|error| dial(std::io::Error::other(error)))?;
            let connecting = endpoint.connect_with(config, remote, handshake::SERVER_NAME);
            let connecting = connecting.map_err(|error| dial(std::io::Error::other(error)))?;
            match timeout(limits.handshake_time_max, connecting).await {
                Ok(Ok(connection)) => Self::greeted(endpoint, connection, address),
                Ok(Err(source)) => Err(ConnectError::Handshake { address: address.clone(), source }),
                Err(_elapsed) => Err(ConnectError::TimedOut { address: address.clone() }),
            }
        };
        race(look_up(address).await.map_err(dial)?, attempt).await.map_err(|errors| {
            let furthest = errors.into_iter().max_by_key(ConnectError::progress);
            furthest.unwrap_or_else(|| dial(std::io::ErrorKind::AddrNotAvailable.into()))
        })
    }

    /// The node at the other end.
    #[must_use]
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// The IP address and port of the node. Only for `blockraft-client`.
    #[doc(hidden)]
    #[must_use]
    pub fn remote_address(&self) -> SocketAddr {
        self.connection.remote_address()
    }

    /// The number of bytes received from the node so far.
    ///
    /// While the number grows, the node is alive, however long a response takes.
    #[must_use]
    pub fn bytes_received(&self) -> u64 {
        self.connection.stats().udp_rx.bytes
    }

    /// The number of bytes sent to the node and received from it so far.
    ///
    /// While the number grows fast, a long request or response is under way.
    #[must_use]
    pub fn bytes_moved(&self) -> u64 {
        let stats = self.connection.stats();
        stats.udp_tx.bytes + stats.udp_rx.bytes
    }

    /// The validity period of the node's certificate.
    #[must_use]
    pub fn certificate_validity(&self) -> Option<CertificateValidity> {
        CertificateValidity::of_certificate(&handshake::certificate(&self.connection)?).ok()
    }

    /// The fingerprint of the node's key.
    #[must_use]
    pub fn key_fingerprint(&self) -> Option<KeyFingerprint> {
        handshake::key(&self.connection).ok()
    }

    /// Whether the connection is open, as far as the client knows.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.connection.close_reason().is_none()
    }

    /// The node's reason for closing the connection, if any.
    #[must_use]
    pub fn refusal(&self) -> Option<ConnectionCloseReason> {
        self.connection.close_reason().as_ref().and_then(ConnectionCloseReason::of)
    }

    /// Sends a request and waits for the response.
    ///
    /// Requests on the same connection are independent. With 64 requests under way, the call waits until one finishes.
    /// Large bodies are sent one after the other.
    ///
    /// Cancellation: a dropped call is reported to the node; whether the request was carried out is unknown.
    ///
    /// # Errors
    ///
    /// [`RequestError`]; the request may have been executed only if the error is [`Unknown`](RequestError::Unknown).
    pub async fn request(&self, header: Bytes, body: Bytes) -> Result<(Bytes, Bytes), RequestError> {
        if header.len() > BULK_HEADER_BYTES_MAX || body.len() > BULK_BODY_BYTES_MAX {
            return Err(RequestError::TooLarge { header_bytes: header.len(), body_bytes: body.len() });
        }
        let mut permit = self.bodies.enter(body.len()).await;
        let (send, receive) = self.connection.open_bi().await.map_err(|_| RequestError::NotSent)?;
        let mut exchange = InFlightRequest { send, receive, responded: false };
        let sent = exchange.ask(header, body).await;
        permit.written();
        match sent {
            // Read the response even if the node stopped the stream: it may respond, or refuse, before reading the
            // whole request.
            Ok(()) | Err(WriteError::Stopped(_)) => exchange.read_response().await,
            Err(WriteError::ConnectionLost(_) | WriteError::ClosedStream | WriteError::ZeroRttRejected) => {
                Err(RequestError::NotSent)
            }
        }
    }

    /// Checks that the node is alive: its transport responds to an empty request itself, without executing anything.
    ///
    /// If a request fails after a successful check, it was at least sent to a live node.
    ///
    /// # Errors
    ///
    /// Any [`RequestError`]. A node that has just crashed doesn't respond at all.
    pub async fn prove(&self) -> Result<(), RequestError> {
        self.request(Bytes::new(), Bytes::new()).await.map(drop)
    }

    /// Closes the connection.
    ///
    /// Requests in flight fail. The close is sent only once: if that packet is lost, the node counts the connection
    /// until its idle timeout.
    pub async fn close(&self) {
        ConnectionCloseReason::Closing.close(&self.connection);
        // Wait only briefly for the endpoint to become idle. QUIC keeps a closed connection for several round trips to
        // respond to late packets, and a client doesn't need to wait for that.
        let _left = timeout(FAREWELL_TIME_MAX, self.endpoint.wait_idle()).await;
    }

    /// Moves the connection to another local port, to simulate a NAT router that forgot the port mapping.
    #[cfg(test)]
    pub(crate) fn change_address(&self) {
        let socket = std::net::UdpSocket::bind("0.0.0.0:0").expect("there is a free port");
        self.endpoint.rebind(socket).expect("it can be used");
    }

    #[cfg(test)]
    pub(crate) fn stats(&self) -> quinn::ConnectionStats {
        self.connection.stats()
    }

    /// A raw stream, for tests of misbehaving clients.
    #[cfg(test)]
    pub(crate) async fn open_stream(&self) -> (SendStream, RecvStream) {
        self.connection.open_bi().await.expect("the connection is open")
    }

    fn greeted(
        endpoint: quinn::Endpoint,
        connection: quinn::Connection,
        address: &PeerAddress,
    ) -> Result<Self, ConnectError> {
        match handshake::subject(&connection) {
            Ok(Subject::Node { node, .. }) => {
                Ok(Self { endpoint, connection, node, bodies: RequestBodyQueue::default() })
            }
            Ok(Subject::Client { .. }) => Err(ConnectionCloseReason::WrongRole),
            Err(refusal) => Err(refusal),
        }
        .map_err(|refusal| ConnectError::Refused { address: address.clone(), refusal })
    }
}

/// A request under way; dropping it early cancels the request at both ends.
struct InFlightRequest {
    send: SendStream,
    receive: RecvStream,
    responded: bool,
}

impl InFlightRequest {
    async fn ask(&mut self, header: Bytes, body: Bytes) -> Result<(), WriteError> {
        self.send.write_all(&FramePreamble::of(&header, &body).encode()).await?;
        // The node executes a request once it has all the bytes, even if the stream isn't finished. So no error may be
        // returned after the last byte: skip empty parts, and ignore the result of `finish`.
        for part in [header, body] {
            if !part.is_empty() {
                self.send.write_chunk(part).await?;
            }
        }
        let _gone_already = self.send.finish();
        Ok(())
    }

    async fn read_response(mut self) -> Result<(Bytes, Bytes), RequestError> {
        let no_response = |error| match error {
            StreamError::Reset { code } if code == StreamResetCode::Busy.code().into_inner() => RequestError::Busy,
            StreamError::Reset { .. } | StreamError::Ended | StreamError::Malformed => RequestError::Unknown,
        };
        let preamble = FramePreamble::read(&mut self.receive, BULK_HEADER_BYTES_MAX, BULK_BODY_BYTES_MAX).await;
        let preamble = preamble.map_err(no_response)?;
        let header = read_bytes(&mut self.receive, preamble.header_bytes as usize).await.map_err(no_response)?;
        let body = read_bytes(&mut self.receive, preamble.body_bytes as usize).await.map_err(no_response)?;
        read_end(&mut self.receive);
        self.responded = true;
        Ok((header, body))
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        if !self.responded {
            let _gone = self.send.reset(StreamResetCode::Cancelled.code());
            let _gone = self.receive.stop(StreamResetCode::Cancelled.code());
        }
    }
}

impl StreamResetCode {
    pub(crate) fn code(self) -> VarInt {
        VarInt::from_u32(match self {
            Self::Cancelled => 1,
            Self::Busy => 2,
            Self::NoResponse => 3,
            Self::Malformed => 4,
        })
    }
}

/// How long to wait for a connection's closing packet to be sent.
const FAREWELL_TIME_MAX: Duration = Duration::from_millis(20);
