//! Announcements, and fetches from providers.

use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, Multihash};
use blockraft_catalog::{PinId, Vertex};
use blockraft_node::swarm::{Sharing, SwarmConfig};
use blockraft_types::LogIndex;
use futures::future::join_all;

use crate::backlog::{Backlog, Key, Rank};
use crate::incomplete::Incomplete;
use crate::tests::dht_server::DhtServer;
use crate::tests::member::{Member, unknown, until};

fn announcing(dht: &DhtServer) -> impl Fn(&mut SwarmConfig) {
    |config| {
        dht.join(config);
        (config.share, config.announce) = (Sharing::Marked, true);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn old_new_and_late_shared_pins_are_announced_and_no_other_block() {
    let (dht, denied) = (DhtServer::start().await, *Block::hash(HashCode::Sha2_256, "denied").multihash());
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
    let (pins, name) = (origin.node.pin_set(), "public/late".to_owned().try_into().unwrap());
    pins.order(pins.prepare_root(&root).await.unwrap(), name, Default::default()).await.unwrap();
    origin.pin(&new, "public/new").await;
    until(async || dht.knows(&new).await).await;
    assert!(!dht.knows(&root).await, "the pin is incomplete");
    origin.node.put(late).await.unwrap();
    until(async || dht.knows(&below).await && origin.swarm.status().announce_backlog == 0).await;
    assert_eq!(origin.swarm.status().announced, 5);
    assert!(!dht.knows(&private).await && !dht.knows(&denied).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_marked_pins_are_announced_once_without_a_trouble() {
    let (dht, mut origin) = (DhtServer::start().await, Member::new(|_| {}).await);
    join_all((0..100).map(async |number| origin.pin(&origin.leaf(format!("{number}")).await, "public/root").await))
        .await;
    announcing(&dht)(&mut origin.config);
    origin.reopen().await;
    until(async || {
        let status = origin.swarm.status();
        assert_eq!(status.troubles, [""; 0]);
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
    let (origin, member) = (origin.await, Member::new(|config| dht.join(config)).await);
    let leaf = [origin.leaf("below").await];
    let root = origin.list(&leaf).await;
    origin.pin(&root, "public/root").await;
    member.list(&leaf).await;
    member.fetch(&root, &[]).await.unwrap();
    assert!(!dht.knows(&leaf[0]).await);
    member.stuck(&unknown(1), &[], "the DHT: knows no provider").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dht_that_does_not_answer_is_a_trouble_and_keeps_the_backlog() {
    let dht = DhtServer::start().await;
    let origin = Member::new(|config| {
        announcing(&dht)(config);
        config.dht = "public".to_owned();
    });
    let origin = origin.await;
    origin.pin(&origin.leaf("root").await, "public/root").await;
    until(async || origin.swarm.status().troubles.iter().any(|trouble| trouble.contains("swarm_dht"))).await;
    assert_eq!((origin.swarm.status().announced, origin.swarm.status().announce_backlog), (0, 1));
}

#[test]
fn roots_come_first_and_other_blocks_leave_half_of_the_budget_to_files() {
    let key = |number, rank| Key { vertex: Vertex::of(&unknown(number)).unwrap(), rank, has_graph: true };
    let mut backlog = Backlog::new(4);
    let ranks =
        [Rank::Other, Rank::Other, Rank::Other, Rank::Entry, Rank::Entry, Rank::Entry, Rank::OldRoot, Rank::NewRoot];
    (0..).zip(ranks).for_each(|(number, rank)| backlog.push(key(number, rank)));
    backlog.push(key(3, Rank::Entry));
    assert_eq!(backlog.left_out, 2);
    let expected = [7, 6, 3, 4, 0, 1].map(|number| key(number, ranks[number as usize]));
    assert_eq!(core::iter::from_fn(|| backlog.pop()).collect::<Vec<_>>(), expected);
}

#[test]
fn the_newest_incomplete_pins_are_read_at_every_look_and_the_others_in_turns() {
    let pins: Vec<_> = (0..5_000).map(|index| PinId { opened: LogIndex(index), number: 0 }).collect();
    let mut incomplete = Incomplete::default();
    for pin in &pins {
        incomplete.insert(*pin);
    }
    let (older, newest) = pins.split_at(5_000 - 512);
    for turn in older.chunks(1_536) {
        assert!(incomplete.next_look() == [turn, newest].concat());
    }
    incomplete.remove(pins[0]);
    assert!(incomplete.next_look() == [&older[1..=1_536], newest].concat());
}
