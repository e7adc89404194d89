//! The settings for the IPFS network.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use blockraft_node::swarm::{Sharing, SwarmConfig};
use toml::{Table, Value};

/// The values of the `swarm_…` settings. The opener of the swarm checks the addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SwarmSettings {
    fetch: bool,
    fetch_timeout: Option<Duration>,
    gateways: Vec<String>,
    share: Sharing,
    announce: bool,
    announce_blocks: Option<usize>,
    listen: Vec<String>,
    addresses: Vec<String>,
    peers: Vec<String>,
    bootstrap: Vec<String>,
    dht: Option<String>,
    allow: Vec<String>,
    dnslink: bool,
    dns_server: Option<SocketAddr>,
}

impl SwarmSettings {
    /// The swarm that `table` asks for, if any, or a text that says what to correct.
    pub(super) fn of(table: &Table) -> Result<Option<Self>, String> {
        let seconds = number(table, FETCH_TIMEOUT, 1..=1_000_000_000)?;
        let blocks = number(table, ANNOUNCE_BLOCKS, 0..=1_000_000)?;
        let settings = Self {
            fetch: flag(table, FETCH)?,
            fetch_timeout: seconds.map(|seconds| Duration::from_secs(seconds.into())),
            gateways: list(table, GATEWAYS, "https://gateway.example.org")?,
            share: read(table, SHARE, "\"off\", \"marked\" or \"all\"", sharing)?.unwrap_or_default(),
            announce: flag(table, ANNOUNCE)?,
            announce_blocks: blocks.map(|blocks| blocks as usize),
            listen: list(table, LISTEN, "/ip4/0.0.0.0/tcp/4002")?,
            addresses: list(table, ADDRESSES, "/ip4/192.0.2.7/tcp/4002")?,
            peers: list(table, PEERS, PEER)?,
            bootstrap: list(table, BOOTSTRAP, PEER)?,
            dht: read(table, DHT, "\"public\", \"lan\" or the id of a protocol, such as \"/own/kad/1.0.0\"", dht)?,
            allow: list(table, ALLOW, "10.1.0.0/16")?,
            dnslink: flag(table, DNSLINK)?,
            dns_server: read(table, DNS_SERVER, "an IP address, such as \"10.0.0.2\" or \"10.0.0.2:53\"", dns_server)?,
        };
        settings.check_effects()?;
        Ok(settings.starts_swarm().then_some(settings))
    }

    /// The configuration of a swarm that keeps its files in `folder`.
    pub(crate) fn config(&self, folder: PathBuf) -> SwarmConfig {
        let (own, mut config) = (self.clone(), SwarmConfig::new(folder));
        (config.fetch, config.gateways) = (own.fetch, own.gateways);
        config.fetch_timeout = own.fetch_timeout.unwrap_or(config.fetch_timeout);
        (config.share, config.announce) = (own.share, own.announce);
        config.announce_blocks = own.announce_blocks.unwrap_or(config.announce_blocks);
        (config.listen, config.addresses) = (own.listen, own.addresses);
        (config.peers, config.bootstrap, config.allow) = (own.peers, own.bootstrap, own.allow);
        config.dht = own.dht.unwrap_or(config.dht);
        (config.dnslink, config.dns_server) = (own.dnslink, own.dns_server);
        config
    }

    fn starts_swarm(&self) -> bool {
        let has_addresses = [&self.listen, &self.peers, &self.bootstrap].iter().any(|list| !list.is_empty());
        self.fetch || self.share != Sharing::Off || self.dnslink || has_addresses
    }

    /// Refuses a setting that has no effect without another.
    fn check_effects(&self) -> Result<(), String> {
        let has_swarm = self.starts_swarm();
        let rules = [
            (FETCH_TIMEOUT, self.fetch_timeout.is_some() && !self.fetch, "swarm_fetch = true"),
            (GATEWAYS, !self.gateways.is_empty() && !self.fetch, "swarm_fetch = true"),
            (ANNOUNCE, self.announce && !has_swarm, "swarm_share, swarm_listen and swarm_bootstrap"),
            (ANNOUNCE_BLOCKS, self.announce_blocks.is_some() && !self.announce, "swarm_announce = true"),
            (ADDRESSES, !self.addresses.is_empty() && self.listen.is_empty(), LISTEN),
            (DHT, self.dht.is_some() && self.bootstrap.is_empty(), "peers of that DHT in swarm_bootstrap"),
            (ALLOW, !self.allow.is_empty() && !has_swarm, ANY_USE),
            (DNS_SERVER, self.dns_server.is_some() && !has_swarm, ANY_USE),
        ];
        match rules.into_iter().find(|(_, is_unused, _)| *is_unused) {
            Some((key, _, needed)) => Err(format!("{key} needs {needed}: add that, or remove {key}")),
            None => Ok(()),
        }
    }
}

fn read<T>(table: &Table, key: &str, expected: &str, parse: impl Fn(&Value) -> Option<T>) -> Result<Option<T>, String> {
    table.get(key).map(|value| parse(value).ok_or_else(|| format!("{key} must be {expected}, not {value}"))).transpose()
}

fn flag(table: &Table, key: &str) -> Result<bool, String> {
    Ok(read(table, key, "true or false, without quotes", Value::as_bool)?.unwrap_or(false))
}

fn number(table: &Table, key: &str, range: RangeInclusive<u32>) -> Result<Option<u32>, String> {
    let expected = format!("a whole number from {} to {}", range.start(), range.end());
    read(table, key, &expected, |value| u32::try_from(value.as_integer()?).ok().filter(|found| range.contains(found)))
}

/// A list of texts, or one text with commas or spaces between the items.
fn list(table: &Table, key: &str, example: &str) -> Result<Vec<String>, String> {
    let items = |value: &Value| match value {
        Value::String(text) if text.trim() == "off" => Some(Vec::new()),
        Value::String(text) => {
            let items = text.split(',').flat_map(str::split_whitespace);
            Some(items.map(str::to_owned).collect())
        }
        value => {
            let items = value.as_array()?.iter().map(|item| item.as_str().map(str::trim));
            items.map(|item| item.filter(|item| !item.is_empty()).map(str::to_owned)).collect()
        }
    };
    Ok(read(table, key, &format!("a list such as [\"{example}\"]"), items)?.unwrap_or_default())
}

fn sharing(value: &Value) -> Option<Sharing> {
    match value.as_str()? {
        "off" => Some(Sharing::Off),
        "marked" => Some(Sharing::Marked),
        "all" => Some(Sharing::All),
        _ => None,
    }
}

fn dht(value: &Value) -> Option<String> {
    value.as_str().filter(|text| ["public", "lan"].contains(text) || text.starts_with('/')).map(str::to_owned)
}

fn dns_server(value: &Value) -> Option<SocketAddr> {
    let text = value.as_str()?;
    let address = text.parse().or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, DNS_PORT))).ok()?;
    (address.port() != 0).then_some(address)
}

const FETCH: &str = "swarm_fetch";
const FETCH_TIMEOUT: &str = "swarm_fetch_timeout_seconds";
const GATEWAYS: &str = "swarm_gateways";
const SHARE: &str = "swarm_share";
const ANNOUNCE: &str = "swarm_announce";
const ANNOUNCE_BLOCKS: &str = "swarm_announce_blocks";
const LISTEN: &str = "swarm_listen";
const ADDRESSES: &str = "swarm_addresses";
const PEERS: &str = "swarm_peers";
const BOOTSTRAP: &str = "swarm_bootstrap";
const DHT: &str = "swarm_dht";
const ALLOW: &str = "swarm_allow";
const DNSLINK: &str = "swarm_dnslink";
const DNS_SERVER: &str = "swarm_dns_server";

pub(crate) const SWARM: [&str; 14] = [
    FETCH,
    FETCH_TIMEOUT,
    GATEWAYS,
    SHARE,
    ANNOUNCE,
    ANNOUNCE_BLOCKS,
    LISTEN,
    ADDRESSES,
    PEERS,
    BOOTSTRAP,
    DHT,
    ALLOW,
    DNSLINK,
    DNS_SERVER,
];

/// The settings that start a swarm.
const ANY_USE: &str = "one of swarm_fetch, swarm_share, swarm_listen, swarm_peers, swarm_bootstrap and swarm_dnslink";

const PEER: &str = "/ip4/192.0.2.7/tcp/4001/p2p/PEER-ID";

const DNS_PORT: u16 = 53;

#[cfg(test)]
mod tests;
