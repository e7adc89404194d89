//! Settings, keys, and the start of a swarm.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use blockraft_node::swarm::{SharingPolicy, SwarmConfig, SwarmErrorKind, SwarmOpener};
use libp2p::PeerId;

use crate::address::{PeerAddress, ipns_name};
use crate::opener::Libp2p;
use crate::plan::ValidatedSwarmSettings;
use crate::tests::member::{Member, cluster, until};

#[test]
fn a_wrong_setting_is_named_with_its_remedy() {
    type Change = fn(&mut SwarmConfig);
    fn peer(address: &str) -> Vec<String> {
        vec![format!("{address}/p2p/{}", PeerId::random())]
    }
    let cases: [(Change, &str); 14] = [
        (|config| config.addresses = vec!["/ip4/0.0.0.0/tcp/1/http".into()], "no peer can dial"),
        (|config| config.addresses = peer("/dns/a.example/https"), "without the peer id"),
        (|config| config.addresses = vec!["/dns/a.example/tcp/1/tls/ws".into()], "tls/http for the gateway"),
        (|config| config.allow = vec!["10.0.0.0/33".into()], "swarm_allow: \"10.0.0.0/33\" is not an address range"),
        (|config| config.listen = vec!["/ip4/0.0.0.0/udp/1/quic-v1".into()], "is not a TCP address"),
        (|config| config.listen = vec!["/dns/a.example/tcp/1".into()], "write an IP address"),
        (|config| config.addresses = vec!["0.0.0.0:1".into()], "no peer can dial"),
        (|config| config.addresses = vec!["/dns/a.example/tcp/1".into()], "swarm_addresses needs swarm_listen"),
        (|config| config.peers = vec!["/ip4/1.1.1.1/tcp/1".into()], "is not an address with a peer id"),
        (|config| config.bootstrap = peer("/ip4/10.0.0.1/tcp/1"), "add its range to swarm_allow"),
        (|config| config.dht = "wan".into(), "swarm_dht must be \"public\""),
        (|config| config.gateways = vec!["gateway.example".into()], "is not a URL"),
        (|config| config.share = SharingPolicy::All, "swarm_share needs swarm_listen"),
        (|config| config.announce = true, "swarm_announce needs"),
    ];
    Libp2p.check(&SwarmConfig::new("unused")).unwrap();
    for (change, words) in cases {
        let mut config = SwarmConfig::new("unused");
        change(&mut config);
        let error = Libp2p.check(&config).unwrap_err();
        assert!(error.kind == SwarmErrorKind::Invalid && error.message.contains(words), "{error}");
    }
}

#[test]
fn another_transport_is_skipped_beside_a_usable_address_and_a_typing_error_never() {
    let plan = |addresses: &[&str]| {
        let mut config = SwarmConfig::new("unused");
        config.peers = addresses.iter().map(|address| format!("{address}/p2p/{}", PeerId::random())).collect();
        config.bootstrap = config.peers.clone();
        config.listen = vec!["/ip4/0.0.0.0/tcp/1/".into()];
        ValidatedSwarmSettings::of(&config).map(|plan| (plan.peers.len(), plan.bootstrap.len(), plan.skipped.len()))
    };
    let tcp = "/dns/a.example/tcp/1";
    let quic = "/dns/a.example/udp/1/quic-v1";
    assert_eq!(plan(&[quic, tcp, "/dns/a.example/tcp/1/wss"]), Ok((2, 2, 2)));
    for wrong in [&[quic][..], &[tcp, "/dns/a.example/tpc/1"], &[tcp, "/dns/a.example"], &[tcp, ""]] {
        assert!(plan(wrong).unwrap_err().contains("is not a TCP address"), "{wrong:?}");
    }
    assert!(plan(&["/ip4/127.0.0.1/tcp/1/ws"]).unwrap_err().contains("swarm_allow"));
}

#[test]
fn an_origin_of_another_transport_leaves_its_peer_id() {
    let id = PeerId::random();
    let relay = PeerId::random();
    let usable = |text: String| PeerAddress::parse(&text).map(|usable| usable.to_string());
    for text in [format!(" /ip4/1.1.1.1/tcp/1/ipfs/{id}/\r\n"), format!("/ip4/1.1.1.1/tcp/1/p2p/{}", ipns_name(id))] {
        assert_eq!(usable(text), Ok(format!("/ip4/1.1.1.1/tcp/1/p2p/{id}")));
    }
    for other in
        ["/ip4/1.1.1.1/udp/1/quic-v1", "/of/the/future", &format!("/ip4/1.1.1.1/tcp/1/p2p/{relay}/p2p-circuit")]
    {
        assert_eq!(usable(format!("{other}/p2p/{id}")), Ok(format!("/p2p/{id}")));
    }
    assert!(usable(id.to_string()).is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_id_lasts_and_a_taken_port_fails_the_start() {
    let mut member = Member::new(|_| {}).await;
    let before = member.swarm.status();
    let mut second = SwarmConfig::new(member.config.folder.join("second"));
    second.listen = before.addresses;
    let error = Libp2p.open(cluster(1).await.remove(0), second).await.unwrap_err();
    assert!(error.message.contains("in use"), "{error}");
    member.reopen().await;
    assert_eq!(member.swarm.status().id, before.id);
    let key = member.config.folder.join("keys/self");
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    let error = Libp2p.open(member.node.clone(), member.config.clone()).await.unwrap_err();
    assert!(error.message.contains("chmod 600"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_named_peer_is_connected_again_and_supplies_pins() {
    let origin = Member::sharing().await;
    let member = Member::new(|config| config.peers = vec![origin.address()]).await;
    until(async || origin.swarm.peers().iter().any(|peer| peer.is_inbound)).await;
    origin.swarm.disconnect(&member.address()).await.unwrap();
    until(async || origin.swarm.status().peers == 1).await;
    member.fetch(&origin.leaf("no origin is given").await, &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_is_overwritten_and_no_name_leaves_the_directory() {
    let member = Member::new(|_| {}).await;
    let swarm = &member.swarm;
    let made = swarm.add_key("site", None).await.unwrap();
    let bytes = swarm.export_key("site").await.unwrap();
    assert_eq!(swarm.add_key("site", Some(bytes.clone())).await.unwrap(), made);
    let wrong =
        [("site", None), ("twin", Some(bytes)), ("self", None), ("../up", None), (".new", None), ("x", Some(vec![1]))];
    for (name, key) in wrong {
        assert_eq!(swarm.add_key(name, key).await.unwrap_err().kind, SwarmErrorKind::Invalid, "{name}");
    }
    assert!(swarm.export_key("self").await.is_ok() && swarm.remove_key("self").await.is_err());
    assert_eq!(swarm.remove_key("site").await.unwrap(), made);
    assert_eq!(swarm.keys().await.unwrap().into_iter().map(|key| key.name.unwrap()).collect::<Vec<_>>(), ["self"]);
}
