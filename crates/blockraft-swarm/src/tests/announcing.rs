//! Announcements, and fetches from providers.

use core::time::Duration;
use std::net::TcpListener;
use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, Multihash};
use blockraft_catalog::{DagNodeId, PinId};
use blockraft_node::swarm::{SharingPolicy, SwarmConfig};
use blockraft_types::LogIndex;
use futures::future::join_all;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::Barrier;

use crate::address::PeerAddress;
use crate::announcer::PendingAnnouncements;
use crate::backlog::{AnnounceBacklog, AnnounceBacklogKey, AnnouncePriority};
use crate::bitswap::peer::BitswapPeer;
use crate::dht::space::point_of;
use crate::host::dialled_surplus;
use crate::incomplete::IncompletePins;
use crate::tests::dht_server::DhtServer;
use crate::tests::member::{Member, unknown, until};

fn announcing(dht: &DhtServer) -> impl Fn(&mut SwarmConfig) {
    |config| {
        dht.join(config);
        config.share = SharingPolicy::Marked;
        config.announce = true;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_new_and_late_shared_pins_are_announced_and_no_other_block() {
    let dht = DhtServer::start().await;
    let denied = *Block::hash(HashCode::Sha2_256, "denied").multihash();
    let mut origin = Member::new(|config| config.is_denied = Arc::new(move |name: &Multihash| *name == denied)).await;
    let [old, new, below, private, denied] =
        join_all(["old", "new", "below", "private", "denied"].map(|text| origin.leaf(text))).await.try_into().unwrap();
    origin.pin(&old, "public/old").await;
    origin.pin(&private, "private").await;
    origin.pin(&denied, "public/denied").await;
    announcing(&dht)(&mut origin.config);
    origin.reopen().await;
    until(async || dht.knows(&old).await).await;

    let late = Block::hash(HashCode::Sha2_256, "late");
    let root = origin.list(&[below.clone(), denied.clone(), late.cid(Codec::RAW)]).await;
    let pins = origin.node.pin_set();
    let name = "public/late".to_owned().try_into().unwrap();
    pins.pin_request(pins.prepare_root(&root).await.unwrap(), name, Default::default()).await.unwrap();
    origin.pin(&new, "public/new").await;
    until(async || dht.knows(&new).await).await;
    assert!(!dht.knows(&root).await, "the pin is incomplete");
    origin.node.put(late).await.unwrap();
    until(async || dht.knows(&below).await && origin.swarm.status().announce_backlog == 0).await;
    assert_eq!(origin.swarm.status().announced, 5);
    assert!(!dht.knows(&private).await && !dht.knows(&denied).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_marked_pins_are_announced_once_without_a_problem() {
    let dht = DhtServer::start().await;
    let mut origin = Member::new(|_| {}).await;
    join_all((0..100).map(async |number| origin.pin(&origin.leaf(format!("{number}")).await, "public/root").await))
        .await;
    announcing(&dht)(&mut origin.config);
    origin.reopen().await;
    until(async || {
        let status = origin.swarm.status();
        assert_eq!(status.problems, [""; 0]);
        (status.announced, status.announce_backlog) == (100, 0)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_finds_the_provider_of_its_root_for_a_block_that_is_not_announced() {
    let dht = DhtServer::start().await;
    let origin = Member::new(|config| {
        announcing(&dht)(config);
        config.announce_blocks = 0;
    });
    let origin = origin.await;
    let member = Member::new(|config| dht.join(config)).await;
    let leaf = [origin.leaf("below").await];
    let root = origin.list(&leaf).await;
    origin.pin(&root, "public/root").await;
    member.list(&leaf).await;
    member.fetch(&root, &[]).await.unwrap();
    assert!(!dht.knows(&leaf[0]).await);
    member.stuck(&unknown(1), &[], "the DHT: knows no provider").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dht_that_does_not_respond_is_a_problem_and_keeps_the_backlog() {
    let dht = DhtServer::start().await;
    let origin = Member::new(|config| {
        announcing(&dht)(config);
        config.dht = "public".to_owned();
    });
    let origin = origin.await;
    origin.pin(&origin.leaf("root").await, "public/root").await;
    until(async || {
        origin.swarm.status().problems.iter().any(|problem| problem.contains("swarm_bootstrap and swarm_dht"))
    })
    .await;
    assert_eq!((origin.swarm.status().announced, origin.swarm.status().announce_backlog), (0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn private_addresses_in_the_public_dht_are_a_problem() {
    let dht = DhtServer::start().await;
    let origin = Member::new(|config| {
        announcing(&dht)(config);
        config.dht = "public".to_owned();
    });
    let origin = origin.await;
    until(async || origin.swarm.status().problems.iter().any(|problem| problem.contains("swarm_addresses"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_whose_connections_break_together_still_get_the_key() {
    let steady = DhtServer::start().await;
    let others = join_all((0..2).map(|_| DhtServer::interrupted())).await;
    join_all(others.iter().map(|server| steady.introduce(&server.address))).await;
    let origin = Member::new(announcing(&steady)).await;
    until(async || origin.swarm.status().dht_peers == 3).await;
    let leaf = origin.leaf("root").await;
    origin.pin(&leaf, "public/root").await;
    until(async || others[0].knows(&leaf).await && others[1].knows(&leaf).await).await;
}

#[test]
fn the_newest_roots_overtake_a_running_batch_on_the_free_tracks() {
    let dag_node = |number| DagNodeId::of(&unknown(number)).unwrap();
    let key = |number| AnnounceBacklogKey {
        dag_node: dag_node(number),
        rank: AnnouncePriority::NewRoot,
        has_dag: false,
        new_pin: None,
        is_announced: false,
    };
    let mut work = PendingAnnouncements::default();
    work.tracks[0].checked.extend((0..20).map(key));
    work.overtake();
    assert_eq!(work.tracks[0].checked.len(), 20, "without a running batch, they form one");
    (work.tracks[0].sweeping, work.tracks[2].sweeping) = (vec![key(20)], vec![key(21)]);
    work.overtake();
    assert_eq!(work.tracks.each_ref().map(|track| track.checked.len()), [13, 0, 0, 1, 1, 1, 1, 1, 1, 1]);
    assert_eq!(work.tracks[3].checked, [key(19)]);
}

/// A socket that takes connections and says nothing, as an address of a peer.
fn silent(peer: &str) -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("/ip4/127.0.0.1/tcp/{}/p2p/{peer}", listener.local_addr().unwrap().port());
    (listener, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_live_server_gets_every_key_beside_a_silent_server_and_one_that_freezes() {
    let first = DhtServer::start().await;
    let second = DhtServer::start().await;
    let frozen = DhtServer::pausing(Some(Arc::new(Barrier::new(2)))).await;
    let (_listener, silent) = silent(&PeerId::random().to_string());
    join_all([&second.address, &frozen.address, &silent].map(|address| first.introduce(address))).await;
    let origin = Member::new(announcing(&first)).await;
    let leaves = join_all((0..300).map(|number| origin.leaf(format!("{number}")))).await;
    origin.pin(&origin.list(&leaves).await, "public/root").await;
    until(async || origin.swarm.status().announced == 301).await;
    for leaf in &leaves {
        until(async || first.knows(leaf).await && second.knows(leaf).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_origin_is_looked_up_if_its_address_is_silent_or_another_peers() {
    let dht = DhtServer::start().await;
    let origin = Member::sharing().await;
    let leaf = origin.leaf("leaf").await;
    let id = origin.swarm.status().id;
    let (_listener, silent) = silent(&id);
    for old in [silent, format!("{}/{id}", dht.address.rsplit_once('/').unwrap().0)] {
        dht.introduce(&origin.address()).await;
        Member::new(|config| dht.join(config)).await.fetch(&leaf, &[old]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_node_returns_to_a_server_that_has_lost_its_connection() {
    let dht = DhtServer::start().await;
    let origin = Member::new(announcing(&dht)).await;
    let id: PeerId = origin.swarm.status().id.parse().unwrap();
    for _ in 0..2 {
        until(async || dht.with_swarm(move |swarm| swarm.disconnect_peer_id(id).is_ok()).await).await;
        until(async || dht.with_swarm(move |swarm| swarm.disconnect_peer_id(id).is_err()).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_its_20_closest_servers_refuse_goes_to_the_next() {
    let willing = DhtServer::start().await;
    let refusing = join_all((0..20).map(|_| DhtServer::refusing())).await;
    let point = |server: &DhtServer| point_of(&PeerAddress::parse(&server.address).unwrap().peer.to_bytes());
    let far = point(&willing);
    let near: Vec<_> = refusing.iter().map(point).collect();
    let text = (0..u32::MAX).map(u32::to_be_bytes).find(|text| {
        let key = point_of(Multihash::of(HashCode::Sha2_256, text).as_bytes());
        near.iter().all(|near| near ^ key < far ^ key)
    });
    let origin = Member::new(|config| {
        announcing(&willing)(config);
        config.bootstrap.extend(refusing.iter().map(|server| server.address.clone()));
    });
    let origin = origin.await;
    let leaf = origin.leaf(text.unwrap()).await;
    origin.pin(&leaf, "public/root").await;
    until(async || origin.swarm.status().announced == 1 && willing.knows(&leaf).await).await;
    assert!(!refusing[0].knows(&leaf).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_peer_leads_into_the_dht_if_no_bootstrap_peer_does() {
    let dht = DhtServer::start().await;
    let no_server = Member::sharing().await;
    let member = Member::new(|config| {
        dht.join(config);
        config.bootstrap = vec![no_server.address()];
        config.peers = vec![dht.address.clone()];
    });
    let member = member.await;
    until(async || member.swarm.status().dht_peers == 1).await;
}

#[tokio::test(start_paused = true)]
async fn the_longest_idle_of_too_many_dialled_peers_leave() {
    let mut peers = Vec::new();
    for number in 0..643 {
        peers.push(Arc::new(BitswapPeer::new(PeerId::random(), Multiaddr::empty(), number == 0)));
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    peers[1].note_use();
    assert_eq!(dialled_surplus(&peers, |peer| peer == peers[2].id), [peers[3].id, peers[4].id]);
    assert_eq!(dialled_surplus(&peers[..641], |_| false), []);
}

#[test]
fn roots_come_first_and_other_blocks_leave_half_of_the_budget_to_files() {
    let key = |number, rank| AnnounceBacklogKey {
        dag_node: DagNodeId::of(&unknown(number)).unwrap(),
        rank,
        has_dag: true,
        new_pin: None,
        is_announced: false,
    };
    let mut backlog = AnnounceBacklog::new(4);
    let ranks = [
        AnnouncePriority::Other,
        AnnouncePriority::Other,
        AnnouncePriority::Other,
        AnnouncePriority::Entry,
        AnnouncePriority::Entry,
        AnnouncePriority::Entry,
        AnnouncePriority::OldRoot,
        AnnouncePriority::NewRoot,
    ];
    (0..).zip(ranks).for_each(|(number, rank)| backlog.push(key(number, rank)));
    backlog.push(key(3, AnnouncePriority::Entry));
    assert_eq!(backlog.left_out, 2);
    let expected = [7, 6, 3, 4, 0, 1].map(|number| key(number, ranks[number as usize]));
    assert_eq!(core::iter::from_fn(|| backlog.pop(|_| true)).collect::<Vec<_>>(), expected);
}

#[test]
fn the_newest_incomplete_pins_are_read_at_every_look_and_the_others_in_turns() {
    let pins: Vec<_> = (0..5_000).map(|index| PinId { opened: LogIndex(index), number: 0 }).collect();
    let mut incomplete = IncompletePins::default();
    for pin in &pins {
        incomplete.insert(*pin);
    }
    let (older, newest) = pins.split_at(5_000 - 512);
    for chunk in older.chunks(1_536) {
        assert!(incomplete.next_look() == [chunk, newest].concat());
    }
    incomplete.remove(pins[0]);
    assert!(incomplete.next_look() == [&older[1..=1_536], newest].concat());
}
