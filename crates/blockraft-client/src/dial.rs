//! Opens connections to members: over QUIC, or through a scripted fake in tests.

use core::fmt::Debug;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_transport_quic::{
    ClientConnection, ConnectError, ConnectionCloseReason, Credentials, KeyFingerprint, RequestError,
};
use blockraft_types::ClusterId;
use bytes::Bytes;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use crate::config::MemberAddress;
use crate::unavailable::MemberFailureKind;

/// Connects to members.
#[async_trait]
pub(crate) trait Dialer: Debug + Send + Sync + 'static {
    /// Connects to `member`.
    async fn dial(&self, member: &MemberAddress) -> Result<Arc<dyn MemberConnection>, MemberFailureKind>;

    /// Checks whether a member is alive, waiting no longer than `time_limit`.
    async fn probe(&self, member: &MemberAddress, time_limit: Duration) -> MemberLiveness;

    /// Resolves when the member's port is closed at every one of its IP addresses, which means that its process is
    /// gone.
    async fn until_gone(&self, member: &MemberAddress);
}

/// A connection to a member.
#[async_trait]
pub(crate) trait MemberConnection: Debug + Send + Sync + 'static {
    /// Sends a request and waits for the response. After cancellation, the outcome is unknown.
    async fn request(&self, header: Bytes, body: Bytes) -> Result<(Bytes, Bytes), RequestError>;

    /// Pings the member and waits for its reply. Has no other effect.
    async fn prove(&self) -> Result<(), RequestError>;

    /// Whether the connection is open, as far as this end knows.
    fn is_open(&self) -> bool;

    /// The IP address and port of the member, if known.
    fn remote_address(&self) -> Option<SocketAddr> {
        None
    }

    /// The bytes received from the member so far, including those that aren't part of a response.
    fn bytes_received(&self) -> u64 {
        0
    }

    /// The total bytes sent to and received from the member so far. Sent bytes also show progress, because QUIC keeps
    /// sending only while earlier data is acknowledged.
    fn bytes_moved(&self) -> u64 {
        self.bytes_received()
    }

    /// The validity period of the member's certificate, if known.
    fn certificate_validity(&self) -> Option<CertificateValidity> {
        None
    }

    /// The fingerprint of the member's key, if known.
    fn key_fingerprint(&self) -> Option<KeyFingerprint> {
        None
    }

    /// The member's reason for closing the connection, if any.
    fn refusal(&self) -> Option<ConnectionCloseReason> {
        None
    }

    /// The failure to report for a request that got no response on this connection.
    fn silence(&self) -> MemberFailureKind {
        if self.refusal() == Some(ConnectionCloseReason::LostKey) {
            MemberFailureKind::LostKey
        } else {
            MemberFailureKind::NoResponse
        }
    }

    /// Closes the connection.
    async fn close(&self);
}

/// Whether a member is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberLiveness {
    /// The member responds.
    Alive,
    /// The port is closed: the process is gone.
    Gone,
    /// No response: the member is stopped, unreachable, or too slow.
    Silent,
}

/// Reaches members over QUIC.
#[derive(Debug)]
pub(crate) struct QuicDialer {
    pub(crate) cluster: ClusterId,
    pub(crate) credentials: Credentials,
}

#[async_trait]
impl Dialer for QuicDialer {
    async fn dial(&self, member: &MemberAddress) -> Result<Arc<dyn MemberConnection>, MemberFailureKind> {
        let connecting = ClientConnection::connect(&member.address, &self.credentials, self.cluster);
        // Race the dial against a closed-port check: QUIC would keep dialling a closed port until the handshake times
        // out, while the kernel reports it at once.
        let connection = tokio::select! {
            connected = connecting => connected.map_err(|error| match error {
                // Report a busy member separately from a failed connection: it is alive, and may have capacity a moment
                // later.
                busy if busy.is_busy() => MemberFailureKind::Busy,
                error => MemberFailureKind::Connect(Arc::new(error)),
            })?,
            () = until_refused(member) => return Err(MemberFailureKind::NobodyListens),
        };
        if connection.node() != member.node {
            return Err(MemberFailureKind::OtherNode { found: connection.node() });
        }
        Ok(Arc::new(connection))
    }

    async fn probe(&self, member: &MemberAddress, time_limit: Duration) -> MemberLiveness {
        let connecting = ClientConnection::connect(&member.address, &self.credentials, self.cluster);
        tokio::select! {
            connected = timeout(time_limit, connecting) => match connected {
                Ok(Ok(connection)) => {
                    // Close in the background: closing waits until the close frame is sent, and the caller needn't wait
                    // for that.
                    tokio::spawn(async move { connection.close().await });
                    MemberLiveness::Alive
                }
                // A refused connection or a failed handshake shows that the node is alive. It may only have reached its
                // connection limit.
                Ok(Err(ConnectError::Refused { .. } | ConnectError::Handshake { .. })) => MemberLiveness::Alive,
                Ok(Err(_)) | Err(_) => MemberLiveness::Silent,
            },
            () = until_refused(member) => MemberLiveness::Gone,
        }
    }

    async fn until_gone(&self, member: &MemberAddress) {
        until_refused(member).await;
    }
}

#[async_trait]
impl MemberConnection for ClientConnection {
    async fn request(&self, header: Bytes, body: Bytes) -> Result<(Bytes, Bytes), RequestError> {
        Self::request(self, header, body).await
    }

    async fn prove(&self) -> Result<(), RequestError> {
        Self::prove(self).await
    }

    fn is_open(&self) -> bool {
        Self::is_open(self)
    }

    fn remote_address(&self) -> Option<SocketAddr> {
        Some(Self::remote_address(self))
    }

    fn bytes_received(&self) -> u64 {
        Self::bytes_received(self)
    }

    fn bytes_moved(&self) -> u64 {
        Self::bytes_moved(self)
    }

    fn certificate_validity(&self) -> Option<CertificateValidity> {
        Self::certificate_validity(self)
    }

    fn key_fingerprint(&self) -> Option<KeyFingerprint> {
        Self::key_fingerprint(self)
    }

    fn refusal(&self) -> Option<ConnectionCloseReason> {
        Self::refusal(self)
    }

    async fn close(&self) {
        Self::close(self).await;
    }
}

/// Resolves when the kernel reports a closed port at every address of the member; otherwise never.
///
/// A node ignores an empty datagram, since it is no QUIC packet. A closed port responds with "port unreachable", and
/// the kernel passes the error on to a connected socket.
async fn until_refused(member: &MemberAddress) {
    if refused(member).await.is_none() {
        std::future::pending::<()>().await;
    }
}

async fn refused(member: &MemberAddress) -> Option<()> {
    let addresses: Vec<_> = tokio::net::lookup_host(member.address.as_str()).await.ok()?.collect();
    if addresses.is_empty() {
        return None;
    }
    for address in addresses {
        let unspecified: SocketAddr = match address {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        let socket = UdpSocket::bind(unspecified).await.ok()?;
        socket.connect(address).await.ok()?;
        socket.send(&[]).await.ok()?;
        match socket.recv(&mut [0; 1]).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {}
            Ok(_) | Err(_) => return None,
        }
    }
    Some(())
}
