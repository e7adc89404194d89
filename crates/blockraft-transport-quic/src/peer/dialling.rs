//! Dialling another node: the look-up of the address, two connections at once, and the next try after a failure.

use std::net::{IpAddr, SocketAddr};

use blockraft_transport::PeerAddress;
use blockraft_transport::connections::{Connection, Connections};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::handshakes::Handshakes;
use crate::hello::Lane;
use crate::limits::QuicLimits;
use crate::peer::backoff::Backoff;
use crate::peer::handshake::{DialError, Ourselves, SERVER_NAME};
use crate::peer::link::Route;
use crate::peer::pairing::Pair;
use crate::refusal::{Refusal, Refusals};
use crate::trust::Trust;

/// What the transport lends to a dial.
pub(crate) struct Dialling<'a> {
    pub(crate) ourselves: &'a Ourselves,
    /// `None` once the transport is closed.
    pub(crate) endpoint: &'a Mutex<Option<quinn::Endpoint>>,
    /// The address of the endpoint.
    pub(crate) local: SocketAddr,
    pub(crate) configs: &'a Mutex<DialConfigs>,
    pub(crate) connections: &'a Connections<Route>,
    pub(crate) handshakes: &'a Handshakes,
    pub(crate) refusals: &'a Refusals,
    pub(crate) limits: &'a QuicLimits,
    pub(crate) trust: Trust,
}

/// Configurations of outgoing connections.
#[derive(Clone)]
pub(crate) struct DialConfigs {
    pub(crate) control: quinn::ClientConfig,
    pub(crate) bulk: quinn::ClientConfig,
}

impl Dialling<'_> {
    /// Keeps a connection to `node` alive until the future is dropped. `carry` gets every new connection.
    pub(crate) async fn keep_connected(
        &self,
        node: NodeId,
        address: &PeerAddress,
        carry: impl Fn(Connection<Route>, Pair) + Send + Sync,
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
                Err(DialError::RefusedByPeer(Refusal::LostKey)) if !is_told => {
                    is_told = true;
                    let advice = "give this node a new certificate with `blockraft members renew`";
                    tracing::warn!(%node, advice, "peer_refused_our_key_as_lost");
                }
                Err(error) => tracing::debug!(%node, %address, %error, source = source_of(&error), "dial_failed"),
            }
            sleep(backoff.pause()).await;
        }
    }

    async fn dial(&self, node: NodeId, address: &PeerAddress) -> Result<(Connection<Route>, Pair), DialError> {
        let looked_up = tokio::net::lookup_host(address.as_str()).await.map_err(DialError::Lookup)?;
        let looked_up: Vec<_> = looked_up.take(ADDRESSES_TRIED_MAX).collect();
        self.handshakes.set_member(node, &looked_up);
        let mut last = DialError::NoHost;
        for remote in looked_up {
            match timeout(self.limits.handshake_time_max, self.dial_one(node, self.reachable(remote))).await {
                Ok(Ok(connected)) => return Ok(connected),
                Ok(Err(error)) => last = error,
                Err(_elapsed) => last = DialError::TimedOut,
            }
        }
        Err(last)
    }

    async fn dial_one(&self, node: NodeId, remote: SocketAddr) -> Result<(Connection<Route>, Pair), DialError> {
        let endpoint = self.endpoint.lock().clone().ok_or(DialError::RefusedByUs(Refusal::Closing))?;
        let dial = rand::random();
        let lane = |config, lane| {
            let connecting = endpoint.connect_with(config, remote, SERVER_NAME);
            async move {
                let connection = connecting?.await?;
                // The peer dialled too and was faster: by a whole second if it was just starting and missed our first
                // datagram. A replacement would lose the frames under way.
                if self.connections.connected(node).is_some() {
                    Refusal::Settled.close(&connection);
                    return Err(DialError::RefusedByUs(Refusal::Settled));
                }
                self.ourselves.greet(connection, node, (lane, dial)).await
            }
        };
        let DialConfigs { control, bulk } = self.configs.lock().clone();
        let halves = tokio::try_join!(lane(control, Lane::Control), lane(bulk, Lane::Bulk));
        let (control, bulk) = halves.inspect_err(|error| {
            if let DialError::RefusedByUs(refusal) = error {
                self.refusals.note(*refusal, remote, &node);
            } else if let DialError::Connection(error) = error
                && let Some(warning) = self.trust.other_secret(error)
            {
                self.refusals.note(Refusal::Handshake, remote, &warning);
            }
        })?;
        let pair = Pair { control, bulk };
        let peer = pair.control.hello.peer();
        if pair.bulk.hello.peer() != peer {
            pair.close(Refusal::HelloDisagrees);
            return Err(DialError::RefusedByUs(Refusal::HelloDisagrees));
        }
        match self.connections.open(peer, self.ourselves.peer.node, pair.route()).map_err(Refusal::from) {
            Ok(link) => Ok((link, pair)),
            Err(refusal) => {
                pair.close(refusal);
                Err(DialError::RefusedByUs(refusal))
            }
        }
    }

    /// An IPv6 socket reaches IPv4 addresses only in mapped form.
    fn reachable(&self, remote: SocketAddr) -> SocketAddr {
        match (self.local.ip(), remote.ip()) {
            (IpAddr::V6(_), IpAddr::V4(ip)) => SocketAddr::new(ip.to_ipv6_mapped().into(), remote.port()),
            _ => remote,
        }
    }
}

fn source_of(error: &DialError) -> String {
    std::error::Error::source(error).map(ToString::to_string).unwrap_or_default()
}

/// How many addresses of a host name a dial tries.
const ADDRESSES_TRIED_MAX: usize = 4;
