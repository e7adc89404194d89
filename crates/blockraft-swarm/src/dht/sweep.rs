//! A sweep announces many keys in key space order, so that one lookup serves all keys of a region.
//!
//! Each key goes to the 20 closest peers that respond. Once half of them have accepted the records, the sweep waits as
//! long again for the rest, and at least 1 s. It then also sends a slow peer's keys to the next closest peer. If most
//! peers near a key don't respond, it repeats the lookup up to twice, or the delivery once, before it uses more distant
//! peers.

use core::mem::{replace, take};
use core::time::Duration;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use blockraft_blocks::Multihash;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use libp2p::Multiaddr;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::dht::keyspace_map::{KeyspaceMap, PeerStatus};
use crate::dht::message::{ADD_PROVIDER, DhtMessage, FIND_NODE, PeerEntry};
use crate::dht::requests::exchange;
use crate::dht::space::{DhtContact, KeyspacePoint, point_of};
use crate::host::SwarmHost;

pub(crate) struct ProvideSweep {
    host: SwarmHost,
    provider: PeerEntry,
    /// The explored keyspace and its peers. Concurrent sweeps share this map, and may change it at any time.
    keyspace: Arc<Mutex<KeyspaceMap>>,
}

type SweepKey = (KeyspacePoint, Multihash);

/// The provider records to send to one peer.
struct ProvideBatch {
    to: DhtContact,
    status: PeerStatus,
    /// The encoded `ADD_PROVIDER` messages. All peers that receive a key share the same buffer.
    records: Vec<Bytes>,
}

impl ProvideSweep {
    pub(crate) fn new(host: SwarmHost, addresses: &[Multiaddr], keyspace: Arc<Mutex<KeyspaceMap>>) -> Self {
        Self { provider: PeerEntry::new(host.id, addresses), host, keyspace }
    }

    /// Announces this node as the provider of each key to the key's closest live peers. Passes keys to `count` as they
    /// are announced, and returns the keys that couldn't be announced.
    pub(crate) async fn run(&self, names: Vec<Multihash>, count: impl Fn(Vec<KeyspacePoint>)) -> HashSet<Multihash> {
        let mut keys: Vec<SweepKey> = names.iter().map(|name| (point_of(name.as_bytes()), *name)).collect();
        keys.sort_unstable();
        // Look up the first key alone before splitting the keys into concurrent ranges: in a small DHT, that one lookup
        // finds the closest peers of all keys.
        let Some((first, _)) = keys.first() else { return HashSet::new() };
        if self.explore(*first).await.is_none() {
            return names.into_iter().collect();
        }
        let lanes: Vec<_> = keys.chunks(keys.len().div_ceil(LANES)).map(|keys| self.lane(keys, &count)).collect();
        join_all(lanes).await.into_iter().flatten().map(|(_, name)| *name).collect()
    }

    /// Announces one contiguous range of the sorted keys. If peers stop responding, returns the keys that weren't
    /// announced.
    async fn lane<'a>(&self, mut keys: &'a [SweepKey], count: &impl Fn(Vec<KeyspacePoint>)) -> &'a [SweepKey] {
        while let Some((first, _)) = keys.first()
            && self.explore(*first).await.is_some()
        {
            let is_known = |(point, _): &&SweepKey| self.keyspace.lock().holders(*point).is_ok();
            let (region, rest) = keys.split_at(keys.iter().take(REGION_KEYS_MAX).take_while(is_known).count().max(1));
            if self.announce(region).await.is_none() {
                break;
            }
            count(region.iter().map(|(point, _)| *point).collect());
            keys = rest;
        }
        keys
    }

    /// Runs lookups until the peers closest to `key` are known. Returns `None` if no peer responds.
    async fn explore(&self, key: KeyspacePoint) -> Option<()> {
        loop {
            let Some(gap) = self.keyspace.lock().holders(key).err() else { return Some(()) };
            let request = DhtMessage::new(FIND_NODE, &gap.key());
            let hints = || self.keyspace.lock().hints(gap);
            let mut closest = self.host.look_up(request.clone(), hints(), drop).await?;
            for _ in 0..REPEATED_LOOKUPS_MAX {
                if closest.is_doubtful {
                    closest = self.host.look_up(request.clone(), hints(), drop).await?;
                }
            }
            self.keyspace.lock().take(closest);
        }
    }

    /// Sends provider records for `keys` to their closest peers. A peer that fails or is slow is replaced by the next
    /// closest one, if any. Returns `None` if no peer accepted a record, or if the DHT stopped responding.
    async fn announce(&self, keys: &[SweepKey]) -> Option<()> {
        let mut sent = HashSet::new();
        let mut is_taken = false;
        let mut has_repeated = false;
        let mut has_blamed = false;
        let failed = Arc::<Mutex<Vec<ProvideBatch>>>::default();
        loop {
            let awaited = FuturesUnordered::new();
            let others = FuturesUnordered::new();
            let mut lagging = HashMap::new();
            for (point, batch) in self.batches(keys, &mut sent).await? {
                let mut deliveries = &others;
                if batch.status == PeerStatus::Live {
                    lagging.insert(point, batch.to.clone());
                    deliveries = &awaited;
                }
                deliveries.push(batch.deliver(self.host.clone(), Arc::clone(&failed)).boxed());
            }
            self.host.leave_running(others);
            let asked = awaited.len();
            for point in self.host.gather(awaited).await {
                lagging.remove(&point);
                is_taken = true;
            }
            if lagging.is_empty() {
                // If slow or failed peers were replaced by others, retry the failed deliveries in the background: the
                // cause may have been a short outage that ended before the replacements were contacted.
                if has_blamed {
                    let again = take(&mut *failed.lock()).into_iter();
                    let again = again.map(|batch| batch.deliver(self.host.clone(), Arc::default()).boxed());
                    self.host.leave_running(again.collect::<FuturesUnordered<_>>());
                }
                return is_taken.then_some(());
            }
            // If most deliveries fail, the cause is probably this node's link. Test it with a lookup and retry once,
            // and only then mark the peers as lagging.
            if asked < 2 * lagging.len() {
                self.host.look_up(DhtMessage::new(FIND_NODE, &self.host.id.to_bytes()), Vec::new(), drop).await?;
                if !replace(&mut has_repeated, true) {
                    sent.clear();
                    failed.lock().clear();
                    continue;
                }
            }
            has_blamed = true;
            lagging.into_values().for_each(|contact| self.keyspace.lock().note(contact, PeerStatus::Lagging));
        }
    }

    /// Builds the provider records that haven't been sent to the keys' closest peers yet, grouped by peer. `sent`
    /// tracks the (peer, key index) pairs that were already sent.
    async fn batches(
        &self,
        keys: &[SweepKey],
        sent: &mut HashSet<(KeyspacePoint, usize)>,
    ) -> Option<HashMap<KeyspacePoint, ProvideBatch>> {
        let mut batches = HashMap::new();
        let mut message =
            DhtMessage { kind: ADD_PROVIDER, providers: vec![self.provider.clone()], ..DhtMessage::default() };
        for (index, (point, name)) in keys.iter().enumerate() {
            name.as_bytes().clone_into(&mut message.key);
            let record = Bytes::from(message.framed());
            loop {
                if let Ok(holders) = self.keyspace.lock().holders(*point) {
                    for (to, status) in holders.into_iter().filter(|(to, _)| sent.insert((to.point, index))) {
                        let empty = || ProvideBatch { to: to.clone(), status: *status, records: Vec::new() };
                        batches.entry(to.point).or_insert_with(empty).records.push(record.clone());
                    }
                    break;
                }
                self.explore(*point).await?;
            }
        }
        Some(batches)
    }
}

impl ProvideBatch {
    async fn deliver(self, host: SwarmHost, failed: Arc<Mutex<Vec<Self>>>) -> Option<KeyspacePoint> {
        let receipt = self.send(&host).await;
        if receipt.is_none() {
            failed.lock().push(self);
        }
        receipt
    }

    /// Sends the records. They get no response, but a peer reads a stream in order, so the response to a request sent
    /// after them acknowledges them.
    async fn send(&self, host: &SwarmHost) -> Option<KeyspacePoint> {
        let (mut stream, _place) = timeout(SILENCE_MAX, host.open(&self.to)).await.ok()??;
        let mut records = self.records.iter();
        let mut burst = FIRST_BURST;
        while !records.as_slice().is_empty() {
            let begun = Instant::now();
            let mut messages = Vec::new();
            records.by_ref().take(burst).for_each(|record| messages.extend_from_slice(record));
            messages.extend(DhtMessage::new(FIND_NODE, &host.id.to_bytes()).framed());
            timeout(SILENCE_MAX, exchange(&mut stream, &messages, FIND_NODE)).await.ok()??;
            burst = if begun.elapsed() < BURST_TIME { 4 * burst } else { burst / 2 }.clamp(FIRST_BURST, BURST_MAX);
        }
        Some(self.to.point)
    }
}

/// The number of key space ranges that are announced concurrently.
const LANES: usize = 8;

/// How many times a lookup is repeated at most if most of the closest peers didn't respond. An outage can spoil two
/// lookups: one at its start and one at its end.
const REPEATED_LOOKUPS_MAX: usize = 2;

const REGION_KEYS_MAX: usize = 1_024;

/// The number of provider records that are sent to a peer before waiting for its first acknowledgement. Later bursts
/// adapt to the speed of the link.
const FIRST_BURST: usize = 32;

const BURST_MAX: usize = 512;

const BURST_TIME: Duration = Duration::from_secs(2);

const SILENCE_MAX: Duration = Duration::from_secs(30);
