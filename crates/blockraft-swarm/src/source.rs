//! Finds the blocks of one fetch.
//!
//! A block is asked of the *suppliers*, which have sent blocks before. If none has the block, a *search* asks all
//! candidates side by side, so that a silent candidate delays nothing. A fetch has one search at a time, whose winner becomes a
//! supplier.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Cid, Multihash};
use blockraft_node::swarm::{BlockSource, Fetched};
use futures::future::{BoxFuture, join_all, ready};
use futures::stream::{self, FuturesUnordered};
use futures::{FutureExt, StreamExt};
use libp2p::{Multiaddr, PeerId};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;

use crate::address::PeerAddress;
use crate::bitswap::asking::{Miss, ask};
use crate::bitswap::peer::Peer;
use crate::bitswap::wants::{Received, Wanted};
use crate::gateways::Gateway;
use crate::host::Host;

/// What all fetches of a node share.
#[derive(Debug)]
pub(crate) struct Candidates {
    host: Host,
    named: Vec<PeerAddress>,
    gateways: Vec<Arc<Gateway>>,
    has_dht: bool,
    /// Places for the first look-up of a search, which repeated look-ups for unknown blocks can't take.
    first_lookups: Semaphore,
    later_lookups: Semaphore,
}

#[derive(Debug)]
pub(crate) struct Source {
    candidates: Arc<Candidates>,
    root: Option<Multihash>,
    origins: watch::Sender<BTreeMap<PeerId, BTreeSet<Multiaddr>>>,
    /// The newest first, with the number of searches that have ended.
    suppliers: Mutex<(u64, Vec<Supplier>)>,
    searching: tokio::sync::Mutex<()>,
    /// The last peers among the suppliers, as candidates for later searches.
    former: Mutex<VecDeque<PeerAddress>>,
    /// The block of the last search that hasn't succeeded.
    sought: Mutex<Option<Cid>>,
    /// The candidates of the last search that hasn't succeeded, with their answers.
    asked: Mutex<Vec<(String, String)>>,
}

#[derive(Clone, Debug)]
enum Supplier {
    Peer(Arc<Peer>),
    /// With this fetch's places for requests, so that blocks which the gateway searches in vain hold up no other fetch.
    Gateway(Arc<Gateway>, Arc<Semaphore>),
}

type Found = (Supplier, Received);

impl Candidates {
    pub(crate) fn new(host: Host, named: Vec<PeerAddress>, gateways: Vec<Arc<Gateway>>, has_dht: bool) -> Arc<Self> {
        let (first_lookups, later_lookups) = (Semaphore::new(FIRST_LOOKUPS_MAX), Semaphore::new(LATER_LOOKUPS_MAX));
        Arc::new(Self { host, named, gateways, has_dht, first_lookups, later_lookups })
    }

    fn chosen(&self) -> Vec<Arc<Peer>> {
        self.host.exchange.peers().into_iter().filter(|peer| peer.is_chosen.load(Ordering::Relaxed)).collect()
    }
}

#[async_trait]
impl BlockSource for Source {
    fn add_origins(&self, origins: &[String]) {
        self.origins.send_if_modified(|known| {
            let before = known.clone();
            for origin in origins.iter().filter_map(|origin| PeerAddress::parse(origin).ok()) {
                if known.values().map(|addresses| addresses.len().max(1)).sum::<usize>() < ORIGINS_MAX {
                    known.entry(origin.peer).or_default().extend(origin.address);
                }
            }
            *known != before
        });
    }

    async fn get(&self, cid: &Cid) -> Fetched {
        let Received { block, room } = self.receive(cid).await;
        Fetched::new(block, room)
    }

    fn asked(&self) -> Vec<String> {
        self.asked.lock().iter().map(|(candidate, answer)| format!("{candidate}: {answer}")).collect()
    }

    fn sought(&self) -> Option<Cid> {
        self.sought.lock().clone()
    }
}

impl Source {
    pub(crate) fn new(candidates: Arc<Candidates>, root: &Cid) -> Self {
        let (origins, suppliers, searching, former, sought, asked) = Default::default();
        Self { candidates, root: root.multihash().copied(), origins, suppliers, searching, former, sought, asked }
    }

    async fn receive(&self, cid: &Cid) -> Received {
        loop {
            let (searches, suppliers) = self.suppliers.lock().clone();
            for supplier in suppliers {
                match supplier.ask(cid, Wanted::Block).await {
                    Ok(received) => return received,
                    Err(Miss::Absent) => {}
                    Err(Miss::Failed(_)) => self.suppliers.lock().1.retain(|other| !other.is(&supplier)),
                }
            }
            let _turn = self.searching.lock().await;
            if self.suppliers.lock().0 == searches {
                *self.sought.lock() = Some(cid.clone());
                let (supplier, received) = Box::pin(self.search(cid)).await;
                (*self.sought.lock(), *self.asked.lock()) = (None, Vec::new());
                self.remember(&supplier);
                let (searches, suppliers) = &mut *self.suppliers.lock();
                *searches += 1;
                suppliers.retain(|other| !other.is(&supplier));
                suppliers.insert(0, supplier);
                suppliers.truncate(SUPPLIERS_MAX);
                return received;
            }
        }
    }

    fn remember(&self, supplier: &Supplier) {
        let Supplier::Peer(peer) = supplier else { return };
        let mut former = self.former.lock();
        former.retain(|known| known.peer != peer.id);
        former.push_front(PeerAddress { peer: peer.id, address: (!peer.is_inbound).then(|| peer.address.clone()) });
        former.truncate(SUPPLIERS_MAX);
    }

    /// Asks until a candidate sends the block. New origins begin the search anew.
    async fn search(&self, cid: &Cid) -> Found {
        let mut origins = self.origins.subscribe();
        loop {
            let mut peers = origins.borrow_and_update().clone();
            for named in self.candidates.named.iter().chain(&*self.former.lock()) {
                peers.entry(named.peer).or_default().extend(named.address.clone());
            }
            self.asked.lock().clear();
            let has_peers = !peers.is_empty() || !self.candidates.chosen().is_empty();
            let head_start = if has_peers { HEAD_START } else { Duration::ZERO };
            let mut branches = FuturesUnordered::<BoxFuture<'_, Found>>::new();
            if self.candidates.has_dht {
                self.note(DHT, "no answer yet");
                branches.push(sleep(head_start).then(|()| self.ask_providers(cid)).boxed());
            } else if !has_peers && self.candidates.gateways.is_empty() {
                self.note("nobody", "give an origin, or set swarm_bootstrap, swarm_peers or swarm_gateways");
            }
            branches.push(self.ask_chosen(cid, peers.keys().copied().collect()).boxed());
            for (peer, addresses) in peers {
                branches.push(self.ask_peer(cid, peer, addresses.into_iter().collect()).boxed());
            }
            for gateway in &self.candidates.gateways {
                branches.push(sleep(head_start).then(|()| self.ask_gateway(cid, gateway)).boxed());
            }
            tokio::select! {
                Some(found) = branches.next() => return found,
                _ = origins.changed() => {}
            }
        }
    }

    /// Asks a peer again and again, and at once after a new connection: a client behind NAT can only dial.
    async fn ask_peer(&self, cid: &Cid, id: PeerId, addresses: Vec<Multiaddr>) -> Found {
        let (exchange, mut pause) = (&self.candidates.host.exchange, PAUSE_MIN);
        loop {
            if let Some(found) = self.try_peer(cid, id, addresses.clone()).await {
                return found;
            }
            tokio::select! {
                () = sleep(pause) => pause = (pause * 2).min(PAUSE_MAX),
                // The pause bounds the rate for a peer that closes each connection.
                () = sleep(RECONNECT_PAUSE).then(|()| exchange.connected(id)), if exchange.peer(id).is_none() => {}
            }
        }
    }

    /// Asks the peers of `swarm connect`, also later peers.
    async fn ask_chosen(&self, cid: &Cid, others: HashSet<PeerId>) -> Found {
        let mut pause = PAUSE_MIN;
        loop {
            let chosen = self.candidates.chosen().into_iter().filter(|peer| !others.contains(&peer.id));
            let tries: FuturesUnordered<_> = chosen.map(|peer| self.try_peer(cid, peer.id, Vec::new())).collect();
            if let Some(found) = tries.filter_map(ready).next().await {
                return found;
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    async fn ask_gateway(&self, cid: &Cid, gateway: &Arc<Gateway>) -> Found {
        let mut pause = PAUSE_MIN;
        loop {
            if let Some(found) = self
                .try_supplier(
                    cid,
                    &gateway.name(),
                    Supplier::Gateway(Arc::clone(gateway), Arc::new(Semaphore::new(REQUESTS_MAX))),
                )
                .await
            {
                return found;
            }
            sleep(pause).await;
            pause = (pause * 2).min(LOOKUP_PAUSE_MAX);
        }
    }

    /// Looks for providers of the block and of the root, since many peers announce only roots.
    async fn ask_providers(&self, cid: &Cid) -> Found {
        let Candidates { host, first_lookups, later_lookups, .. } = &*self.candidates;
        let names: BTreeSet<Multihash> = cid.multihash().copied().into_iter().chain(self.root).collect();
        let (mut places, mut pause) = (first_lookups, 2 * PAUSE_MIN);
        loop {
            let place = core::mem::replace(&mut places, later_lookups).acquire().await;
            let (mut seen, mut answers) = (HashSet::from([host.id]), 0);
            let lookups = stream::select_all(join_all(names.iter().map(|name| host.providers(*name))).await);
            let providers = lookups.flat_map(|step| {
                answers += step.answers;
                stream::iter(step.providers)
            });
            let new = providers.filter(|(peer, _)| ready(seen.insert(*peer))).take(PROVIDERS_MAX);
            let tries = new.map(|(peer, addresses)| self.try_peer(cid, peer, addresses));
            if let Some(found) = tries.buffer_unordered(SIDE_BY_SIDE_MAX).filter_map(ready).next().await {
                return found;
            }
            drop(place);
            match seen.len() - 1 {
                0 if answers == 0 => self.note(DHT, "no peer answered; check swarm_bootstrap and swarm_dht"),
                0 => self.note(DHT, "knows no provider"),
                count => self.note(DHT, &format!("providers found: {count}")),
            }
            sleep(pause).await;
            pause = (pause * 2).min(LOOKUP_PAUSE_MAX);
        }
    }

    async fn try_peer(&self, cid: &Cid, id: PeerId, addresses: Vec<Multiaddr>) -> Option<Found> {
        let (host, name) = (&self.candidates.host, id.to_string());
        self.note_first(&name);
        let reached = tokio::select! {
            reached = host.reach(id, addresses) => reached,
            () = host.exchange.connected(id) => host.dial(id, Vec::new()).await,
        };
        let peer = reached.inspect_err(|reason| self.note(&name, reason)).ok()?;
        self.try_supplier(cid, &name, Supplier::Peer(peer)).await
    }

    async fn try_supplier(&self, cid: &Cid, name: &str, supplier: Supplier) -> Option<Found> {
        self.note_first(name);
        let received = supplier.ask(cid, Wanted::Presence).await.inspect_err(|miss| self.note(name, &miss.to_string()));
        Some((supplier, received.ok()?))
    }

    /// Lists a candidate, and keeps an earlier answer.
    fn note_first(&self, candidate: &str) {
        if !self.asked.lock().iter().any(|(known, _)| known == candidate) {
            self.note(candidate, "no answer yet");
        }
    }

    fn note(&self, candidate: &str, answer: &str) {
        let mut asked = self.asked.lock();
        if let Some((_, known)) = asked.iter_mut().find(|(known, _)| known == candidate) {
            answer.clone_into(known);
        } else if asked.len() < ASKED_MAX {
            asked.push((candidate.to_owned(), answer.to_owned()));
        }
    }
}

impl Supplier {
    async fn ask(&self, cid: &Cid, first: Wanted) -> Result<Received, Miss> {
        match self {
            Self::Peer(peer) => ask(peer, cid, first).await,
            Self::Gateway(gateway, places) => {
                let _place =
                    places.acquire().await.map_err(|_| Miss::Failed("has failed for another block".to_owned()))?;
                let received = Box::pin(gateway.ask(cid, first)).await;
                if matches!(received, Err(Miss::Failed(_))) {
                    places.close();
                }
                received
            }
        }
    }

    fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Peer(one), Self::Peer(other)) => Arc::ptr_eq(one, other),
            (Self::Gateway(_, one), Self::Gateway(_, other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

const DHT: &str = "the DHT";

/// How long known peers are asked alone. Strangers needn't learn the CID then.
const HEAD_START: Duration = Duration::from_secs(1);

const PAUSE_MIN: Duration = Duration::from_secs(1);

const PAUSE_MAX: Duration = Duration::from_secs(15);

const LOOKUP_PAUSE_MAX: Duration = Duration::from_secs(60);

const RECONNECT_PAUSE: Duration = Duration::from_millis(20);

const FIRST_LOOKUPS_MAX: usize = 128;

const LATER_LOOKUPS_MAX: usize = 16;

/// The providers tried per look-up, and at once.
const PROVIDERS_MAX: usize = 32;

const SIDE_BY_SIDE_MAX: usize = 8;

/// The requests of one fetch to one gateway.
const REQUESTS_MAX: usize = 8;

const SUPPLIERS_MAX: usize = 4;

const ORIGINS_MAX: usize = 64;

/// The record of a fetch has one more line.
const ASKED_MAX: usize = 9;
