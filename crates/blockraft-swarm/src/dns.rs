//! The names in multiaddresses, and TXT records.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use tracing::info;

use crate::address::{PeerAddress, without_id};

/// Opens sockets only for look-ups.
#[derive(Clone, Debug)]
pub(crate) struct Dns(TokioResolver);

impl Dns {
    /// Asks `server`, or the servers of the system.
    pub(crate) fn new(server: Option<SocketAddr>) -> Result<Self, NetError> {
        let with = |servers| (ResolverConfig::from_parts(None, Vec::new(), servers), ResolverOpts::default());
        let (config, mut options) = match server {
            Some(server) => {
                let mut config = NameServerConfig::udp_and_tcp(server.ip());
                config.connections.iter_mut().for_each(|connection| connection.port = server.port());
                with(vec![config])
            }
            None => read_system_conf()
                .inspect_err(|error| info!(%error, "swarm_has_no_dns"))
                .unwrap_or_else(|_| with(Vec::new())),
        };
        options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
            .with_options(options)
            .build()
            .map(Self)
    }

    /// The texts that begin with `prefix`, without the prefix, with the end of the TTL.
    pub(crate) async fn texts(&self, name: &str, prefix: &str) -> Result<(Vec<String>, Instant), NetError> {
        let found = self.0.txt_lookup(name).await?;
        let texts = found.answers().iter().filter_map(|record| match &record.data {
            RData::TXT(text) => {
                Some(String::from_utf8(text.txt_data.concat()).ok()?.strip_prefix(prefix)?.trim().to_owned())
            }
            _ => None,
        });
        Ok((texts.collect(), found.valid_until()))
    }

    pub(crate) fn forget_texts(&self, name: &str) {
        self.0.clear_lookup_cache(name, RecordType::TXT);
    }

    /// The TCP sockets behind an address, after [`STEPS_MAX`] addresses at most.
    pub(crate) async fn sockets(&self, address: &Multiaddr) -> Vec<SocketAddr> {
        let peer =
            address.iter().find_map(|protocol| if let Protocol::P2p(peer) = protocol { Some(peer) } else { None });
        let (mut open, mut sockets) = (vec![without_id(address)], Vec::new());
        for _ in 0..STEPS_MAX {
            let Some(address) = open.pop() else { break };
            match &address.iter().collect::<Vec<_>>()[..] {
                [Protocol::Dnsaddr(name)] => open.extend(self.listed(name, peer).await),
                [host, Protocol::Tcp(port)] => {
                    sockets.extend(self.ips(host).await.into_iter().map(|ip| SocketAddr::new(ip, *port)));
                }
                _ => {}
            }
        }
        sockets
    }

    async fn listed(&self, name: &str, peer: Option<PeerId>) -> Vec<Multiaddr> {
        let texts =
            self.texts(&format!("_dnsaddr.{name}"), "dnsaddr=").await.map(|(texts, _)| texts).unwrap_or_default();
        let listed = texts.iter().filter_map(|text| PeerAddress::parse(text).ok());
        listed
            .filter(|listed| peer.is_none_or(|peer| peer == listed.peer))
            .filter_map(|listed| listed.address)
            .collect()
    }

    async fn ips(&self, host: &Protocol<'_>) -> Vec<IpAddr> {
        let (name, fits): (_, fn(&IpAddr) -> bool) = match host {
            Protocol::Ip4(ip) => return vec![(*ip).into()],
            Protocol::Ip6(ip) => return vec![(*ip).into()],
            Protocol::Dns(name) => (name, |_| true),
            Protocol::Dns4(name) => (name, IpAddr::is_ipv4),
            Protocol::Dns6(name) => (name, IpAddr::is_ipv6),
            _ => return Vec::new(),
        };
        self.0.lookup_ip(name.as_ref()).await.map(|found| found.iter().filter(fits).collect()).unwrap_or_default()
    }
}

const STEPS_MAX: usize = 8;
