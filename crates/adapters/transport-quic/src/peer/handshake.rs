//! Certificate, Hello and policy: the checks between a QUIC connection and a [`Peer`].
//!
//! Both ends run the same checks: the certificate's name, the Hello and the expected id have to agree, and the node's
//! own policy makes the final decision. A refusal closes the connection with a reason code. A removed peer is told that
//! it was removed, whatever its versions and key.

use core::fmt;
use core::ops::RangeInclusive;
use std::sync::Arc;

use blockraft_transport::{IdentityRefusal, Peer};
use blockraft_types::NodeId;
use quinn::{ConnectError, Connection, ConnectionError, RecvStream, SendStream, WriteError};
use rustls_pki_types::CertificateDer;
use thiserror::Error;

use crate::hello::{ConnectionLane, HELLO_BYTES_MAX, Hello};
use crate::policy::IdentityPolicy;
use crate::refusal::ConnectionCloseReason;
use crate::revoked_keys::{KeyFingerprint, RevokedKeys};
use crate::subject::Subject;
use crate::trust::AcceptedClusters;

/// The node's own identity, versions and policy.
#[derive(Clone, Debug)]
pub(crate) struct LocalIdentity {
    pub(crate) clusters: AcceptedClusters,
    pub(crate) peer: Peer,
    pub(crate) wire_versions: RangeInclusive<u16>,
    pub(crate) policy: Arc<dyn IdentityPolicy>,
    pub(crate) revoked_keys: RevokedKeys,
}

/// The control or bulk connection to a peer, after the peer's Hello was received and accepted.
pub(crate) struct LaneConnection {
    pub(crate) connection: Connection,
    pub(crate) send: SendStream,
    pub(crate) receive: RecvStream,
    pub(crate) hello: Hello,
}

/// Why a dial failed.
#[derive(Debug, Error)]
pub(crate) enum DialError {
    #[error("can't resolve the address")]
    Lookup(#[source] std::io::Error),
    #[error("the host name resolves to no address")]
    NoHost,
    #[error("the address can't be dialled")]
    Connect(#[from] ConnectError),
    #[error("the socket has another IP version than the address")]
    OtherIpVersion,
    #[error("the connection failed")]
    Connection(#[from] ConnectionError),
    #[error("the peer closed the connection: {0}")]
    RefusedByPeer(ConnectionCloseReason),
    #[error("we refused the peer: {0}")]
    RefusedByUs(ConnectionCloseReason),
    #[error("the process at the address has not been admitted to the cluster yet")]
    NotAdmitted,
    #[error("the address now belongs to a newer member")]
    AddressReused,
    #[error("no answer in time")]
    TimedOut,
}

impl LocalIdentity {
    /// Sends our Hello on a newly dialled control or bulk connection, and waits for the peer's Hello.
    pub(crate) async fn greet(
        &self,
        connection: Connection,
        node: NodeId,
        (lane, dial): (ConnectionLane, u64),
    ) -> Result<LaneConnection, DialError> {
        let greeting = async {
            let (mut send, mut receive) =
                connection.open_bi().await.map_err(|_| ConnectionCloseReason::MalformedHello)?;
            self.say(&mut send, lane, dial).await?;
            let hello = hear(&mut receive).await?;
            if hello.node != node {
                return Err(ConnectionCloseReason::UnexpectedNode);
            }
            self.check(&connection, &hello)?;
            if (hello.lane, hello.dial) != (lane, dial) {
                return Err(ConnectionCloseReason::HelloDisagrees);
            }
            Ok((send, receive, hello))
        };
        match greeting.await {
            Ok((send, receive, hello)) => Ok(LaneConnection { connection, send, receive, hello }),
            Err(refusal) => match connection.close_reason() {
                Some(reason) => {
                    let refusal = ConnectionCloseReason::of(&reason);
                    self.report_peer_refusal(&connection, refusal);
                    // `Handshake` only says that TLS failed. In that case, report quinn's connection error instead,
                    // which contains the more informative TLS alert.
                    let refusal = refusal.filter(|refusal| *refusal != ConnectionCloseReason::Handshake);
                    Err(refusal.map_or(reason.into(), DialError::RefusedByPeer))
                }
                None => {
                    refusal.close(&connection);
                    Err(DialError::RefusedByUs(refusal))
                }
            },
        }
    }

    /// Receives the Hello of a node that dialled us. We respond with our own Hello once both lanes are connected.
    pub(crate) async fn accept(&self, connection: Connection) -> Result<LaneConnection, ConnectionCloseReason> {
        let (send, mut receive) =
            connection.accept_bi().await.map_err(|_| ConnectionCloseReason::of_greeting(connection.close_reason()))?;
        let hello =
            hear(&mut receive).await.map_err(|_| ConnectionCloseReason::of_greeting(connection.close_reason()))?;
        self.check(&connection, &hello)?;
        Ok(LaneConnection { connection, send, receive, hello })
    }

    /// Sends our Hello.
    pub(crate) async fn say(
        &self,
        send: &mut SendStream,
        lane: ConnectionLane,
        dial: u64,
    ) -> Result<(), ConnectionCloseReason> {
        let hello = Hello::new(self.clusters.own, self.peer, lane, dial, &self.wire_versions).encode();
        let length = u16::try_from(hello.len()).expect("a hello is far shorter than 64 KiB").to_be_bytes();
        // Maps a failure to send the Hello to a close reason. Such a failure is often harmless: a dialler that already
        // has another connection to this node closes this one, or drops the stream just before closing.
        let unsaid = |error| match error {
            WriteError::ConnectionLost(reason) => ConnectionCloseReason::of_greeting(Some(reason)),
            WriteError::Stopped(_) => ConnectionCloseReason::Closing,
            _ => ConnectionCloseReason::MalformedHello,
        };
        send.write_all(&length).await.map_err(unsaid)?;
        send.write_all(&hello).await.map_err(unsaid)
    }

    fn check(&self, connection: &Connection, hello: &Hello) -> Result<(), ConnectionCloseReason> {
        let Subject::Node { cluster, node, incarnation } = subject(connection)? else {
            return Err(ConnectionCloseReason::WrongRole);
        };
        if (hello.cluster, hello.node, hello.incarnation) != (cluster, node, incarnation) {
            return Err(ConnectionCloseReason::HelloDisagrees);
        }
        if node == self.peer.node {
            return Err(ConnectionCloseReason::Identity);
        }
        let usable = self.check_versions(hello).and_then(|()| self.revoked_keys.check(&key(connection)?));
        // Protocol version 0 marks an endpoint that runs without peers, such as a recovered copy of a data directory.
        // If either end offers it, don't tell the peer that it was removed from the cluster, which would make it stop
        // writing.
        let wants_peers = hello.wire_version_max != 0 && *self.wire_versions.end() != 0;
        match usable {
            Ok(()) => self.policy.admit(hello.peer()).map_err(ConnectionCloseReason::of_identity),
            // The peer is refused anyway, for its protocol versions or a revoked key. If it was also removed from the
            // cluster, report `Removed`, because only this reason makes the peer stop writing.
            Err(_) if wants_peers && self.policy.admit(hello.peer()) == Err(IdentityRefusal::Removed) => {
                Err(ConnectionCloseReason::Removed)
            }
            Err(refusal) => Err(refusal),
        }
    }

    fn check_versions(&self, hello: &Hello) -> Result<(), ConnectionCloseReason> {
        // The peer is too old if its newest protocol version is below our oldest. Version 0 is exempt: it doesn't
        // indicate an old release, but an endpoint that runs without peers.
        if (1..*self.wire_versions.start()).contains(&hello.wire_version_max) {
            return Err(ConnectionCloseReason::TooOld);
        }
        if !hello.shares_version(&self.wire_versions) {
            return Err(ConnectionCloseReason::NoCommonVersion);
        }
        Ok(())
    }

    /// Informs the policy if the peer refused this node's identity. The peer is believed because the TLS handshake
    /// authenticated it, unless its key is revoked.
    fn report_peer_refusal(&self, connection: &Connection, refusal: Option<ConnectionCloseReason>) {
        if let Some(reason) = refusal.and_then(ConnectionCloseReason::identity)
            && let Ok(Subject::Node { cluster, node, incarnation }) = subject(connection)
            && self.clusters.contains(cluster)
            && key(connection).is_ok_and(|key| self.revoked_keys.check(&key).is_ok())
            && (reason != IdentityRefusal::Removed || self.policy.heeds_removal_by(node, incarnation))
        {
            self.policy.refused_by(node, reason);
        }
    }
}

impl fmt::Debug for LaneConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LaneConnection").field("hello", &self.hello).finish_non_exhaustive()
    }
}

/// The subject of the other end's certificate, which the handshake has verified.
pub(crate) fn subject(connection: &Connection) -> Result<Subject, ConnectionCloseReason> {
    certificate(connection)
        .and_then(|shown| Subject::of_certificate(&shown).ok())
        .ok_or(ConnectionCloseReason::Handshake)
}

/// The fingerprint of the other end's key.
pub(crate) fn key(connection: &Connection) -> Result<KeyFingerprint, ConnectionCloseReason> {
    certificate(connection)
        .and_then(|shown| KeyFingerprint::of_certificate(&shown).ok())
        .ok_or(ConnectionCloseReason::Handshake)
}

/// The other end's certificate.
pub(crate) fn certificate(connection: &Connection) -> Option<CertificateDer<'static>> {
    let identity = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    identity.into_iter().next()
}

async fn hear(receive: &mut RecvStream) -> Result<Hello, ConnectionCloseReason> {
    let malformed = |_| ConnectionCloseReason::MalformedHello;
    let mut length = [0; 2];
    receive.read_exact(&mut length).await.map_err(malformed)?;
    let mut buffer = [0; HELLO_BYTES_MAX];
    let bytes =
        buffer.get_mut(..usize::from(u16::from_be_bytes(length))).ok_or(ConnectionCloseReason::MalformedHello)?;
    receive.read_exact(bytes).await.map_err(malformed)?;
    Hello::decode(bytes).map_err(|_| ConnectionCloseReason::MalformedHello)
}

/// A placeholder for the server name that TLS requires. It is never sent; nodes are identified by the names in their
/// certificates.
pub(crate) const SERVER_NAME: &str = "blockraft.invalid";
