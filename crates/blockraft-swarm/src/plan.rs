//! The settings of a swarm, parsed and checked.

use blockraft_node::swarm::{SharingPolicy, SwarmConfig};
use libp2p::{Multiaddr, StreamProtocol};
use reqwest::Url;

use crate::address::{PeerAddress, id_of, is_foreign, parse_list, parse_own, socket_of};
use crate::filter::DialFilter;
use crate::network_key::NetworkKey;
use crate::web_address::{http_url, ip_of};

#[derive(Clone, Debug)]
pub(crate) struct ValidatedSwarmSettings {
    pub(crate) filter: DialFilter,
    pub(crate) listen: Vec<Multiaddr>,
    pub(crate) addresses: Vec<Multiaddr>,
    /// The HTTP gateway addresses in `swarm_addresses`. Unlike that setting's other addresses, they are advertised in
    /// addition to the listening addresses, not instead of them.
    pub(crate) gateway_addresses: Vec<Multiaddr>,
    pub(crate) peers: Vec<PeerAddress>,
    pub(crate) bootstrap: Vec<PeerAddress>,
    /// The `/dnsaddr/HOST` items without a peer id in `swarm_peers`. `bootstrap_lists` has those in `swarm_bootstrap`.
    pub(crate) peer_lists: Vec<Multiaddr>,
    pub(crate) bootstrap_lists: Vec<Multiaddr>,
    /// The peer addresses that are ignored because their transport isn't supported, each with the name of its setting.
    pub(crate) skipped: Vec<(&'static str, String)>,
    /// The pre-shared key of a private network; `None` in the public network.
    pub(crate) key: Option<NetworkKey>,
    /// The DHT's protocol id; `None` if the DHT is disabled.
    pub(crate) dht: Option<StreamProtocol>,
    pub(crate) gateways: Vec<Url>,
    /// The base URLs of the delegated routers. Each ends in a slash, to which `routing/v1` is appended.
    pub(crate) routers: Vec<Url>,
    pub(crate) ask_connected: bool,
}

impl ValidatedSwarmSettings {
    pub(crate) fn of(config: &SwarmConfig) -> Result<Self, String> {
        let filter = DialFilter::new(&config.allow).map_err(|error| format!("swarm_allow: {error}"))?;
        let peers = ConfiguredPeers::of("swarm_peers", &config.peers, &filter)?;
        let bootstrap = ConfiguredPeers::of("swarm_bootstrap", &config.bootstrap, &filter)?;
        let protocol = protocol(&config.dht)?;
        let told = each("swarm_addresses", &config.addresses, told_address)?;
        let (gateway_addresses, addresses) = told.into_iter().partition(|told| http_url(&told.to_string()).is_some());
        let plan = Self {
            listen: each("swarm_listen", &config.listen, listen_address)?,
            addresses,
            gateway_addresses,
            peers: peers.peers,
            bootstrap: bootstrap.peers,
            peer_lists: peers.lists,
            bootstrap_lists: bootstrap.lists,
            skipped: [peers.skipped, bootstrap.skipped].concat(),
            key: config.key_file.as_deref().map(NetworkKey::read).transpose()?,
            dht: (!config.bootstrap.is_empty()).then_some(protocol),
            gateways: each("swarm_gateways", &config.gateways, |text| base_url(text, "/ipfs"))?,
            routers: each("swarm_routers", &config.routers, |text| base_url(text, "/routing/v1"))?,
            ask_connected: config.ask_connected,
            filter,
        };
        let shares = config.share != SharingPolicy::Off;
        let listens = !plan.listen.is_empty();
        let reason = if shares && !listens && config.peers.is_empty() {
            "swarm_share needs swarm_listen or swarm_peers, for example swarm_listen = \"0.0.0.0:4002\""
        } else if config.announce && !(shares && listens && plan.dht.is_some()) {
            "swarm_announce needs swarm_share, swarm_listen and swarm_bootstrap"
        } else if !config.addresses.is_empty() && !listens {
            "swarm_addresses needs swarm_listen"
        } else {
            return Ok(plan);
        };
        Err(reason.to_owned())
    }

    pub(crate) fn has_public_dht(&self) -> bool {
        self.key.is_none() && self.dht.as_ref().is_some_and(|dht| dht.as_ref() == PUBLIC_DHT)
    }

    /// Returns one line of text that identifies the DHT: its protocol, the bootstrap peers and the fingerprint of the
    /// private network's key.
    pub(crate) fn network(&self) -> String {
        let mut words: Vec<_> = self.dht.iter().map(ToString::to_string).collect();
        words.extend(self.bootstrap.iter().map(ToString::to_string));
        words.extend(self.bootstrap_lists.iter().map(ToString::to_string));
        words.extend(self.key.map(NetworkKey::fingerprint));
        words.join(" ")
    }
}

/// The parsed items of `swarm_peers` or `swarm_bootstrap`.
struct ConfiguredPeers {
    peers: Vec<PeerAddress>,
    lists: Vec<Multiaddr>,
    skipped: Vec<(&'static str, String)>,
}

impl ConfiguredPeers {
    fn of(setting: &'static str, texts: &[String], filter: &DialFilter) -> Result<Self, String> {
        let has_usable = !texts.iter().all(|text| is_foreign(text));
        let is_peer = |text: &str| parse_list(text).is_none() && !(has_usable && is_foreign(text));
        let peers = each(setting, texts, |text| is_peer(text).then(|| dialable(text, filter)).transpose())?;
        Ok(Self {
            peers: peers.into_iter().flatten().collect(),
            lists: texts.iter().filter_map(|text| parse_list(text)).collect(),
            skipped: texts.iter().filter(|text| is_foreign(text)).map(|text| (setting, text.clone())).collect(),
        })
    }
}

fn dialable(text: &str, filter: &DialFilter) -> Result<PeerAddress, String> {
    let peer = PeerAddress::parse_dialable(text)?;
    match socket_of(&peer.address.iter().flatten().take(2).collect()) {
        Some(socket) if !filter.allows(socket.ip()) => {
            Err(format!("{} isn't a public address: add its range to swarm_allow", socket.ip()))
        }
        _ => Ok(peer),
    }
}

fn each<T>(setting: &str, texts: &[String], parse: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    if texts.len() > ITEMS_MAX {
        return Err(format!("{setting} may have at most {ITEMS_MAX} items"));
    }
    texts.iter().map(|text| parse(text).map_err(|error| format!("{setting}: {error}"))).collect()
}

fn listen_address(text: &str) -> Result<Multiaddr, String> {
    let address = parse_own(text)?;
    socket_of(&address).map(|_| address).ok_or_else(|| format!("{text:?} has a DNS name: write an IP address"))
}

fn told_address(text: &str) -> Result<Multiaddr, String> {
    let (address, ip, port) = if let Some(url) = http_url(text) {
        let address = text.trim().trim_end_matches('/').parse().ok().filter(|address| id_of(address).is_none());
        (address.ok_or_else(|| format!("write {text:?} without the peer id"))?, ip_of(&url), url.port())
    } else {
        let address =
            parse_own(text).map_err(|error| format!("{error}, or /dns/…/tcp/443/tls/http for the gateway"))?;
        let (ip, port) = socket_of(&address).map(|socket| (socket.ip(), socket.port())).unzip();
        (address, ip, port)
    };
    if ip.is_some_and(|ip| ip.is_unspecified()) || port == Some(0) {
        return Err(format!("no peer can dial {text:?}: write the address and port that lead to this node"));
    }
    Ok(address)
}

fn protocol(text: &str) -> Result<StreamProtocol, String> {
    let id = match text {
        "public" => PUBLIC_DHT,
        "lan" => "/ipfs/lan/kad/1.0.0",
        id => id,
    };
    StreamProtocol::try_from_owned(id.to_owned()).map_err(|_| {
        format!("swarm_dht must be \"public\", \"lan\" or a protocol such as \"/my/kad/1.0.0\", not {text:?}")
    })
}

/// Parses a server's base URL. Removes a trailing `route`, such as `/routing/v1`, and adds a final slash.
fn base_url(text: &str, route: &str) -> Result<Url, String> {
    let is_plain = |url: &Url| matches!(url.scheme(), "http" | "https") && url.query().or(url.fragment()).is_none();
    let base = text.trim().trim_end_matches('/');
    let url = Url::parse(&format!("{}/", base.strip_suffix(route).unwrap_or(base))).ok().filter(is_plain);
    let shown = if text.contains(['@', '?']) {
        "an item with credentials or a query string".to_owned()
    } else {
        format!("{text:?}")
    };
    url.ok_or_else(|| format!("{shown} is not a URL such as https://ipfs.example.org"))
}

const PUBLIC_DHT: &str = "/ipfs/kad/1.0.0";

const ITEMS_MAX: usize = 64;
