//! Follows IPNS names and DNSLink domains to a CID.

use core::time::Duration;
use std::collections::HashMap;

use blockraft_node::swarm::SwarmErrorKind::{Absent, Invalid, Off, Unreachable};
use blockraft_node::swarm::{Resolved, SwarmError};
use blockraft_node::{Consistency, Node};
use libp2p::PeerId;
use parking_lot::Mutex;
use time::OffsetDateTime;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::address::{ipns_name, parse_id};
use crate::dns::Dns;
use crate::host::Host;
use crate::names::binding::Bound;
use crate::names::record::{Record, dht_key};

#[derive(Debug)]
pub(crate) struct Resolver {
    node: Node,
    /// `None` without a DHT.
    host: Option<Host>,
    /// `None` without DNSLink.
    dns: Option<Dns>,
    /// The values of foreign names, each with the end of the TTL.
    cache: Mutex<HashMap<PeerId, (String, Instant)>>,
    lookups: Semaphore,
}

impl Resolver {
    pub(crate) fn new(node: Node, host: Option<Host>, dns: Option<Dns>) -> Self {
        Self { node, host, dns, cache: Mutex::default(), lookups: Semaphore::new(LOOKUPS_MAX) }
    }

    pub(crate) async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<Resolved, SwarmError> {
        let mut resolved = Resolved::new(format!("/ipns/{name}"), Duration::MAX);
        for _ in 0..DEPTH_MAX {
            let Some(below) = resolved.path.strip_prefix("/ipns/") else { break };
            let (name, rest) = below.split_at(below.find('/').unwrap_or(below.len()));
            let step = match parse_id(name) {
                Some(id) => self.of_key(id, may_be_cached).await?,
                None => self.of_domain(name, may_be_cached).await?,
            };
            resolved = Resolved::new(format!("{}{rest}", step.path.trim_end_matches('/')), resolved.ttl.min(step.ttl));
        }
        if resolved.path.starts_with("/ipfs/") {
            return Ok(resolved);
        }
        Err(Absent.because(format!("{name} leads to no path under /ipfs/ within {DEPTH_MAX} names")))
    }

    async fn of_key(&self, id: PeerId, may_be_cached: bool) -> Result<Resolved, SwarmError> {
        let consistency = if may_be_cached { Consistency::default() } else { Consistency::Linearizable };
        if let Some(bound) = Bound::read(&self.node, id, consistency).await? {
            return Ok(Resolved::new(bound.current(&self.node).await?.value, bound.binding.ttl()));
        }
        let off = || Off.because("the names of others resolve through the DHT: set swarm_bootstrap in blockraft.toml");
        let host = self.host.as_ref().ok_or_else(off)?;
        let cached = || {
            let (value, end) = self.cache.lock().get(&id).filter(|_| may_be_cached)?.clone();
            Some(Resolved::new(value, end.checked_duration_since(Instant::now())?))
        };
        if let Some(cached) = cached() {
            return Ok(cached);
        }
        let records = host.get(dht_key(id), |bytes| Record::validate(id, bytes, OffsetDateTime::now_utc()));
        let records = self.in_turn(records).await?;
        let records = records.map_err(|_| Unreachable.because("no peer of the DHT answers: check swarm_bootstrap"))?;
        let absent =
            || Absent.because(format!("could not resolve name: the DHT has no valid record of {}", ipns_name(id)));
        let Record { value, ttl, end, .. } = Record::best(records).ok_or_else(absent)?;
        let ttl = ttl.min(CACHE_TIME_MAX).min((end - OffsetDateTime::now_utc()).try_into().unwrap_or_default());
        let (mut cache, now) = (self.cache.lock(), Instant::now());
        if CACHED_MAX <= cache.len() {
            cache.retain(|_, (_, end)| now < *end);
        }
        if cache.len() < CACHED_MAX || cache.contains_key(&id) {
            cache.insert(id, (value.clone(), now + ttl));
        }
        Ok(Resolved::new(value, ttl))
    }

    async fn of_domain(&self, domain: &str, may_be_cached: bool) -> Result<Resolved, SwarmError> {
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        let domain = domain.strip_suffix('.').unwrap_or(domain);
        if !(domain.contains('.') && domain.len() <= DOMAIN_BYTES_MAX && domain.split('.').all(is_label)) {
            return Err(Invalid.because(format!("{domain:?} is neither an IPNS name such as k51… nor a domain")));
        }
        let off = || Off.because("domain names resolve only with swarm_dnslink = true in blockraft.toml");
        let (dns, name) = (self.dns.as_ref().ok_or_else(off)?, format!("_dnslink.{domain}."));
        let absent =
            || Absent.because(format!("could not resolve name: {name} has no TXT record with dnslink=/ipfs/…"));
        if !may_be_cached {
            dns.forget_texts(&name);
        }
        let (links, end) = self.in_turn(dns.texts(&name, "dnslink=")).await?.map_err(|error| {
            if error.is_no_records_found() {
                absent()
            } else {
                Unreachable.because(format!("asking DNS for {name}: {error}"))
            }
        })?;
        // Of several links, the specification takes the first in the order of their texts.
        let link = links
            .into_iter()
            .filter(|link| link.starts_with("/ipfs/") || link.starts_with("/ipns/"))
            .min()
            .ok_or_else(absent)?;
        Ok(Resolved::new(link, end.saturating_duration_since(std::time::Instant::now())))
    }

    async fn in_turn<T>(&self, lookup: impl Future<Output = T>) -> Result<T, SwarmError> {
        let place = timeout(TURN_PATIENCE, self.lookups.acquire()).await;
        let _place = place.map_err(|_| Unreachable.because("too many names are looked up at once: try again"))?;
        Ok(lookup.await)
    }
}

const DEPTH_MAX: usize = 8;

const LOOKUPS_MAX: usize = 16;

const TURN_PATIENCE: Duration = Duration::from_secs(10);

const CACHED_MAX: usize = 1_024;

const CACHE_TIME_MAX: Duration = Duration::from_secs(300);

/// `_dnslink.` takes the rest of a name.
const DOMAIN_BYTES_MAX: usize = 244;
