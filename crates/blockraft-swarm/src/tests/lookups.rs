//! Look-ups and regions in a simulated DHT, on the paused clock.

use core::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use libp2p::{Multiaddr, PeerId};
use tokio::time::{Instant, sleep, timeout_at};

use crate::address::PeerAddress;
use crate::dht::keyspace_map::{KeyspaceMap, PeerStatus};
use crate::dht::lookup::{ClosestPeers, DhtLookup, LookupAction};
use crate::dht::message::{DhtMessage, DhtResponse, GET_PROVIDERS, PeerEntry};
use crate::dht::space::{DhtContact, KeyspacePoint, by_distance, point_of};
use crate::dht::table::RoutingTable;
use crate::providers::Provider;
use crate::tests::member::unknown;

/// Servers that know each other. The first is the seed, and the last ones are silent.
struct Dht {
    servers: Vec<DhtContact>,
    live: usize,
    /// The peers that the second server returns, ahead of all others.
    lie: Option<Vec<DhtContact>>,
    table: RoutingTable,
}

fn address(port: u16) -> Multiaddr {
    format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()
}

fn contact(number: u32) -> DhtContact {
    DhtContact::new(PeerId::from_bytes(unknown(number).multihash().unwrap().as_bytes()).unwrap(), vec![address(1)])
}

fn closest(peers: &[DhtContact], target: KeyspacePoint) -> Vec<DhtContact> {
    let mut peers: Vec<_> = peers.iter().collect();
    peers.sort_unstable_by_key(|peer| peer.point ^ target);
    peers.into_iter().take(20).cloned().collect()
}

impl Dht {
    fn new(size: u32, live: usize) -> Self {
        let mut table = RoutingTable::new(contact(size).id);
        table.seed(&[PeerAddress { peer: contact(0).id, address: Some(address(1)) }]);
        Self { servers: (0..size).map(contact).collect(), live, lie: None, table }
    }

    async fn look_up(&mut self, target: KeyspacePoint) -> Option<ClosestPeers> {
        let truth = closest(&self.servers, target);
        let mut lookup = DhtLookup::new(target, &self.table, Vec::new());
        let mut open = FuturesUnordered::new();
        loop {
            match lookup.next(&self.table) {
                LookupAction::Ask(peer) => {
                    let number = self.servers[..self.live].iter().position(|server| server.point == peer.point);
                    let (milliseconds, response) = match number.filter(|_| peer.addresses.contains(&address(1))) {
                        Some(1) if self.lie.is_some() => (1, self.lie.as_deref()),
                        Some(_) => (100, Some(truth.as_slice())),
                        None => (10_000, None),
                    };
                    open.push(sleep(Duration::from_millis(milliseconds)).map(move |()| (peer.point, response)));
                }
                LookupAction::Wait(until) => {
                    if let Ok(result) = timeout_at(until, open.next()).await {
                        let (from, response) = result.expect("a look-up waits only for open requests");
                        lookup.take(from, response);
                    }
                }
                LookupAction::End => return lookup.finish(&mut self.table),
            }
        }
    }

    /// The live peers that a look-up finds, and its whole seconds.
    async fn timed(&mut self) -> (usize, u64) {
        let begun = Instant::now();
        (self.look_up(0).await.map_or(0, |found| found.live.len()), begun.elapsed().as_secs())
    }
}

#[tokio::test(start_paused = true)]
async fn silent_peers_cost_one_look_up_a_second_and_a_failed_link_leaves_no_trace() {
    let mut dht = Dht::new(20, 17);
    assert_eq!([dht.timed().await, dht.timed().await], [(17, 1), (17, 0)]);
    dht.live = 0;
    assert_eq!(dht.timed().await, (0, 10));
    dht.live = 20;
    assert_eq!(dht.timed().await, (20, 0));
}

#[tokio::test(start_paused = true)]
async fn invented_peers_delay_one_look_up_and_false_addresses_hide_nobody() {
    let mut dht = Dht::new(8, 8);
    dht.table.note_response(contact(1));
    dht.lie = Some((2..8).map(|number| DhtContact { addresses: vec![address(2)], ..contact(number) }).collect());
    assert_eq!(dht.timed().await, (8, 0));
    dht.lie = Some((100..112).map(contact).collect());
    assert_eq!(dht.timed().await, (8, 3));
    dht.lie = Some((200..220).map(contact).collect());
    assert_eq!(dht.timed().await, (8, 0));
    assert_eq!(dht.look_up(0).await.unwrap().radius, u64::MAX, "invented peers don't narrow the region");
}

#[tokio::test(start_paused = true)]
async fn a_few_look_ups_give_every_key_its_closest_live_peers() {
    for (size, live, lookups_max) in [(4, 3, 1), (20, 17, 4), (200, 160, 40)] {
        let mut dht = Dht::new(size, live);
        let mut keyspace = KeyspaceMap::default();
        let mut lookups = 0;
        let mut keys: Vec<KeyspacePoint> = (0..500_u32).map(|number| point_of(&number.to_be_bytes())).collect();
        keys.sort_unstable();
        for key in keys {
            while let Some(gap) = keyspace.holders(key).err() {
                keyspace.take(dht.look_up(point_of(&gap.key())).await.unwrap());
                lookups += 1;
            }
            let holders = keyspace.holders(key).unwrap().into_iter().filter(|(_, status)| *status == PeerStatus::Live);
            let expected = closest(&dht.servers[..live], key);
            assert!(holders.map(|(holder, _)| holder.id).eq(expected.iter().map(|peer| peer.id)), "{key} of {size}");
        }
        assert!(lookups <= lookups_max, "{lookups} look-ups among {size} servers");
    }
}

/// Servers, sorted by their points. Each knows 20 per bucket, and a third are silent.
struct LargeDht(Vec<DhtContact>);

impl LargeDht {
    fn is_live(point: KeyspacePoint) -> bool {
        !point.is_multiple_of(3)
    }

    fn respond(&self, server: KeyspacePoint, target: KeyspacePoint) -> Vec<DhtContact> {
        let mut known = Vec::new();
        for bit in 40..64 {
            let prefix = (server >> bit) ^ 1;
            let [begin, end] = [0, 1].map(|more| self.0.partition_point(|peer| peer.point >> bit < prefix + more));
            let step = ((end - begin) / 20).max(1);
            known.extend(self.0[begin..end].iter().skip(server as usize % step).step_by(step).take(20));
        }
        known.sort_unstable_by_key(|peer| peer.point ^ target);
        known.into_iter().take(20).cloned().collect()
    }

    async fn look_up(&self, target: KeyspacePoint, table: &mut RoutingTable, hints: Vec<DhtContact>) -> ClosestPeers {
        let mut lookup = DhtLookup::new(target, table, hints);
        let mut open = FuturesUnordered::new();
        loop {
            match lookup.next(table) {
                LookupAction::Ask(peer) => {
                    let milliseconds = if Self::is_live(peer.point) { 50 + peer.point % 1_201 } else { 10_000 };
                    open.push(sleep(Duration::from_millis(milliseconds)).map(move |()| peer));
                }
                LookupAction::Wait(until) => match timeout_at(until, open.next()).await {
                    Ok(Some(peer)) if Self::is_live(peer.point) => {
                        lookup.take(peer.point, Some(&self.respond(peer.point, target)));
                        table.note_response(peer);
                    }
                    Ok(peer) => lookup.take(peer.unwrap().point, None),
                    Err(_) => {}
                },
                LookupAction::End => return lookup.finish(table).unwrap(),
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn among_10_000_servers_keys_reach_their_closest_live_ones_and_hardly_an_honest_one_is_blamed() {
    let mut dht = LargeDht((1..=10_000).map(contact).collect());
    let mut table = RoutingTable::new(contact(0).id);
    dht.0.sort_unstable_by_key(|server| server.point);
    let live: Vec<_> = dht.0.iter().map(|server| server.point).filter(|point| LargeDht::is_live(*point)).collect();
    table.note_response(dht.0.iter().find(|server| server.point == live[0]).unwrap().clone());
    let mut keyspace = KeyspaceMap::default();
    let mut found = Vec::new();
    let mut lookups = 0;
    let begun = Instant::now();
    for key in (0..10_u32).map(|number| point_of(&number.to_be_bytes())) {
        while let Some(gap) = keyspace.holders(key).err() {
            keyspace.take(dht.look_up(point_of(&gap.key()), &mut table, keyspace.hints(gap)).await);
            lookups += 1;
        }
        let holders: Vec<_> = keyspace.holders(key).unwrap().iter().map(|(holder, _)| holder.point).collect();
        found.push(by_distance(&live, key).take(20).filter(|point| holders.contains(point)).count());
    }
    let blamed = dht.0.iter().filter(|server| table.misleading.contains(server.id)).count();
    let report = format!("found {found:?} and blamed {blamed} in {lookups} look-ups and {:?}", begun.elapsed());
    assert!(found == [20; 10] && blamed <= 1 && lookups <= 40, "{report}");
}

#[tokio::test]
async fn the_head_of_a_long_response_is_used_and_a_broken_response_is_not() {
    let named = PeerEntry::new(contact(1).id, &[address(1)]);
    let closer = vec![named.clone(); 20];
    let providers = vec![named; 10_000];
    let long = DhtMessage { closer, providers, ..DhtMessage::new(GET_PROVIDERS, b"key") }.framed();
    assert!(long.len() > 256 << 10);
    let response = DhtResponse::read(&mut long.as_slice()).await.unwrap();
    assert_eq!((response.closer.len(), response.providers.len()), (20, 21));
    assert_eq!(response.providers[0], Provider::Peer(contact(1).id, vec![address(1)]));
    for mut broken in [&long[..1_000], &[0xff; 16], &[2, 0xff, 0xff], &[]] {
        assert!(DhtResponse::read(&mut broken).await.is_none());
    }
}

#[tokio::test]
async fn providers_with_public_addresses_come_first_in_a_response() {
    let named = |address: &str| PeerEntry::new(contact(1).id, &[address.parse().unwrap()]);
    let tcp = "/dns/a.example/tcp/1";
    let https = "/dns/a.example/tcp/443/tls/http";
    let useless = ["/dns/a.example/udp/1/quic-v1", "/ip4/192.168.0.1/tcp/1"].repeat(30);
    let providers = useless.into_iter().chain([tcp, https]).map(named).collect();
    let bytes = DhtMessage { providers, ..DhtMessage::new(GET_PROVIDERS, b"key") }.framed();
    let peer = Provider::Peer(contact(1).id, vec![tcp.parse().unwrap()]);
    let response = DhtResponse::read(&mut bytes.as_slice()).await.unwrap();
    assert_eq!(response.providers[..2], [peer, Provider::Http("https://a.example".parse().unwrap())]);
}

#[tokio::test(start_paused = true)]
async fn a_lookup_is_doubtful_if_most_of_the_closest_peers_are_unheard() {
    for (live, is_doubtful) in [(9, true), (10, false)] {
        assert_eq!(Dht::new(20, live).look_up(0).await.unwrap().is_doubtful, is_doubtful);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_recent_keyspace_of_a_large_dht_is_reused() {
    let keyspace = KeyspaceMap::default();
    assert!(keyspace.is_reusable(41) && !keyspace.is_reusable(40));
    tokio::time::advance(Duration::from_secs(600)).await;
    assert!(!keyspace.is_reusable(41));
}
