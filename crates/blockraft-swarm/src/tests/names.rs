//! Names that follow references, and the names of others.

use core::time::Duration;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::SystemTime;

use blockraft_blocks::Cid;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::swarm::{Publishing, SwarmErrorKind};
use blockraft_node::{Consistency, Node};
use futures::future::{join, join_all};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use libp2p::kad;
use libp2p::kad::store::RecordStore;
use parking_lot::Mutex;
use tokio::sync::Barrier;
use tokio::time::sleep;

use crate::address::{ipns_name, parse_id};
use crate::names::binding::{IndexedNameBinding, NameBinding};
use crate::names::record::{IpnsRecord, SignedRecord, dht_key};
use crate::names::resolver::chosen_link;
use crate::names::routing::best_of;
use crate::tests::dht_server::DhtServer;
use crate::tests::dns_server::dns_server;
use crate::tests::member::{Member, cluster, unknown, until};
use crate::tests::web_server::{Reply, WebServer};

async fn set(node: &Node, cid: Cid) -> String {
    let name = Label::new("www").unwrap();
    let path = format!("/ipfs/{cid}");
    let expected =
        node.reference(name.clone(), Consistency::Linearizable).await.unwrap().value.map(|known| known.target);
    node.change_reference(ReferenceChange { name, expected, target: Some(ReferenceTarget(cid)) }).await.unwrap();
    path
}

/// Stores a record under the name of `key`, signed by `signer`.
async fn store_record(dht: &DhtServer, key: &Keypair, signer: &Keypair, sequence: u64, value: &str) {
    let end = SystemTime::now() + Duration::from_secs(3_600);
    let ttl = Duration::from_secs(3_600);
    let signed = IpnsRecord { sequence, end, value: value.to_owned(), ttl }.sign(signer).unwrap();
    let record = kad::Record::new(dht_key(key.public().to_peer_id()), signed);
    dht.with(|store| store.put(record)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_follows_its_reference_after_the_death_of_the_member_that_published() {
    let dht = DhtServer::start().await;
    let members = join_all(cluster(3).await.into_iter().map(|node| Member::of(node, |config| dht.join(config)))).await;
    let reader = Member::new(|config| dht.join(config)).await;
    let name = members[0].swarm.add_key("site", None).await.unwrap().id;
    let publish = || members[0].swarm.publish("site", "www", Publishing::default());
    assert_eq!(publish().await.unwrap_err().kind, SwarmErrorKind::Absent);
    let first = set(&members[0].node, unknown(1)).await;
    publish().await.unwrap();
    assert_eq!(reader.swarm.resolve(&name, true).await.unwrap().path, first);
    until(async || members[1].swarm.export_key("site").await.is_ok()).await;
    assert_eq!(members[1].swarm.remove_key("site").await.unwrap_err().kind, SwarmErrorKind::Invalid);

    members[0].node.shutdown().await;
    let second = set(&members[2].node, unknown(2)).await;
    assert_eq!(members[2].swarm.resolve(&name, true).await.unwrap().path, second, "an own name has no delay");
    assert_eq!(reader.swarm.resolve(&name, true).await.unwrap().path, first, "from the cache");
    until(async || reader.swarm.resolve(&name, false).await.unwrap().path == second).await;
    members[2].swarm.unpublish(&name).await.unwrap();
    members[1].swarm.remove_key("site").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_key_continues_above_the_record_of_its_earlier_publisher() {
    let dht = DhtServer::start().await;
    let key = Keypair::generate_ed25519();
    store_record(&dht, &key, &key, ABOVE_CLOCK, "/ipfs/bafkqaaa").await;
    let member = Member::new(|config| dht.join(config)).await;
    member.swarm.add_key("site", Some(key.to_protobuf_encoding().unwrap())).await.unwrap();
    let path = set(&member.node, unknown(1)).await;
    member.swarm.publish("site", "www", Publishing::default()).await.unwrap();
    let reader = Member::new(|config| dht.join(config)).await;
    assert_eq!(reader.swarm.resolve(&ipns_name(key.public().to_peer_id()), false).await.unwrap().path, path);
}

#[tokio::test(flavor = "multi_thread")]
async fn publishing_waits_for_the_better_record_also_if_another_member_raises_the_sequence() {
    let barrier = Arc::new(Barrier::new(2));
    let key = Keypair::generate_ed25519();
    let dht = DhtServer::pausing(Some(Arc::clone(&barrier))).await;
    let id = key.public().to_peer_id();
    store_record(&dht, &key, &key, ABOVE_CLOCK, "/ipfs/bafkqaaa").await;
    let (member, reader) = join(Member::new(|config| dht.join(config)), Member::new(|config| dht.join(config))).await;
    member.swarm.add_key("site", Some(key.to_protobuf_encoding().unwrap())).await.unwrap();
    let path = set(&member.node, unknown(1)).await;
    let raising = async {
        barrier.wait().await;
        let low = IndexedNameBinding::read(&member.node, id, Consistency::Linearizable).await.unwrap().unwrap().binding;
        let high = NameBinding { offset: ABOVE_CLOCK, ..low.clone() };
        assert!(NameBinding::change(&member.node, id, Some(&low), Some(&high)).await.unwrap());
        barrier.wait().await;
    };
    join(member.swarm.publish("site", "www", Publishing::default()), raising).await.0.unwrap();
    assert_eq!(reader.swarm.resolve(&ipns_name(id), false).await.unwrap().path, path);
}

/// A member that publishes under the key `site`, and the IPNS name.
async fn publishing(dht: &DhtServer) -> (Member, String) {
    let member = Member::new(|config| dht.join(config)).await;
    let name = member.swarm.add_key("site", None).await.unwrap().id;
    set(&member.node, unknown(1)).await;
    member.swarm.publish("site", "www", Publishing::default()).await.unwrap();
    (member, name)
}

fn problems_with(member: &Member, words: &str) -> Vec<String> {
    member.swarm.status().problems.into_iter().filter(|problem| problem.contains(words)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_published_name_without_its_key_is_a_problem_until_unpublished_but_another_members_own_name_is_none() {
    let dht = DhtServer::start().await;
    let (first, name) = publishing(&dht).await;
    let own = first.swarm.publish("self", "www", Publishing::default()).await.unwrap().id;
    let restored = Member::of(first.node.clone(), |config| dht.join(config)).await;
    until(async || problems_with(&restored, &name).concat().contains("`blockraft key import`")).await;
    restored.swarm.unpublish(&name).await.unwrap();
    until(async || problems_with(&restored, &name).is_empty()).await;
    assert_eq!(problems_with(&restored, &own), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_others_may_read_is_named_with_its_advice_by_a_copy_and_by_a_problem() {
    let dht = DhtServer::start().await;
    let (mut member, _) = publishing(&dht).await;
    let key = member.swarm.export_key("site").await.unwrap();
    let file = member.config.folder.join("keys/site");
    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    let advice = format!("`chmod 600 {}`", file.display());
    let refusal = member.swarm.add_key("site", Some(key)).await.unwrap_err().to_string();
    assert!(refusal.contains(&advice), "{refusal}");
    member.reopen().await;
    until(async || !problems_with(&member, &advice).is_empty()).await;
    fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    until(async || problems_with(&member, "lacks the key").is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn domains_and_names_chain_and_forged_or_circular_records_resolve_to_nothing() {
    let dht = DhtServer::start().await;
    let [key, forged, circle] = [(); 3].map(|()| Keypair::generate_ed25519());
    let name = |key: &Keypair| ipns_name(key.public().to_peer_id());
    store_record(&dht, &key, &key, 1, "/ipfs/bafkqaaa/a/").await;
    store_record(&dht, &forged, &key, 1, "/ipfs/bafkqaaa").await;
    store_record(&dht, &circle, &circle, 1, &format!("/ipns/{}", name(&circle))).await;
    let server =
        dns_server("_dnslink.site.example.", vec!["v=spf1".to_owned(), format!("dnslink=/ipns/{}/b", name(&key))])
            .await;
    let member = Member::new(|config| {
        dht.join(config);
        config.dnslink = true;
        config.dns_server = Some(server);
    });
    let member = member.await;
    let resolved = member.swarm.resolve("site.example", true).await.unwrap();
    assert!(resolved.path == "/ipfs/bafkqaaa/a/b" && resolved.ttl <= Duration::from_secs(60), "{resolved:?}");
    for absent in [name(&forged), name(&circle), "other.example".to_owned()] {
        assert_eq!(member.swarm.resolve(&absent, true).await.unwrap_err().kind, SwarmErrorKind::Absent, "{absent}");
    }
    assert_eq!(member.swarm.resolve("k51", true).await.unwrap_err().kind, SwarmErrorKind::Invalid);
    let plain = Member::new(|config| config.dns_server = Some(server)).await;
    for off in ["site.example".to_owned(), name(&key)] {
        assert_eq!(plain.swarm.resolve(&off, true).await.unwrap_err().kind, SwarmErrorKind::Off);
    }
}

#[test]
fn no_broken_link_hides_a_valid_one() {
    let valid = format!("/ipfs/{}", unknown(1));
    for broken in ["", "/ipfs/", "/ipfs/PLACEHOLDER", "/ipfs/undefined", "/ipns/", "/ipns/NAME"] {
        assert_eq!(chosen_link(&[broken.to_owned()]), None);
        for link in [valid.clone(), unknown(1).to_string()] {
            assert_eq!(chosen_link(&[broken.to_owned(), link]).as_ref(), Some(&valid));
        }
    }
}

/// Publishes `www` under the key `self` without a network, and returns the record for readers over HTTP.
async fn offline(member: &Member, change: impl FnOnce(&mut Publishing)) -> IpnsRecord {
    let mut options = Publishing::default();
    options.allows_offline = true;
    change(&mut options);
    let name = member.swarm.publish("self", "www", options).await.unwrap().id;
    SignedRecord::validate(parse_id(&name).unwrap(), &member.swarm.record(&name).await.unwrap().1).unwrap().record
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sequence_never_falls_without_old_records_and_no_ttl_outlasts_its_record() {
    let member = Member::new(|_| {}).await;
    let minute = Duration::from_secs(60);
    set(&member.node, unknown(1)).await;
    assert_eq!(member.swarm.publish("self", "www", Publishing::default()).await.unwrap_err().kind, SwarmErrorKind::Off);
    assert!((5_000..6_000).contains(&offline(&member, |options| options.sequence = Some(5_000)).await.sequence));
    assert!(offline(&member, |_| {}).await.sequence > 1 << 50);
    let high = offline(&member, |options| options.sequence = Some(ABOVE_CLOCK)).await;
    let path = set(&member.node, unknown(2)).await;
    let last = offline(&member, |options| options.lifetime = minute).await;
    assert!(high.sequence >= ABOVE_CLOCK && high.sequence < last.sequence && last.value == path);
    let resolved = member.swarm.resolve(&member.swarm.status().id, true).await.unwrap();
    assert_eq!([high.ttl, last.ttl, resolved.ttl], [5 * minute, minute, minute]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_takes_a_peer_id_of_any_type_and_keeps_its_former_key() {
    let (mut member, other) = join(Member::sharing(), Member::sharing()).await;
    for key in [&include_bytes!("kubo/secp256k1.key")[..], include_bytes!("kubo/ecdsa.key")] {
        let former = member.swarm.status().id;
        let new = member.swarm.set_peer_key(key.to_vec()).await.unwrap();
        assert_eq!(member.swarm.set_peer_key(key.to_vec()).await.unwrap(), new);
        assert!(member.swarm.set_peer_key(vec![1]).await.is_err());
        member.reopen().await;
        assert_eq!(other.swarm.connect(&member.address()).await.unwrap(), new.peer_id);
        assert!(member.swarm.keys().await.unwrap().iter().any(|kept| kept.peer_id == former));
    }
    assert_eq!(member.swarm.keys().await.unwrap().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_travels_through_a_router_beside_a_silent_and_a_lying_one() {
    let key = Keypair::generate_ed25519();
    let media = "application/vnd.ipfs.ipns-record";
    let id = key.public().to_peer_id();
    let ttl = Duration::from_secs(3_600);
    let old = |sequence| IpnsRecord { sequence, end: SystemTime::now() + ttl, value: "/ipfs/bafkqaaa".into(), ttl };
    let kept = Mutex::new(SignedRecord::validate(id, &old(ABOVE_CLOCK).sign(&key).unwrap()).unwrap());
    let honest = WebServer::start(move |request| {
        let mut kept = kept.lock();
        *kept =
            SignedRecord::best(SignedRecord::validate(id, &request.body).into_iter().chain([kept.clone()])).unwrap();
        Reply::ok(media, &kept.bytes)
    });
    let lying = WebServer::always(Reply::ok(media, old(u64::MAX).sign(&Keypair::generate_ed25519()).unwrap()));
    let urls = [WebServer::always(Reply::default().unfinished()).await.url(), honest.await.url(), lying.await.url()];
    let member = Member::new(|config| config.routers = urls[..2].to_vec());
    let (member, reader) = join(member, Member::new(|config| config.routers = urls.to_vec())).await;
    let name = member.swarm.add_key("my blog", Some(key.to_protobuf_encoding().unwrap())).await.unwrap().id;
    set(&member.node, unknown(1)).await;
    member.swarm.publish("my blog", "www", Publishing::default()).await.unwrap();
    assert_eq!(reader.swarm.record(&name).await.unwrap_err().kind, SwarmErrorKind::Absent, "routers form no loop");
    let path = set(&member.node, unknown(2)).await;
    until(async || reader.swarm.resolve(&name, false).await.is_ok_and(|resolved| resolved.path == path)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_router_with_an_old_record_turns_no_name_back() {
    let key = Keypair::generate_ed25519();
    let name = ipns_name(key.public().to_peer_id());
    let sequences = Mutex::new([2, 1, 3, 1].into_iter());
    let router = WebServer::start(move |_| {
        let (sequence, end) = (sequences.lock().next().unwrap(), SystemTime::now() + Duration::from_secs(3_600));
        let record = IpnsRecord { sequence, end, value: format!("/ipfs/bafkqaaa/{sequence}"), ttl: Duration::ZERO };
        Reply::ok("application/vnd.ipfs.ipns-record", record.sign(&key).unwrap())
    })
    .await;
    let reader = Member::new(|config| config.routers = vec![router.url()]).await;
    for (may_be_cached, sequence) in [(true, 2), (true, 2), (true, 3), (false, 1)] {
        let resolved = reader.swarm.resolve(&name, may_be_cached).await.unwrap();
        assert_eq!(resolved.path, format!("/ipfs/bafkqaaa/{sequence}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_of_one_name_share_a_lookup() {
    let key = Keypair::generate_ed25519();
    let ttl = Duration::from_secs(3_600);
    let record = IpnsRecord { sequence: 1, end: SystemTime::now() + ttl, value: "/ipfs/bafkqaaa".into(), ttl };
    let router = WebServer::always(Reply::ok("application/vnd.ipfs.ipns-record", record.sign(&key).unwrap())).await;
    let reader = Member::new(|config| config.routers = vec![router.url()]).await;
    let name = ipns_name(key.public().to_peer_id());
    assert!(join_all((0..100).map(|_| reader.swarm.resolve(&name, true))).await.iter().all(Result::is_ok));
    assert_eq!(router.count("ipns"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_router_delays_no_domain() {
    let router = WebServer::always(Reply::default().unfinished()).await;
    let dns = dns_server("_dnslink.site.example.", vec!["dnslink=/ipfs/bafkqaaa".to_owned()]).await;
    let member = Member::new(|config| {
        config.routers = vec![router.url()];
        config.dnslink = true;
        config.dns_server = Some(dns);
    });
    let member = member.await;
    let names = [(); 16].map(|()| ipns_name(PeerId::random()));
    let mut waiting = join_all(names.iter().map(|name| member.swarm.resolve(name, true)));
    tokio::select! {
        ended = &mut waiting => panic!("{ended:?}"),
        () = until(async || router.count("ipns") == 16) => {}
    }
    assert_eq!(member.swarm.resolve("site.example", true).await.unwrap().path, "/ipfs/bafkqaaa");
}

#[tokio::test(start_paused = true)]
async fn a_look_up_waits_briefly_for_a_better_record_and_not_for_a_silent_router() {
    let after = async |milliseconds| {
        sleep(Duration::from_millis(milliseconds)).await;
        let end = SystemTime::UNIX_EPOCH;
        let ttl = Duration::ZERO;
        Ok(vec![SignedRecord {
            record: IpnsRecord { sequence: milliseconds, end, value: String::new(), ttl },
            bytes: Vec::new(),
        }])
    };
    let best = best_of([after(5_000), after(5_500), after(7_000)].into_iter().collect()).await;
    assert_eq!(best.unwrap().unwrap().record.sequence, 5_500);
}

/// A sequence number that the clock doesn't reach.
const ABOVE_CLOCK: u64 = 1 << 60;
