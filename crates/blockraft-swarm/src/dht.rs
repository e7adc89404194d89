//! A client of the DHT: providers, peers and records.
//!
//! Known limitations: A record that only a slow peer has may be missed when faster peers respond. A peer that invents a
//! few new peers in every response can delay each lookup once. Anyone who controls the 20 peers closest to a key can
//! hide that key.
//!
//! If no peer responds, the node suspects its own connection: it keeps its routing table and queued keys, and penalises
//! no peer. It connects to its closest peers every 10 s, or every 2 minutes with 20 or more live peers, because a
//! restarted server forgets provider addresses and readers ask those peers. Without bootstrap peers, it joins through
//! any DHT server in `swarm_peers` or connected manually.

pub(crate) mod keyspace_map;
pub(crate) mod lookup;
pub(crate) mod message;
mod requests;
pub(crate) mod space;
pub(crate) mod streams;
pub(crate) mod sweep;
pub(crate) mod table;

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use futures::channel::mpsc;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt};
use libp2p::{Multiaddr, PeerId};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::bitswap::peer::BitswapPeer;
use crate::dht::lookup::RESPONSE_TIMEOUT_MIN;
use crate::dht::message::{DhtMessage, DhtRecord, DhtResponse, FIND_NODE, GET_PROVIDERS, GET_VALUE, PUT_VALUE};
use crate::dht::space::{DhtContact, REPLICAS};
use crate::host::SwarmHost;
use crate::providers::Provider;

/// The error for a lookup to which no DHT peer responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NoDhtResponse;

impl SwarmHost {
    /// Looks up the providers of the block `name`, and yields the providers from each response as it arrives.
    pub(crate) fn providers(&self, name: Multihash) -> BoxStream<'static, Vec<Provider>> {
        self.responses(DhtMessage::new(GET_PROVIDERS, name.as_bytes()), |response| Some(response.providers))
    }

    /// Connects to a peer. If the given addresses fail or are slow to respond, also looks up other addresses in the
    /// DHT.
    pub(crate) async fn reach(&self, peer: PeerId, addresses: Vec<Multiaddr>) -> Result<Arc<BitswapPeer>, String> {
        let has_address = !addresses.is_empty();
        let mut dials = FuturesUnordered::new();
        dials.push(self.dial(peer, addresses));
        let mut failure = match timeout(RESPONSE_TIMEOUT_MIN, dials.select_next_some()).await {
            Ok(Err(reason)) if peer != self.id => Some(reason),
            Ok(result) => return result,
            Err(_) => None,
        };
        let searching = async {
            let mut permit = self.peer_lookups.acquire().await.ok();
            let sought = move |response: DhtResponse| response.closer.into_iter().find(|named| named.id == peer);
            let mut found = self.responses(DhtMessage::new(FIND_NODE, &peer.to_bytes()), sought);
            loop {
                tokio::select! {
                    named = found.next(), if permit.is_some() => match named {
                        Some(named) => dials.push(self.dial(peer, named.addresses)),
                        None => permit = None,
                    },
                    Some(result) = dials.next() => failure = failure.take().filter(|_| has_address).or(result.err()),
                    else => break,
                }
            }
        };
        tokio::select! {
            () = searching => {}
            () = self.exchange.connected(peer) => {}
        }
        self.exchange.peer(peer).ok_or_else(|| failure.unwrap_or_else(|| "closed the connection".to_owned()))
    }

    /// Sends a record to the peers closest to `key`. Their responses don't prove that it was stored, since some peers
    /// silently keep a newer record.
    pub(crate) async fn put(&self, key: Vec<u8>, value: Vec<u8>) {
        let Some(closest) = self.look_up(DhtMessage::new(FIND_NODE, &key), Vec::new(), drop).await else { return };
        let request =
            DhtMessage { record: Some(DhtRecord { key: key.clone(), value }), ..DhtMessage::new(PUT_VALUE, &key) };
        let offer = |peers: Vec<DhtContact>| {
            peers.into_iter().map(|peer| self.clone().request(peer, request.clone())).collect::<FuturesUnordered<_>>()
        };
        self.leave_running(offer(closest.late));
        self.gather(offer(closest.live)).await;
    }

    /// Looks up the records stored under `key`, and returns those that pass `check`, up to [`RECORDS_MAX`].
    pub(crate) async fn get<T>(
        &self,
        key: Vec<u8>,
        check: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<Vec<T>, NoDhtResponse> {
        let mut values = self.responses(DhtMessage::new(GET_VALUE, &key), |response| Some(response.value));
        let mut records = Vec::new();
        let mut has_response = false;
        while records.len() < RECORDS_MAX
            && let Some(value) = values.next().await
        {
            has_response = true;
            records.extend(value.and_then(|value| check(&value)));
        }
        if has_response { Ok(records) } else { Err(NoDhtResponse) }
    }

    /// Fills the routing table, and stays connected to the peers closest to this node. Readers ask those peers for this
    /// node's address when a restarted server has lost it from a provider record. Peers that the operator has
    /// configured also serve as entry points to the DHT.
    pub(crate) async fn stay_known(self) {
        let mut pause = REFRESH_PAUSE_MIN;
        loop {
            let chosen = self.exchange.peers().into_iter().filter(|peer| peer.is_chosen.load(Ordering::Relaxed));
            let hints = chosen.map(|peer| DhtContact::new(peer.id, Vec::new())).collect();
            let closest = self.look_up(DhtMessage::new(FIND_NODE, &self.id.to_bytes()), hints, drop).await;
            let is_large = closest.is_some_and(|closest| closest.live.len() >= REPLICAS);
            sleep(if is_large { REFRESH_PAUSE_LARGE } else { pause }).await;
            pause = (2 * pause).min(REFRESH_PAUSE_SMALL);
        }
    }

    /// Streams selected parts of a lookup's responses. A separate task runs the lookup until the stream is dropped, so
    /// that a slow consumer doesn't make peers look late.
    fn responses<T: Send + 'static>(
        &self,
        request: DhtMessage,
        part: impl Fn(DhtResponse) -> Option<T> + Send + 'static,
    ) -> BoxStream<'static, T> {
        let host = self.clone();
        let (mut sender, parts) = mpsc::channel(UNREAD_MAX);
        let see = move |response| drop(part(response).map(|part| sender.try_send(part)));
        let task =
            AbortOnDropHandle::new(self.tasks.spawn(async move { host.look_up(request, Vec::new(), see).await }));
        Box::pin(parts.inspect(move |_| {
            let _ends_with_the_stream = &task;
        }))
    }
}

/// The number of valid records after which a lookup stops: the quorum from the IPNS specification.
const RECORDS_MAX: usize = 16;

/// The maximum number of lookup responses buffered for a consumer. A lookup among honest peers produces fewer.
const UNREAD_MAX: usize = 128;

const REFRESH_PAUSE_MIN: Duration = Duration::from_millis(500);

/// The maximum pause between refreshes of the routing table in a DHT with fewer than [`REPLICAS`] live peers.
const REFRESH_PAUSE_SMALL: Duration = Duration::from_secs(10);

const REFRESH_PAUSE_LARGE: Duration = Duration::from_secs(120);
