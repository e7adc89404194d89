//! Follows IPNS names and DNSLink domains to a CID.
//!
//! The cluster's own names resolve from their references, and others through the DHT and routers. After the first
//! record arrives, slower sources have one second to supply a better one. Records are cached for their TTL, up to 5
//! minutes, and an older record doesn't replace a valid cached one unless the client disables the cache.
//!
//! Visitors to a public gateway can trigger lookups: up to 16 for keys and 16 for domains at once. Concurrent readers
//! of a name share one lookup. Invalid TXT records are skipped, and a CID without `/ipfs/` is accepted.

use core::time::Duration;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use blockraft_blocks::Cid;
use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::multihash::ParseMultihashError;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Invalid, Off, Unreachable};
use blockraft_node::swarm::{ResolvedIpnsName, SwarmError};
use blockraft_node::{Consistency, Node};
use libp2p::PeerId;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, timeout};

use crate::address::{ipns_name, parse_id};
use crate::dns::DnsResolver;
use crate::names::binding::IndexedNameBinding;
use crate::names::publisher::NamePublisher;
use crate::names::record::SignedRecord;
use crate::names::routing::{IpnsRecordRouting, best_of};
use crate::names::signer::RecordSigner;

#[derive(Debug)]
pub(crate) struct NameResolver {
    node: Node,
    routings: Arc<[IpnsRecordRouting]>,
    signer: RecordSigner,
    /// The resolver for DNSLink; `None` if DNSLink is disabled.
    dns: Option<DnsResolver>,
    /// The cached records of names that this cluster doesn't publish, each with the time at which its TTL expires.
    cache: Mutex<HashMap<PeerId, (SignedRecord, Instant)>>,
    /// The running lookups, whose result all readers of the name share.
    running: Mutex<HashMap<(PeerId, NameLookupScope), Weak<SharedLookup>>>,
    key_lookups: Semaphore,
    /// Separate permits for DNSLink lookups, so that an unresponsive router or DHT can't block them.
    domain_lookups: Semaphore,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum NameLookupScope {
    Dht,
    All,
}

type SharedLookup = OnceCell<ResolvedRecord>;

/// The best record on the network, and how long the record may be cached.
type ResolvedRecord = Result<(Duration, SignedRecord), SwarmError>;

impl NameResolver {
    pub(crate) fn new(publisher: &NamePublisher, dns: Option<DnsResolver>) -> Self {
        let NamePublisher { node, routings, keys, .. } = publisher.clone();
        let [key_lookups, domain_lookups] = [LOOKUPS_MAX; 2].map(Semaphore::new);
        let (cache, running) = Default::default();
        Self { node, routings, signer: RecordSigner::new(keys), dns, cache, running, key_lookups, domain_lookups }
    }

    /// Returns the value and the signed record of an IPNS name. Routers aren't queried, since the request may itself
    /// come from one.
    pub(crate) async fn record(&self, name: &str) -> Result<(ResolvedIpnsName, Vec<u8>), SwarmError> {
        let id = parse_id(name).ok_or_else(|| Invalid.because(format!("{name:?} is not an IPNS name such as k51…")))?;
        // Without a leader, read locally: even a slightly outdated signed record is valid, so readers can be served
        // without a quorum.
        let consistency =
            if self.node.current_leader().is_some() { Consistency::default() } else { Consistency::Local };
        let mut own = None;
        if let Some(bound) = IndexedNameBinding::read(&self.node, id, consistency).await? {
            let current = bound.current(&self.node).await?;
            own = self.signer.sign(id, bound.binding, current, self.node.cluster_time()).await?;
        }
        let (ttl, signed) = match own {
            Some(signed) => (signed.record.ttl_left(), signed),
            None => self.look_up(id, true, NameLookupScope::Dht).await?,
        };
        Ok((ResolvedIpnsName::new(signed.record.value, ttl), signed.bytes))
    }

    pub(crate) async fn resolve(&self, name: &str, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError> {
        let mut resolved = ResolvedIpnsName::new(format!("/ipns/{name}"), Duration::MAX);
        for _ in 0..DEPTH_MAX {
            let Some(below) = resolved.path.strip_prefix("/ipns/") else { break };
            let (name, rest) = below.split_at(below.find('/').unwrap_or(below.len()));
            let step = match parse_id(name) {
                Some(id) => self.of_key(id, may_be_cached).await?,
                None => self.of_domain(name, may_be_cached).await?,
            };
            resolved =
                ResolvedIpnsName::new(format!("{}{rest}", step.path.trim_end_matches('/')), resolved.ttl.min(step.ttl));
        }
        if resolved.path.starts_with("/ipfs/") && is_path(&resolved.path) {
            return Ok(resolved);
        }
        Err(Absent.because(format!("{name} doesn't resolve to an /ipfs/ path within {DEPTH_MAX} lookups")))
    }

    async fn of_key(&self, id: PeerId, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError> {
        let consistency = if may_be_cached { Consistency::default() } else { Consistency::Linearizable };
        if let Some(bound) = IndexedNameBinding::read(&self.node, id, consistency).await? {
            return Ok(ResolvedIpnsName::new(bound.current(&self.node).await?.value, bound.binding.ttl()));
        }
        if self.routings.is_empty() {
            return Err(Off.because(
                "names published elsewhere resolve only with swarm_bootstrap or swarm_routers in blockraft.toml",
            ));
        }
        let (ttl, signed) = self.look_up(id, may_be_cached, NameLookupScope::All).await?;
        Ok(ResolvedIpnsName::new(signed.record.value, ttl))
    }

    async fn look_up(&self, id: PeerId, may_be_cached: bool, asked: NameLookupScope) -> ResolvedRecord {
        // If the cache is disabled, don't join a running lookup either: it may have begun before the change that this
        // reader expects to see.
        if !may_be_cached {
            return self.ask(id, may_be_cached, asked).await;
        }
        // Join the shared lookup of this name before checking the cache. In the opposite order, a running lookup could
        // finish unnoticed in between, and would be repeated.
        let lookup = self.join((id, asked));
        if let Some(cached) = self.cached(id) {
            return Ok(cached);
        }
        lookup.get_or_init(|| self.ask(id, may_be_cached, asked)).await.clone()
    }

    fn cached(&self, id: PeerId) -> Option<(Duration, SignedRecord)> {
        let (signed, end) = self.cache.lock().get(&id)?.clone();
        Some((end.checked_duration_since(Instant::now())?, signed))
    }

    fn join(&self, key: (PeerId, NameLookupScope)) -> Arc<SharedLookup> {
        let mut running = self.running.lock();
        running.get(&key).and_then(Weak::upgrade).filter(|lookup| !lookup.initialized()).unwrap_or_else(|| {
            let lookup = Arc::default();
            running.retain(|_, known| known.strong_count() > 0);
            running.insert(key, Arc::downgrade(&lookup));
            lookup
        })
    }

    async fn ask(&self, id: PeerId, may_be_cached: bool, asked: NameLookupScope) -> ResolvedRecord {
        let is_asked = |routing: &IpnsRecordRouting| asked == NameLookupScope::All || routing.is_dht();
        let lookups = self.routings.iter().filter(|routing| is_asked(routing)).map(|routing| routing.get(id)).collect();
        let absent = || Absent.because(format!("could not resolve name: found no valid record of {}", ipns_name(id)));
        let found = with_permit(&self.key_lookups, best_of(lookups)).await??.ok_or_else(absent)?;
        // Prefer a cached record that is newer and still valid, because the fastest source may have returned an older
        // one.
        let seen = self.cache.lock().get(&id).filter(|_| may_be_cached).map(|(seen, _)| seen.clone());
        let seen = seen.filter(|seen| found.record.sequence < seen.record.sequence);
        let signed = seen.and_then(|seen| SignedRecord::validate(id, &seen.bytes)).unwrap_or(found);
        let ttl = signed.record.ttl_left().min(CACHE_TIME_MAX);
        let mut cache = self.cache.lock();
        let now = Instant::now();
        if cache.len() >= CACHED_MAX {
            cache.retain(|_, (_, end)| now < *end);
        }
        if cache.len() < CACHED_MAX || cache.contains_key(&id) {
            cache.insert(id, (signed.clone(), now + ttl));
        }
        Ok((ttl, signed))
    }

    async fn of_domain(&self, domain: &str, may_be_cached: bool) -> Result<ResolvedIpnsName, SwarmError> {
        if !is_domain(domain) {
            return Err(Invalid.because(format!("{domain:?} is neither an IPNS name such as k51… nor a domain")));
        }
        let off = || Off.because("domain names resolve only with swarm_dnslink = true in blockraft.toml");
        let dns = self.dns.as_ref().ok_or_else(off)?;
        let name = format!("_dnslink.{}.", domain.trim_end_matches('.'));
        let absent =
            || Absent.because(format!("could not resolve name: {name} has no TXT record with dnslink=/ipfs/CID"));
        if !may_be_cached {
            dns.forget_texts(&name);
        }
        let (links, end) = with_permit(&self.domain_lookups, dns.texts(&name, "dnslink=")).await?.map_err(|error| {
            if error.is_no_records_found() {
                absent()
            } else {
                Unreachable.because(format!("asking DNS for {name}: {error}"))
            }
        })?;
        let link = chosen_link(&links).ok_or_else(absent)?;
        Ok(ResolvedIpnsName::new(link, end.saturating_duration_since(std::time::Instant::now())))
    }
}

async fn with_permit<T>(slots: &Semaphore, lookup: impl Future<Output = T>) -> Result<T, SwarmError> {
    let permit = timeout(PERMIT_TIMEOUT, slots.acquire()).await;
    let _place = permit.map_err(|_| Unreachable.because("too many concurrent name lookups: try again"))?;
    Ok(lookup.await)
}

/// Chooses among a domain's DNSLink values: the lexicographically first valid path, as the specification requires.
/// Falls back to a bare CID, which is an older form.
pub(crate) fn chosen_link(links: &[String]) -> Option<String> {
    let bare = || links.iter().map(|link| format!("/ipfs/{link}")).filter(|path| is_path(path)).min();
    links.iter().filter(|link| is_path(link)).min().cloned().or_else(bare)
}

/// Whether `path` begins with `/ipfs/CID` or `/ipns/NAME`. The CID may use a hash function that this node doesn't
/// support.
fn is_path(path: &str) -> bool {
    match path.splitn(4, '/').collect::<Vec<_>>()[..] {
        ["", "ipfs", root, ..] => {
            matches!(root.parse::<Cid>(), Ok(_) | Err(ParseCidError::Multihash(ParseMultihashError::Unsupported(_))))
        }
        ["", "ipns", name, ..] => parse_id(name).is_some() || is_domain(name),
        _ => false,
    }
}

fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let name = name.strip_suffix('.').unwrap_or(name);
    name.contains('.') && name.len() <= DOMAIN_BYTES_MAX && name.split('.').all(is_label)
}

const DEPTH_MAX: usize = 8;

const LOOKUPS_MAX: usize = 16;

const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

const CACHED_MAX: usize = 1_024;

const CACHE_TIME_MAX: Duration = Duration::from_secs(300);

/// The maximum length of a DNSLink domain. The prefix `_dnslink.` takes the rest of DNS's limit on names.
const DOMAIN_BYTES_MAX: usize = 244;
