//! The state that all handlers share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_node::{Identity, Node};
use blockraft_types::{Incarnation, NodeId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::access::first_token::TokenExistenceCache;
use crate::active_denylist::ActiveDenylist;
use crate::add_defaults::AddDefaults;
use crate::api_origin::ApiOrigin;
use crate::bandwidth::BandwidthMeter;
use crate::connections::trusted_proxy::TrustedProxy;
use crate::denylist::Denylist;
use crate::directory_cache::DirectoryCache;
use crate::gateway_url::GatewayUrl;
use crate::hosts::VirtualHosts;
use crate::pinning::active_pins::ActivePins;
use crate::response_timeouts::ResponseTimeouts;
use crate::tls::TlsCertificate;
use crate::traffic::TrafficMetrics;

/// The configuration of the HTTP server: its addresses, limits and access rules.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HttpConfig {
    /// The address of the RPC, health and metrics.
    pub api: Option<SocketAddr>,
    /// The address of the gateway. Stored pages can't call the RPC from there.
    pub gateway: Option<SocketAddr>,
    /// The version of Kubo that `/api/v0/version` reports.
    pub release: String,
    /// The version that is reported in place of `release` if the client is Kubo's own command line.
    pub release_for_kubo: Option<String>,
    /// The maximum number of concurrent requests, for RPC and gateway each. One client (an owner, a token or an
    /// address) can use three quarters of them. Further requests replace stalled ones, wait briefly, or get status 429.
    /// A memory budget lowers the limit to one request per 768 KiB.
    pub requests_max: usize,
    /// The proxies whose `X-Forwarded-For` is taken as the client's address, and which may use all connections. They get
    /// no permissions.
    pub trusted_proxies: Vec<TrustedProxy>,
    /// How long a connection stays open after a response. It should be longer than a load balancer's idle timeout.
    pub idle_timeout: Duration,
    /// The initial list of content that the gateway and the RPC refuse. [`Server::denylist`](crate::Server::denylist)
    /// can replace it later.
    pub denylist: Denylist,
    /// The certificate for addresses that other machines can reach.
    pub tls: Option<TlsCertificate>,
    /// Whether all clients may read through the gateway and its routing. Otherwise, clients on other machines need a
    /// token.
    pub public_reads: bool,
    /// Whether all clients may read the sites, and the blocks under pins that are marked for sharing. All other content of
    /// the gateway then needs a token, also on this machine. Excludes `public_reads` and `insecure`.
    pub public_shared: bool,
    /// Whether clients on other machines have all permissions without a token, and without TLS if `tls` is `None`.
    pub insecure: bool,
    /// Whether other machines may connect without TLS if `tls` is `None`. They still need tokens.
    pub allow_plaintext: bool,
    /// Whether programs on this machine need a token even before the cluster has one. Afterwards they always do.
    pub tokens_on_loopback: bool,
    /// The host names of web sites, and the domains with a subdomain for each root.
    pub hosts: VirtualHosts,
    /// Whether web pages from all origins may read the gateway's responses. This doesn't give any additional client
    /// access.
    pub cors: bool,
    /// The gateway's address in routing responses, if clients don't use the bound address.
    pub gateway_url: Option<GatewayUrl>,
    /// The origins of web pages that may call the RPC like any other client. They get all permissions wherever clients
    /// need no token.
    pub api_origins: Vec<ApiOrigin>,
    /// The defaults of the RPC's `add`.
    pub add_defaults: AddDefaults,
    /// The maximum number of connections of each listener, without the overflow connections.
    pub(crate) connections_max: usize,
    pub(crate) response_timeouts: ResponseTimeouts,
}

/// The state that all handlers share.
#[derive(Debug)]
pub(crate) struct HandlerState {
    pub(crate) node: Node,
    pub(crate) config: HttpConfig,
    /// The current denylist. The one in `config` is empty.
    pub(crate) denylist: ActiveDenylist,
    /// The current virtual hosts. Those in `config` are empty.
    pub(crate) hosts: RwLock<watch::Receiver<Arc<VirtualHosts>>>,
    pub(crate) member_names: watch::Sender<BTreeMap<NodeId, String>>,
    /// Whether the gateway's address speaks TLS.
    pub(crate) has_tls_at_gateway: bool,
    pub(crate) directories: DirectoryCache,
    /// The pins of the Pinning Service API that this node works on.
    pub(crate) active_pins: ActivePins,
    /// Lets only one client without a token at a time search for the pins that cover a block.
    pub(crate) walk: tokio::sync::Mutex<()>,
    /// When the last successful linearizable token check began. The replica has all revocations from before then.
    pub(crate) tokens_confirmed: Mutex<Option<Instant>>,
    pub(crate) first_token: TokenExistenceCache,
    /// The number of responses with status 429.
    pub(crate) overloads: Arc<AtomicU64>,
    pub(crate) traffic: Arc<TrafficMetrics>,
    /// The transfer rates of blocks from and to the IPFS network.
    pub(crate) bandwidth: Mutex<BandwidthMeter>,
}

impl HandlerState {
    pub(crate) fn hosts(&self) -> Arc<VirtualHosts> {
        Arc::clone(&self.hosts.read().borrow())
    }

    /// A libp2p peer id for clients that expect one: the hash of the node's identity, in place of a libp2p key.
    pub(crate) fn peer_id(&self) -> String {
        let Identity { node, incarnation, .. } = self.node.status().identity;
        self.peer_id_of(node, incarnation)
    }

    /// The [`peer_id`](Self::peer_id) of any member.
    pub(crate) fn peer_id_of(&self, node: NodeId, incarnation: Incarnation) -> String {
        let cluster = self.node.status().identity.cluster;
        Multihash::of(HashCode::Sha2_256, format!("{cluster:?} {node:?} {incarnation:?}").as_bytes()).to_string()
    }
}

impl HttpConfig {
    /// Whether `api_origins` includes an origin that is known to be the gateway's, which all stored pages share.
    pub(crate) fn lists_gateway(&self) -> bool {
        let is_bound = |url: &GatewayUrl| {
            // A name below `localhost` also reaches the gateway, because browsers resolve all such names to this
            // machine.
            let is_alias = url.host.ends_with(".localhost") && self.hosts.find(&url.host).is_none();
            self.gateway.is_some_and(|bound| {
                bound.port() == url.port && (is_alias || url.is_loopback() || url.address() == Some(bound.ip()))
            })
        };
        self.api_origins.iter().filter_map(ApiOrigin::url).any(|url| is_bound(&url) || self.gateway_url == Some(url))
    }

    /// Creates a configuration without listen addresses.
    #[must_use]
    pub fn new(release: impl Into<String>) -> Self {
        Self {
            api: None,
            gateway: None,
            release: release.into(),
            release_for_kubo: None,
            requests_max: 640,
            trusted_proxies: Vec::new(),
            idle_timeout: Duration::from_secs(75),
            denylist: Denylist::default(),
            tls: None,
            public_reads: false,
            public_shared: false,
            insecure: false,
            allow_plaintext: false,
            tokens_on_loopback: false,
            hosts: VirtualHosts::default(),
            cors: false,
            gateway_url: None,
            api_origins: Vec::new(),
            add_defaults: AddDefaults::default(),
            connections_max: 1408,
            response_timeouts: ResponseTimeouts::default(),
        }
    }
}
