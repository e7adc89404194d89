//! The HTTP server of a node: an API, and a gateway with an address of its own.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use blockraft_node::Node;
use blockraft_types::NodeId;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::access::{RouteAudience, guarded};
use crate::active_denylist::ActiveDenylist;
use crate::api_origin::admitting;
use crate::bandwidth::BandwidthMeter;
use crate::caller::AddressScope;
use crate::connections::ListenerSettings;
use crate::connections::admission::{self, RequestSlots, RoutePurpose};
use crate::connections::buffering::ResponseBuffers;
use crate::connections::drain::ConnectionDrain;
use crate::handler_state::{HandlerState, HttpConfig};
use crate::hosts::VirtualHosts;
use crate::no_quorum::with_verdict;
use crate::position::{carried, told};
use crate::settings_gate::gated;
use crate::traffic::RouteGroup;
use crate::{connections, console, cors, gateway, health, metrics, overview, page, pinning, references, routing, rpc};

/// A server with bound addresses.
#[derive(Debug)]
pub struct Server {
    served: Arc<HandlerState>,
    buffers: ResponseBuffers,
    drain: ConnectionDrain,
    api: Option<BoundListener>,
    gateway: Option<BoundListener>,
}

/// A bound address, and the machines that can reach the address.
#[derive(Debug)]
struct BoundListener {
    socket: TcpListener,
    address_scope: AddressScope,
}

impl Server {
    /// Binds the addresses. Requests to loopback addresses need no token until the cluster has one; see [`HttpConfig`].
    ///
    /// # Errors
    ///
    /// An address is taken, or other machines could connect without TLS and the configuration doesn't allow plain HTTP.
    /// Or the configuration both requires and waives tokens, or opens the RPC to the gateway's origin.
    pub async fn bind(node: Node, config: HttpConfig) -> io::Result<Self> {
        Self::bind_as(node, config, |address| AddressScope::of(address.ip())).await
    }

    /// [`bind`](Self::bind) with a denylist that is shared with other components.
    ///
    /// # Errors
    ///
    /// As for [`bind`](Self::bind). Or the configuration has a denylist of its own.
    pub async fn bind_sharing(node: Node, config: HttpConfig, denylist: ActiveDenylist) -> io::Result<Self> {
        if !config.denylist.is_empty() {
            let refusal = "a server has one denylist: leave HttpConfig::denylist empty";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
        }
        Self::bind_with(node, config, denylist, |address| AddressScope::of(address.ip())).await
    }

    /// Like [`bind`](Self::bind), but `address_scope` decides the [`AddressScope`] of each address.
    pub(crate) async fn bind_as(
        node: Node,
        mut config: HttpConfig,
        address_scope: impl Fn(SocketAddr) -> AddressScope,
    ) -> io::Result<Self> {
        let denylist = ActiveDenylist::new(std::mem::take(&mut config.denylist));
        Self::bind_with(node, config, denylist, address_scope).await
    }

    async fn bind_with(
        node: Node,
        mut config: HttpConfig,
        denylist: ActiveDenylist,
        address_scope: impl Fn(SocketAddr) -> AddressScope,
    ) -> io::Result<Self> {
        if config.insecure && config.tokens_on_loopback {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the settings insecure and tokens_on_loopback can't be combined",
            ));
        }
        if config.public_shared && (config.public_reads || config.insecure) {
            let refusal =
                "public_shared can't be combined with public_reads or insecure, which make all content public";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
        }
        let allowed = config.tls.is_some() || config.allow_plaintext || config.insecure;
        let listen = async |address: Option<SocketAddr>| -> io::Result<Option<BoundListener>> {
            let Some(address) = address else { return Ok(None) };
            let address_scope = address_scope(address);
            if address_scope == AddressScope::Elsewhere && !allowed {
                let refusal = format!("{address} isn't a loopback address, and needs a certificate");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
            }
            Ok(Some(BoundListener { socket: TcpListener::bind(address).await?, address_scope }))
        };
        let api = listen(config.api).await?;
        let gateway = listen(config.gateway).await?;
        if let (Some(api), Some(gateway)) = (&api, &gateway)
            && api.socket.local_addr()?.port() == gateway.socket.local_addr()?.port()
        {
            let refusal = "API and gateway need different ports: browsers would let stored pages call the RPC";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
        }
        // Store the address that was actually bound, because its port is reported to clients.
        config.gateway = gateway.as_ref().map(|gateway| gateway.socket.local_addr()).transpose()?;
        if config.lists_gateway() {
            let refusal = "every stored page could call the RPC: remove the gateway's origin from http_api_origins";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, refusal));
        }
        let is_for_others = gateway.as_ref().is_some_and(|gateway| gateway.address_scope == AddressScope::Elsewhere);
        let buffers = ResponseBuffers::new(node.memory_budget().clone());
        Ok(Self {
            served: Arc::new(HandlerState {
                node,
                denylist,
                hosts: watch::channel(Arc::new(std::mem::take(&mut config.hosts))).1.into(),
                has_tls_at_gateway: is_for_others && config.tls.is_some(),
                config,
                member_names: watch::Sender::default(),
                directories: Default::default(),
                active_pins: Default::default(),
                walk: Default::default(),
                tokens_confirmed: Default::default(),
                first_token: Default::default(),
                overloads: Arc::default(),
                traffic: Arc::default(),
                bandwidth: BandwidthMeter::since(Instant::now()).into(),
            }),
            buffers,
            drain: ConnectionDrain::default(),
            api,
            gateway,
        })
    }

    /// The bound address of the RPC.
    #[must_use]
    pub fn api_address(&self) -> Option<SocketAddr> {
        self.api.as_ref()?.socket.local_addr().ok()
    }

    /// The bound address of the gateway.
    #[must_use]
    pub fn gateway_address(&self) -> Option<SocketAddr> {
        self.gateway.as_ref()?.socket.local_addr().ok()
    }

    /// The denylist of the gateway and the RPC, which can be replaced while the server runs.
    #[must_use]
    pub fn denylist(&self) -> ActiveDenylist {
        self.served.denylist.clone()
    }

    /// Makes the gateway use the latest value of `hosts`, instead of the hosts in the configuration.
    pub fn follow_hosts(&self, hosts: watch::Receiver<Arc<VirtualHosts>>) {
        *self.served.hosts.write() = hosts;
    }

    /// The members' names in `/overview`. Only for `blockraft-server`, which knows them.
    #[must_use]
    pub fn member_names(&self) -> watch::Sender<BTreeMap<NodeId, String>> {
        self.served.member_names.clone()
    }

    /// The handle for a graceful shutdown. Only for `blockraft-server`, which drains before it stops the node.
    #[must_use]
    pub fn drain(&self) -> ConnectionDrain {
        self.drain.clone()
    }

    /// Serves until the node stops.
    pub async fn run(self) {
        let [api, gateway] = [self.api_routes(), self.gateway_routes()].map(|routes| told(routes, &self.served));
        let api = admitting(api, &self.served.config.api_origins);
        let traffic = &self.served.traffic;
        let api = traffic.around(api, RouteGroup::at_api);
        let gateway = traffic.around(gateway, |_| RouteGroup::Gateway);
        let checks = traffic.around(self.gateway_checks(), |_| RouteGroup::Other);
        let gateway = gateway::health::with_checks(gateway, checks, &self.served);
        let config = &self.served.config;
        let drain = self.drain.clone();
        let serve = async |listener: Option<BoundListener>, router: Router| {
            if let Some(BoundListener { socket, address_scope }) = listener {
                let listener_settings =
                    ListenerSettings::new(address_scope, config, self.served.node.memory_budget().clone());
                connections::serve(socket, listener_settings, router, drain.clone()).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = routing::announce(&self.served) => {}
            _ = self.served.node.stopped() => {}
            () = serve(self.api, api) => {}
            () = serve(self.gateway, gateway) => {}
        }
    }

    fn api_routes(&self) -> Router {
        let address_scope = self.api.as_ref().map_or(AddressScope::Loopback, |api| api.address_scope);
        // Health checks and metrics have their own request slots, so they respond under any load. The web console's
        // static files are open to all: they hold no data, and the console asks for a token where one is needed.
        let probes = || RequestSlots::new(&self.served, RoutePurpose::Probes);
        let users = || RequestSlots::new(&self.served, RoutePurpose::Users);
        let open = self.ready(health::routes(), &probes()).merge(self.ready(page::routes(), &users()));
        let open = guarded(open, &self.served, address_scope, RouteAudience::Everybody);
        // All routes that owners may use draw on one set of request slots. An owner then has a single share of the
        // slots, and so of the connections, rather than one per route group.
        let shared = users();
        let closed = self
            .ready(self.at_api(rpc::routes().merge(crate::deploy::routes())).merge(references::routes()), &shared)
            .merge(self.ready(metrics::routes(), &probes()))
            .merge(self.ready(overview::routes().merge(console::routes()), &users()));
        let pins = self.ready(self.at_api(pinning::routes()), &shared);
        let pins = guarded(pins, &self.served, address_scope, RouteAudience::Holders);
        open.merge(guarded(closed, &self.served, address_scope, RouteAudience::Holders)).merge(pinning::explained(pins))
    }

    /// Adds the API middleware that waits for a requested log position, and that explains failures caused by a missing
    /// quorum.
    fn at_api(&self, routes: Router<Arc<HandlerState>>) -> Router<Arc<HandlerState>> {
        with_verdict(carried(routes, &self.served), &self.served.node)
    }

    fn gateway_routes(&self) -> Router {
        let address_scope = self.gateway.as_ref().map_or(AddressScope::Loopback, |gateway| gateway.address_scope);
        let routes = gateway::by_host(gateway::routes().merge(routing::routes()), &self.served);
        let routes = self.ready(carried(routes, &self.served), &RequestSlots::new(&self.served, RoutePurpose::Users));
        let routes =
            gated(guarded(routes, &self.served, address_scope, RouteAudience::Readers), self.served.node.clone());
        cors::readable(routes, &self.served.config)
    }

    fn gateway_checks(&self) -> Router {
        let address_scope = self.gateway.as_ref().map_or(AddressScope::Loopback, |gateway| gateway.address_scope);
        let checks = self.ready(health::routes(), &RequestSlots::new(&self.served, RoutePurpose::Probes));
        guarded(checks, &self.served, address_scope, RouteAudience::Everybody)
    }

    /// Gives routes the shared state, and makes their requests take `slots`.
    fn ready(&self, routes: Router<Arc<HandlerState>>, slots: &Arc<RequestSlots>) -> Router {
        admission::bounded(self.buffers.around(routes.with_state(Arc::clone(&self.served))), slots)
    }
}
