//! The addresses that are dialled.

use futures::FutureExt;
use libp2p::PeerId;
use tokio::net::TcpListener;

use crate::address::socket_of;
use crate::filter::DialFilter;
use crate::tests::dns_server::dns_server;
use crate::tests::member::{Member, in_time};

#[test]
fn only_public_addresses_and_the_operators_ranges_pass() {
    let plain = DialFilter::default();
    let wide = DialFilter::new(&["10.1.0.0/16".into(), " ::1".into()]).unwrap();
    let private = "0.0.0.0 0.1.2.3 10.0.0.1 100.64.0.1 127.0.0.1 169.254.169.254 172.31.255.255 192.0.0.8 192.168.1.1 \
        198.19.0.1 203.0.113.1 224.0.0.1 255.255.255.255 :: ::ffff:127.0.0.1 ::127.0.0.1 64:ff9b::a00:1 2002:a00:1:: \
        2001::1 2001:db8::1 fc00::1 fd00:ec2::254 fe80::1 ff02::1";
    for ip in private.split_whitespace() {
        assert!(!plain.allows(ip.parse().unwrap()) && !wide.allows(ip.parse().unwrap()), "{ip}");
    }
    for ip in ["1.1.1.1", "100.128.0.1", "172.32.0.1", "223.255.255.254", "2606:4700::1", "::ffff:1.1.1.1"] {
        assert!(plain.allows(ip.parse().unwrap()), "{ip}");
    }
    for ip in ["10.1.2.3", "::ffff:10.1.2.3", "::1"] {
        assert!(!plain.allows(ip.parse().unwrap()) && wide.allows(ip.parse().unwrap()), "{ip}");
    }
    assert!(!DialFilter::new(&["0.0.0.0/0".into()]).unwrap().allows([0, 0, 0, 0].into()));
}

#[test]
fn an_address_has_one_socket_or_none() {
    let socket = |text: &str| socket_of(&text.parse().unwrap());
    assert_eq!(socket(&format!("/ip4/1.1.1.1/tcp/1/p2p/{}", PeerId::random())), "1.1.1.1:1".parse().ok());
    for text in
        ["/ip4/1.1.1.1/tcp/1/ip4/127.0.0.1/tcp/2", "/ip4/1.1.1.1/tcp/1/ws", "/ip4/1.1.1.1/udp/1", "/dns/a/tcp/1"]
    {
        assert_eq!(socket(text), None, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_gets_a_connection_only_if_its_range_is_allowed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let id = PeerId::random();
    let addresses = ["ip4/127.0.0.1", "ip6/::ffff:127.0.0.1", "ip4/0.0.0.0", "dns4/localhost"];
    let addresses = addresses.map(|host| format!("/{host}/tcp/{port}/p2p/{id}"));
    let strict = Member::new(|config| config.allow = vec!["127.0.0.2".into()]).await;
    for address in &addresses {
        let error = strict.swarm.connect(address).await.unwrap_err();
        assert!(error.message.contains("swarm_allow"), "{address}: {error}");
    }
    assert!(listener.accept().now_or_never().is_none());
    let allowed = Member::new(|_| {}).await;
    let (dialled, ()) =
        tokio::join!(allowed.swarm.connect(&addresses[3]), async { drop(in_time(listener.accept()).await) });
    assert!(!dialled.unwrap_err().message.contains("swarm_allow"));
}

#[tokio::test(flavor = "multi_thread")]
async fn names_lead_to_filtered_addresses_and_an_odd_response_leads_nowhere() {
    let origin = Member::new(|_| {}).await;
    let other = PeerId::random();
    let id = origin.swarm.status().id;
    let texts = vec![format!("dnsaddr=/dnsaddr/peers.example/p2p/{other}"), format!("dnsaddr={}", origin.address())];
    let server = Some(dns_server("_dnsaddr.peers.example.", texts).await);
    let strict = Member::new(|config| {
        config.dns_server = server;
        config.allow = Vec::new();
    })
    .await;
    let listed = format!("/dnsaddr/peers.example/p2p/{id}");
    assert!(strict.swarm.connect(&listed).await.unwrap_err().message.contains("swarm_allow"));
    for nowhere in [format!("/dnsaddr/peers.example/p2p/{other}"), format!("/dns4/aside.example/tcp/1/p2p/{other}")] {
        assert!(strict.swarm.connect(&nowhere).await.unwrap_err().message.contains("no address in DNS"), "{nowhere}");
    }
    assert_eq!(Member::new(|config| config.dns_server = server).await.swarm.connect(&listed).await, Ok(id));
}
