//! Dials another node: resolves its address, opens the control and bulk connections concurrently, and retries after a
//! failure.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use blockraft_transport::connections::{Connection, Connections};
use blockraft_transport::{ConnectFailure, PeerAddress, PeerProbeOutcome};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::address_race::{look_up, race};
use crate::handshakes::HandshakeLimiter;
use crate::hello::ConnectionLane;
use crate::limits::QuicLimits;
use crate::peer::backoff::Backoff;
use crate::peer::connect_failure::describe;
use crate::peer::handshake::{DialError, LocalIdentity, SERVER_NAME, subject};
use crate::peer::link::PeerLinkHandle;
use crate::peer::pairing::ConnectionPair;
use crate::refusal::{ConnectionCloseReason, RefusalCounter};
use crate::subject::Subject;
use crate::trust::TrustSource;

/// The parts of the transport that a dial borrows.
pub(crate) struct DialContext<'a> {
    pub(crate) identity: &'a LocalIdentity,
    /// The QUIC endpoint to dial from; `None` once the transport is closed.
    pub(crate) endpoint: &'a Mutex<Option<quinn::Endpoint>>,
    /// The local address that the endpoint is bound to.
    pub(crate) local: SocketAddr,
    pub(crate) configs: &'a Mutex<DialConfigs>,
    pub(crate) connections: &'a Connections<PeerLinkHandle>,
    pub(crate) handshakes: &'a HandshakeLimiter,
    pub(crate) refusals: &'a RefusalCounter,
    /// Why the last dial of each disconnected peer failed.
    pub(crate) failures: &'a Mutex<BTreeMap<NodeId, ConnectFailure>>,
    pub(crate) limits: &'a QuicLimits,
    pub(crate) trust: TrustSource,
}

/// Configurations of outgoing connections.
#[derive(Clone)]
pub(crate) struct DialConfigs {
    pub(crate) control: quinn::ClientConfig,
    pub(crate) bulk: quinn::ClientConfig,
}

impl DialContext<'_> {
    /// Dials `node` whenever it is disconnected, until the future is dropped. Passes every new connection to `carry`.
    pub(crate) async fn keep_connected(
        &self,
        node: NodeId,
        address: &PeerAddress,
        carry: impl Fn(Connection<PeerLinkHandle>, ConnectionPair) + Send + Sync,
    ) {
        let mut backoff = Backoff::new(self.limits.dial_pause_max);
        let mut is_told = false;
        loop {
            self.connections.disconnected(node).await;
            match self.dial(node, address).await {
                Ok((link, pair)) => {
                    carry(link, pair);
                    backoff.reset();
                }
                Err(error) => {
                    if matches!(error, DialError::RefusedByPeer(ConnectionCloseReason::LostKey)) && !is_told {
                        is_told = true;
                        let advice = "give this node a new certificate with `blockraft members renew`";
                        tracing::warn!(%node, advice, "peer_refused_our_key_as_lost");
                    }
                    tracing::debug!(%node, %address, %error, source = source_of(&error), "dial_failed");
                    // Record the failure only if the peer is still disconnected. If its own dial has succeeded
                    // meanwhile, the record would be stale, and would remain after that connection closes.
                    if self.connections.connected(node).is_none()
                        && let Some(cause) = describe(&error, address, self.trust)
                    {
                        self.failures.lock().insert(node, cause);
                    }
                }
            }
            sleep(backoff.pause()).await;
        }
    }

    async fn dial(
        &self,
        node: NodeId,
        address: &PeerAddress,
    ) -> Result<(Connection<PeerLinkHandle>, ConnectionPair), DialError> {
        let addresses = look_up(address).await.map_err(DialError::Lookup)?;
        self.handshakes.set_member(node, &addresses);
        // Race the addresses without sending a Hello, and greet only the winner: a second Hello would make the peer
        // replace the first connection.
        let attempt = |remote| self.step(node, remote, self.connect(node, remote));
        let raced = race(addresses, attempt).await;
        let (control, bulk) =
            raced.map_err(|errors| errors.into_iter().max_by_key(progress).unwrap_or(DialError::NoHost))?;
        self.step(node, control.remote_address(), self.greet(node, control, bulk)).await
    }

    /// Connects to `address` only to read the certificate of the process there. No Hello is sent, so that process
    /// doesn't replace an existing connection with this one.
    pub(crate) async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        let attempt = |remote| async move {
            timeout(self.limits.handshake_time_max, self.identify(remote)).await.unwrap_or(Err(DialError::TimedOut))
        };
        let error = match look_up(address).await {
            Ok(addresses) => match race(addresses, attempt).await {
                Ok(reached) => return reached,
                Err(errors) => errors.into_iter().max_by_key(progress).unwrap_or(DialError::NoHost),
            },
            Err(error) => DialError::Lookup(error),
        };
        describe(&error, address, self.trust).map_or(PeerProbeOutcome::Unsupported, PeerProbeOutcome::Failed)
    }

    async fn identify(&self, remote: SocketAddr) -> Result<PeerProbeOutcome, DialError> {
        let endpoint = self.endpoint.lock().clone().ok_or(DialError::RefusedByUs(ConnectionCloseReason::Closing))?;
        let config = self.configs.lock().control.clone();
        let connection = endpoint.connect_with(config, self.reachable(remote)?, SERVER_NAME)?.await?;
        let found = subject(&connection);
        ConnectionCloseReason::Closing.close(&connection);
        match found.map_err(DialError::RefusedByUs)? {
            Subject::Node { node: NodeId(0), .. } => Err(DialError::NotAdmitted),
            Subject::Node { node, incarnation, .. } => Ok(PeerProbeOutcome::Reached { node, incarnation }),
            _ => Err(DialError::RefusedByUs(ConnectionCloseReason::WrongRole)),
        }
    }

    /// Runs one step of a dial within the handshake timeout. If this node refuses the peer, counts and logs the
    /// refusal.
    async fn step<T>(
        &self,
        node: NodeId,
        remote: SocketAddr,
        step: impl Future<Output = Result<T, DialError>>,
    ) -> Result<T, DialError> {
        let outcome = timeout(self.limits.handshake_time_max, step).await.unwrap_or(Err(DialError::TimedOut));
        outcome.inspect_err(|error| {
            if let DialError::RefusedByUs(refusal) = error {
                self.refusals.note(*refusal, remote, &node);
            } else if let DialError::Connection(error) = error
                && let Some(warning) = self.trust.other_secret(error)
            {
                self.refusals.note(ConnectionCloseReason::Handshake, remote, &warning);
            }
        })
    }

    /// Opens the control and the bulk connection, and checks that `node` is at the other end.
    async fn connect(
        &self,
        node: NodeId,
        remote: SocketAddr,
    ) -> Result<(quinn::Connection, quinn::Connection), DialError> {
        let endpoint = self.endpoint.lock().clone().ok_or(DialError::RefusedByUs(ConnectionCloseReason::Closing))?;
        let remote = self.reachable(remote)?;
        let lane = |config| {
            let connecting = endpoint.connect_with(config, remote, SERVER_NAME);
            async move {
                let connection = connecting?.await?;
                let refusal = match subject(&connection) {
                    // Abandon this dial if the peer's own dial has already succeeded: replacing that connection would
                    // lose the frames in flight. The peer can be faster by a whole second if it was just starting and
                    // missed our first datagram.
                    _ if self.connections.connected(node).is_some() => ConnectionCloseReason::Settled,
                    Ok(Subject::Node { node: found, .. }) if found == node => return Ok(connection),
                    // A certificate with node id 0 belongs to a member that is still waiting for its identity. Abandon
                    // the dial without a warning: that member reports a long wait itself.
                    Ok(Subject::Node { node: NodeId(0), .. }) => {
                        self.give_up(&connection, node);
                        return Err(DialError::NotAdmitted);
                    }
                    Ok(Subject::Node { node: found, .. }) if self.is_successor(found, node) => {
                        self.give_up(&connection, node);
                        return Err(DialError::AddressReused);
                    }
                    // The address now belongs to a different node. Refuse before sending our Hello, which would replace
                    // our live connection to that node.
                    Ok(Subject::Node { .. }) => ConnectionCloseReason::UnexpectedNode,
                    Ok(_) | Err(_) => return Ok(connection),
                };
                refusal.close(&connection);
                Err(DialError::RefusedByUs(refusal))
            }
        };
        let DialConfigs { control, bulk } = self.configs.lock().clone();
        tokio::try_join!(lane(control), lane(bulk))
    }

    /// Whether `found` is a newer member that has taken over the address of `dialled`. Such dials are expected: members
    /// keep dialling a replaced node for a while after its removal, and so does its successor until it has caught up.
    fn is_successor(&self, found: NodeId, dialled: NodeId) -> bool {
        let address = |node| self.connections.address(node);
        dialled < found && (found == self.identity.peer.node || address(found) == address(dialled))
    }

    /// Closes an abandoned outgoing connection to `node`, with a reason that makes neither end log a warning.
    fn give_up(&self, connection: &quinn::Connection, node: NodeId) {
        ConnectionCloseReason::Closing.close(connection);
        self.refusals.note(ConnectionCloseReason::Closing, connection.remote_address(), &node);
    }

    async fn greet(
        &self,
        node: NodeId,
        control: quinn::Connection,
        bulk: quinn::Connection,
    ) -> Result<(Connection<PeerLinkHandle>, ConnectionPair), DialError> {
        let dial = rand::random();
        let lane = |connection, lane| self.identity.greet(connection, node, (lane, dial));
        let (control, bulk) =
            tokio::try_join!(lane(control, ConnectionLane::Control), lane(bulk, ConnectionLane::Bulk))?;
        let pair = ConnectionPair { control, bulk };
        let peer = pair.control.hello.peer();
        if pair.bulk.hello.peer() != peer {
            pair.close(ConnectionCloseReason::HelloDisagrees);
            return Err(DialError::RefusedByUs(ConnectionCloseReason::HelloDisagrees));
        }
        match self.connections.open(peer, self.identity.peer.node, pair.route()).map_err(ConnectionCloseReason::from) {
            Ok(link) => Ok((link, pair)),
            Err(refusal) => {
                pair.close(refusal);
                Err(DialError::RefusedByUs(refusal))
            }
        }
    }

    /// Converts `remote` to an address that our socket can send to. An IPv6 socket reaches IPv4 addresses only in
    /// IPv4-mapped form, and not at all if it is bound to a specific IPv6 address.
    fn reachable(&self, remote: SocketAddr) -> Result<SocketAddr, DialError> {
        match (self.local.ip(), remote.ip()) {
            (IpAddr::V6(local), IpAddr::V4(ip)) if local.is_unspecified() || local.to_ipv4_mapped().is_some() => {
                Ok(SocketAddr::new(ip.to_ipv6_mapped().into(), remote.port()))
            }
            _ if self.local.is_ipv4() == remote.is_ipv4() => Ok(remote),
            _ => Err(DialError::OtherIpVersion),
        }
    }
}

fn source_of(error: &DialError) -> String {
    std::error::Error::source(error).map(ToString::to_string).unwrap_or_default()
}

/// Ranks an error by how far the dial got. If a host name has several addresses, the attempt that got furthest explains
/// the failure best.
const fn progress(error: &DialError) -> u8 {
    match error {
        DialError::Lookup(_) | DialError::NoHost | DialError::Connect(_) | DialError::OtherIpVersion => 0,
        DialError::TimedOut => 1,
        DialError::Connection(_)
        | DialError::NotAdmitted
        | DialError::AddressReused
        | DialError::RefusedByPeer(_)
        | DialError::RefusedByUs(_) => 2,
    }
}
