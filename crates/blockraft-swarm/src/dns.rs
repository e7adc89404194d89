//! Resolves the host names in multiaddresses, and reads TXT records.

use core::task::{Poll, ready};
use std::collections::{HashSet, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt, StreamExt, future};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use tracing::info;

use crate::address::{AddressParts, PeerAddress, id_of, parse_list, without_id};
use crate::dial_failure::DialFailure;

/// A DNS resolver. It opens no socket until the first lookup.
#[derive(Clone, Debug)]
pub(crate) struct DnsResolver(TokioResolver);

impl DnsResolver {
    /// Creates a resolver that queries `server`, or the system's DNS servers if that is `None`.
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

    /// The TXT records that begin with `prefix`, without the prefix, and the time at which their TTL expires.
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

    /// Resolves a multiaddress, and yields its IP addresses as the DNS responses arrive.
    pub(crate) fn routes(&self, address: &Multiaddr) -> BoxStream<'_, Result<(IpAddr, AddressParts), DialFailure>> {
        let found = self.entries(address).take(ENTRIES_MAX).map(move |(_, address)| async move {
            let Some(route) = AddressParts::of(&address) else { return vec![Err(DialFailure::Unsupported)] };
            let found: Vec<_> = self.ips(&route.host).await.into_iter().map(|ip| Ok((ip, route.clone()))).collect();
            if found.is_empty() { vec![Err(DialFailure::NotResolved)] } else { found }
        });
        found.buffer_unordered(LOOKUPS_MAX).flat_map(stream::iter).boxed()
    }

    /// Yields the dialable peers that the `/dnsaddr/HOST` address `list` resolves to, as the DNS responses arrive. Each
    /// peer's address is `list` itself.
    pub(crate) fn peers(&self, list: Multiaddr) -> BoxStream<'_, PeerAddress> {
        let mut seen = HashSet::new();
        let peers = self.entries(&list).filter_map(move |(peer, address)| {
            let peer = peer.filter(|peer| AddressParts::of(&address).is_some() && seen.insert(*peer));
            future::ready(peer.map(|peer| PeerAddress { peer, address: Some(list.clone()) }))
        });
        peers.take(PEERS_MAX).boxed()
    }

    /// Expands a `/dnsaddr` address recursively into the addresses that it lists. Any other address is yielded as it
    /// is.
    fn entries(&self, address: &Multiaddr) -> BoxStream<'_, DnsaddrEntry> {
        let mut open = VecDeque::from([(id_of(address), without_id(address))]);
        let mut asked = HashSet::new();
        let mut lookups = FuturesUnordered::new();
        Box::pin(stream::poll_fn(move |context| {
            loop {
                while let Some((peer, address)) = open.pop_front() {
                    let Some(Protocol::Dnsaddr(name)) = address.iter().next().map(Protocol::acquire) else {
                        return Poll::Ready(Some((peer, address)));
                    };
                    if asked.len() < LOOKUPS_MAX && asked.insert((peer, address)) {
                        lookups.push(self.listed(format!("_dnsaddr.{name}"), peer).boxed());
                    }
                }
                let Some(listed) = ready!(lookups.poll_next_unpin(context)) else { return Poll::Ready(None) };
                open.extend(listed);
            }
        }))
    }

    async fn listed(&self, name: String, wanted: Option<PeerId>) -> Vec<DnsaddrEntry> {
        let texts = self.texts(&name, "dnsaddr=").await.map(|(texts, _)| texts).unwrap_or_default();
        let entries = texts.iter().filter_map(|text| match PeerAddress::parse(text) {
            Ok(listed) => Some((Some(listed.peer), listed.address.unwrap_or_else(Multiaddr::empty))),
            Err(_) => Some((wanted, parse_list(text)?)),
        });
        entries.filter(|(peer, _)| wanted.is_none() || *peer == wanted).collect()
    }

    pub(crate) async fn ips(&self, host: &Protocol<'_>) -> Vec<IpAddr> {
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

/// A peer id and an address from a `dnsaddr` TXT record. The address is empty if its transport isn't supported.
type DnsaddrEntry = (Option<PeerId>, Multiaddr);

/// The maximum number of `/dnsaddr` lookups for one address, and also of its concurrent host name lookups.
const LOOKUPS_MAX: usize = 16;

/// The maximum number of `/dnsaddr` entries that are used for one peer.
const ENTRIES_MAX: usize = 64;

/// The maximum number of peers that are used from one `/dnsaddr` address.
const PEERS_MAX: usize = 16;
