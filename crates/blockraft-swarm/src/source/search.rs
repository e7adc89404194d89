//! Finds the suppliers of one fetch.
//!
//! Gateways, providers and, with `swarm_ask_connected`, up to 256 connected peers are asked once a block has had no
//! source for 1 s, or is still missing after 10 s. A lookup is repeated after 1 s, and the pause doubles up to a
//! minute. Repeated lookups of all fetches share a limit of about 64 responses a second for the DHT and for each
//! router, so with hundreds of stuck pins they can be minutes apart. The first lookups of a new pin don't count towards
//! this limit.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, Weak};

use blockraft_blocks::{Cid, Multihash};
use futures::StreamExt;
use futures::future::{join_all, join3};
use futures::stream::FuturesUnordered;
use libp2p::PeerId;
use parking_lot::Mutex;
use reqwest::Url;
use tokio::time::{Instant, sleep};

use crate::address::PeerAddress;
use crate::candidates::{BlockSupplierCandidates, ProviderFinder};
use crate::providers::{Provider, ProviderSelection};
use crate::routers::DelegatedRouter;
use crate::source::contact::PeerSupplier;
use crate::source::dispatch::FetchDispatcher;
use crate::source::schedule::{Backoff, NO_RESPONSE, SupplierRetention};
use crate::supplier::HttpSupplier;

#[derive(Debug)]
pub(super) struct SupplierSearch {
    candidates: Arc<BlockSupplierCandidates>,
    root: Cid,
    pub(super) dispatch: FetchDispatcher,
    contacts: Mutex<HashMap<PeerId, Weak<PeerSupplier>>>,
    /// The last lookup result from the DHT and from each router, keyed by the name shown in reports.
    pub(super) findings: Mutex<BTreeMap<String, ProviderFinderResult>>,
}

/// The result of the last provider lookup in the DHT or at one router.
#[derive(Clone, Debug)]
pub(super) enum ProviderFinderResult {
    Pending,
    Providers(usize),
    Failed(String),
}

impl fmt::Display for ProviderFinderResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pending => f.write_str(NO_RESPONSE),
            Self::Providers(0) => f.write_str("knows no provider"),
            Self::Providers(count) => write!(f, "providers found: {count}"),
            Self::Failed(reason) => f.write_str(reason),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LookupPhase {
    First,
    Later,
}

impl SupplierSearch {
    pub(super) fn new(candidates: Arc<BlockSupplierCandidates>, root: Cid) -> Self {
        let findings = candidates.finders.iter().map(|finder| (finder.name(), ProviderFinderResult::Pending)).collect();
        let (dispatch, contacts) = Default::default();
        Self { candidates, root, dispatch, contacts, findings: Mutex::new(findings) }
    }

    /// Searches for suppliers, and dispatches the fetch's requests. Never returns.
    pub(super) async fn run(&self) {
        self.add_named(&self.candidates.named);
        let finders = join_all(self.candidates.finders.iter().map(|finder| self.find(finder)));
        // Poll `offer_known` first, so that the known peers are in the schedule in time to get their head start.
        join3(self.offer_known(), self.dispatch.run(), finders).await;
    }

    pub(super) fn add_named(&self, peers: &[PeerAddress]) {
        // Record all addresses before scheduling any peer, so that a peer's first dial already tries all of its
        // addresses.
        let contacts: Vec<_> = peers.iter().map(|named| self.contact(named.peer)).collect();
        contacts.iter().zip(peers).for_each(|(contact, named)| contact.learn(named.address.clone()));
        contacts.into_iter().for_each(|contact| self.dispatch.offer_anew(contact));
    }

    pub(super) fn add_site(&self, url: Url, retention: SupplierRetention) {
        self.dispatch.offer(Arc::new(HttpSupplier { gateway: self.candidates.gateways.open(&url), url }), retention);
    }

    fn contact(&self, id: PeerId) -> Arc<PeerSupplier> {
        let mut contacts = self.contacts.lock();
        contacts.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let contact = Arc::new(PeerSupplier::new(Arc::clone(&self.candidates), id));
            contacts.retain(|_, known| known.strong_count() > 0);
            contacts.insert(id, Arc::downgrade(&contact));
            contact
        })
    }

    /// Keeps adding the explicitly connected peers (`swarm connect`) to the schedule. Adds gateways and other connected
    /// peers only when more suppliers are needed.
    async fn offer_known(&self) {
        let BlockSupplierCandidates { host, gateways, asks_connected, .. } = &*self.candidates;
        let mut unsupplied = self.dispatch.unsupplied.subscribe();
        loop {
            let needs_more = !unsupplied.borrow().is_empty();
            let mut peers = host.exchange.peers();
            peers.retain(|peer| peer.is_chosen.load(Ordering::Relaxed) || (needs_more && *asks_connected));
            peers.sort_by_cached_key(|peer| (!peer.is_chosen.load(Ordering::Relaxed), !peer.is_inbound));
            for peer in peers.into_iter().take(CONNECTED_MAX) {
                self.dispatch.offer(self.contact(peer.id), SupplierRetention::Passing);
            }
            for url in gateways.named().iter().filter(|_| needs_more) {
                self.add_site(url.clone(), SupplierRetention::Kept);
            }
            tokio::select! {
                () = sleep(PERIOD) => {}
                _ = unsupplied.wait_for(|blocks| !blocks.is_empty()), if !needs_more => {}
            }
        }
    }

    /// Keeps looking up providers at `finder` for the blocks that need more suppliers, a few at a time. Also looks up
    /// the root, since many peers announce only roots.
    async fn find(&self, finder: &ProviderFinder) {
        let mut unsupplied = self.dispatch.unsupplied.subscribe();
        let mut lookups = FuturesUnordered::new();
        let mut pauses = HashMap::<Multihash, Backoff>::new();
        let mut running = HashSet::new();
        loop {
            let mut blocks = unsupplied.borrow_and_update().clone();
            let names: HashSet<_> = blocks.iter().chain([&self.root]).filter_map(Cid::multihash).copied().collect();
            pauses.retain(|name, _| names.contains(name));
            blocks.sort_by_cached_key(|cid| cid.multihash().and_then(|name| Some(pauses.get(name)?.until)));
            for cid in (!blocks.is_empty()).then(|| self.root.clone()).into_iter().chain(blocks) {
                let Some(name) = cid.multihash().copied().filter(|_| running.len() < LOOKUPS_MAX) else { continue };
                let pause = pauses.get(&name);
                if pause.is_none_or(|pause| pause.until <= Instant::now()) && running.insert(name) {
                    let is_first = pause.is_none() && pauses.len() < LOOKUPS_MAX;
                    let phase = if is_first { LookupPhase::First } else { LookupPhase::Later };
                    lookups.push(async move {
                        self.look_up(finder, phase, &cid).await;
                        name
                    });
                }
            }
            tokio::select! {
                Some(name) = lookups.next() => {
                    running.remove(&name);
                    pauses.entry(name).or_default().extend(Instant::now(), LOOKUP_PAUSE_MAX);
                }
                _ = unsupplied.changed() => {}
                () = sleep(PERIOD) => {}
            }
        }
    }

    /// Looks up the providers of `cid` at `finder`. Stops early once the block has a supplier, unless it is the root,
    /// whose providers are useful for the other blocks too.
    async fn look_up(&self, finder: &ProviderFinder, phase: LookupPhase, cid: &Cid) {
        let mut unsupplied = self.dispatch.unsupplied.subscribe();
        let lookup = async {
            let slots = if phase == LookupPhase::First { &finder.first_lookups } else { &finder.later_lookups };
            let permit = Arc::clone(slots).acquire_owned().await;
            let (found, responses) = match &finder.router {
                Some(router) => (self.ask_router(router, cid).await, 1),
                None => self.ask_dht(cid).await,
            };
            // Release the permit of a repeated lookup only after a pause. This limits the combined request rate of all
            // stuck fetches.
            if phase == LookupPhase::Later {
                self.candidates.host.tasks.spawn(async move {
                    sleep(REST_PER_RESPONSE * responses).await;
                    drop(permit);
                });
            }
            found
        };
        let found = tokio::select! {
            found = lookup => found,
            _ = unsupplied.wait_for(|blocks| !blocks.contains(cid)), if *cid != self.root => return,
        };
        let mut findings = self.findings.lock();
        let finding = findings.entry(finder.name()).or_insert(ProviderFinderResult::Pending);
        match found {
            // If this finder has already found providers, don't overwrite that count with the one for a non-root block:
            // each change of the fetch's status report costs a cluster write.
            Ok(_) if matches!(*finding, ProviderFinderResult::Providers(1..)) && *cid != self.root => {}
            Ok(count) => *finding = ProviderFinderResult::Providers(count),
            Err(reason) => *finding = ProviderFinderResult::Failed(reason),
        }
    }

    /// Adds the providers of `cid` that `router` returns to the schedule, and returns their number.
    async fn ask_router(&self, router: &DelegatedRouter, cid: &Cid) -> Result<usize, String> {
        let mut providers = router.providers(cid);
        let mut selection = ProviderSelection::default();
        while !selection.is_full()
            && let Some(provider) = providers.next().await.transpose()?
        {
            self.add_provider(provider, &mut selection);
        }
        Ok(selection.count())
    }

    /// Adds the providers of `cid` from the DHT to the schedule. Returns the number of providers, and the number of DHT
    /// responses.
    async fn ask_dht(&self, cid: &Cid) -> (Result<usize, String>, u32) {
        let (host, Some(name)) = (&self.candidates.host, cid.multihash()) else { return (Ok(0), 0) };
        let mut results = host.providers(*name);
        let mut selection = ProviderSelection::default();
        let mut responses = 0;
        while !selection.is_full()
            && let Some(providers) = results.next().await
        {
            responses += 1;
            providers.into_iter().for_each(|provider| self.add_provider(provider, &mut selection));
        }
        if responses == 0 {
            return (Err("no peer responded; check swarm_bootstrap and swarm_dht".to_owned()), 0);
        }
        (Ok(selection.count()), responses)
    }

    fn add_provider(&self, provider: Provider, selection: &mut ProviderSelection) {
        let is_own = matches!(provider, Provider::Peer(id, _) if id == self.candidates.host.id);
        if is_own || !selection.admit(&provider, &self.candidates.filter) {
            return;
        }
        match provider {
            Provider::Peer(id, addresses) => {
                let contact = self.contact(id);
                contact.learn(addresses);
                self.dispatch.offer(contact, SupplierRetention::Passing);
            }
            Provider::Http(url) => self.add_site(url, SupplierRetention::Passing),
        }
    }
}

const PERIOD: Duration = Duration::from_secs(1);

const LOOKUP_PAUSE_MAX: Duration = Duration::from_secs(60);

/// The maximum number of concurrent provider lookups per fetch, in the DHT or at one router.
const LOOKUPS_MAX: usize = 4;

/// How long a repeated provider lookup keeps its permit after finishing, per response received. With 16 permits, this
/// limits repeated lookups to 64 responses a second from the DHT, and from each router.
const REST_PER_RESPONSE: Duration = Duration::from_millis(250);

const CONNECTED_MAX: usize = 256;
