//! WebSocket, types of keys, lists in DNS, and silence before a connection.

use std::net::SocketAddr;

use blockraft_node::swarm::{SharingPolicy, SwarmConfig};
use futures::future::join_all;
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, FutureExt, StreamExt};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerExt;
use libp2p::core::transport::{DialOpts, ListenerId, PortUse};
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId, Transport, tcp};
use libp2p_websocket::{self as websocket, tls};
use rustls::RootCertStore;
use soketto::handshake::server::{Response, Server};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot::error::TryRecvError;

use crate::address::{is_supported, socket_of};
use crate::dial_failure::DialFailure;
use crate::dns::DnsResolver;
use crate::filter::DialFilter;
use crate::tests::closed::closed;
use crate::tests::dht_server::DhtServer;
use crate::tests::dns_server::dns_server;
use crate::tests::member::{Member, until};
use crate::transport::filtered;
use crate::transport::handshakes::{ARRIVALS_MAX, PendingHandshakes};
use crate::transport::layers::{ConnectionLayers, MuxedConnection};

#[tokio::test(flavor = "multi_thread")]
async fn a_websocket_carries_blocks_both_ways_behind_the_filter_and_with_a_key() {
    for (origin, member) in [(Member::sharing().await, Member::sharing().await), (closed("1").await, closed("1").await)]
    {
        let address =
            format!("/dns4/localhost/tcp/{}/ws/p2p/{}", bridge(&origin, None).await, origin.swarm.status().id);
        let strict = Member::new(|config| config.allow.clear()).await;
        assert!(strict.swarm.connect(&address).await.unwrap_err().message.contains("swarm_allow"));
        member.fetch(&origin.leaf(vec![1; 300_000]).await, &[address]).await.unwrap();
        let back = format!("/p2p/{}", member.swarm.status().id);
        origin.fetch(&member.leaf(vec![2; 300_000]).await, &[back]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secure_websocket_needs_a_trusted_certificate_for_its_name() {
    let origin = Member::sharing().await;
    let made = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
    let key = made.signing_key.serialize_der();
    let chain = [tls::Certificate::new(made.cert.der().to_vec())];
    let port = bridge(&origin, Some(tls::Config::new(tls::PrivateKey::new(key), chain).unwrap())).await;
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    for (host, rest, failure) in [
        ("dns4/localhost", "wss", None),
        ("dns4/localhost", "tls/ws", None),
        ("ip4/127.0.0.1", "tls/sni/localhost/ws", None),
        ("ip4/127.0.0.1", "wss", Some(DialFailure::Tls)),
        ("dns4/localhost", "tls/sni/other.example/ws", Some(DialFailure::Tls)),
    ] {
        let layers = ConnectionLayers::trusting(&Keypair::generate_ed25519(), None, roots.clone()).unwrap();
        assert_eq!(dial(layers, format!("/{host}/tcp/{port}/{rest}")).await.err(), failure, "{host} {rest}");
    }
    assert_eq!(dial(plain(), format!("/dns4/localhost/tcp/{port}/wss")).await.err(), Some(DialFailure::Tls));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_an_endless_response_and_a_huge_frame_end_the_dial() {
    let aside = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let redirect = format!("HTTP/1.1 302 Found\r\nLocation: ws://{}/\r\n\r\n", aside.local_addr().unwrap());
    let endless = format!("HTTP/1.1 101 Switching Protocols\r\nServer: {}", "a".repeat(33 << 10));
    let mut listener = Tcp::default().boxed();
    listener.listen_on(ListenerId::next(), "/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
    let address = listener.select_next_some().await.into_new_address().unwrap();
    for (response, failure) in [
        (redirect.as_bytes(), DialFailure::WebSocket),
        (endless.as_bytes(), DialFailure::WebSocket),
        (&[0x82, 127, 0, 0, 0, 0, 1, 0, 0, 0], DialFailure::Handshake),
    ] {
        let (dialled, _open) = tokio::join!(dial(plain(), format!("{address}/ws")), async {
            let mut server = Server::new(listener.select_next_some().await.into_incoming().unwrap().0.await.unwrap());
            let key = server.receive_request().await.unwrap().key();
            if failure == DialFailure::Handshake {
                server.send_response(&Response::Accept { key, protocol: None }).await.unwrap();
            }
            let mut socket = server.into_inner();
            let _may_be_cut_off = socket.write_all(response).await;
            socket
        });
        assert_eq!(dialled.err(), Some(failure));
    }
    assert!(aside.accept().now_or_never().is_none());
}

#[test]
fn an_address_puts_only_a_host_into_a_request() {
    let supported = |rest| is_supported(&format!("/ip6/::1/tcp/1/{rest}").parse().unwrap());
    assert!(supported("ws") && supported("tls/sni/a.example/ws"));
    for rest in ["x-parity-ws/%2Fother", "tls/sni/a\r\nb/ws", "tls", "ws/p2p-circuit"] {
        assert!(!supported(rest), "{rest}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_with_secp256k1_and_ecdsa_keys_connect_in_both_directions() {
    for key in [Keypair::generate_secp256k1(), Keypair::generate_ecdsa()] {
        let id = key.public().to_peer_id();
        let layers = || ConnectionLayers::new(&key, None).unwrap();
        let mut listener = filtered(layers(), DialFilter::default(), DnsResolver::new(None).unwrap());
        listener.listen_on(ListenerId::next(), "/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
        let address = listener.select_next_some().await.into_new_address().unwrap();
        let accepted = tokio::spawn(async move { listener.select_next_some().await.into_incoming().unwrap().0.await });
        let (peer, mut muxer) = dial(layers(), address.to_string()).await.unwrap();
        // The dialler names its muxer only at the first use.
        tokio::spawn(core::future::poll_fn(move |context| muxer.poll_unpin(context)));
        assert_eq!((peer, accepted.await.unwrap().unwrap().0), (id, id));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_without_an_id_leads_to_a_peer_with_only_a_websocket() {
    let origin = Member::sharing().await;
    let other = PeerId::random();
    let id = origin.swarm.status().id;
    let port = bridge(&origin, None).await;
    let server =
        list([format!("/ip4/127.0.0.1/udp/1/quic-v1/p2p/{other}"), format!("/ip4/127.0.0.1/tcp/{port}/ws/p2p/{id}")])
            .await;
    let member = Member::new(|config| config.dns_server = server).await;
    assert_eq!(member.swarm.connect(LIST).await, Ok(id));
    assert!(member.swarm.connect(&format!("{LIST}/p2p/{other}")).await.unwrap_err().message.contains("no known TCP"));
    let peers = vec![format!("{LIST}/"), "/dnsaddr/none.example".to_owned()];
    let member = Member::new(|config| {
        config.dns_server = server;
        config.peers = peers;
    })
    .await;
    member.fetch(&origin.leaf("from a listed peer").await, &[]).await.unwrap();
    until(async || member.swarm.status().problems.concat().contains("none.example: DNS lists no peer")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_without_an_id_leads_into_the_dht() {
    let dht = DhtServer::start().await;
    let mut joined = SwarmConfig::new("unused");
    dht.join(&mut joined);
    let server = list(joined.bootstrap).await;
    let member = Member::new(|config| {
        config.dns_server = server;
        config.bootstrap = vec![LIST.to_owned()];
        config.dht = joined.dht;
        config.share = SharingPolicy::All;
        config.announce = true;
    })
    .await;
    let root = member.leaf("announced").await;
    member.pin(&root, "root").await;
    until(async || dht.knows(&root).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_names_and_sockets_hold_up_no_other_address() {
    let origin = Member::sharing().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let id = origin.swarm.status().id;
    let port = silent.local_addr().unwrap().port();
    let mute = |host| format!("/{host}/tcp/{port}/p2p/{id}");
    let entries =
        [mute("dns4/silent.example"), mute("ip4/127.0.0.1"), origin.address(), "/dnsaddr/silent.example".into()];
    let server = list(entries).await;
    let member = Member::new(|config| config.dns_server = server).await;
    let others: Vec<_> =
        (0..50).map(|number| format!("/dnsaddr/{number}.silent.example/p2p/{}", PeerId::random())).collect();
    let address = format!("{LIST}/p2p/{id}");
    tokio::select! {
        biased;
        _ = join_all(others.iter().map(|other| member.swarm.connect(other))) => panic!("the silent names ended first"),
        connected = member.swarm.connect(&address) => assert_eq!(connected, Ok(id)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_incoming_connections_keep_no_peer_out() {
    let origin = Member::sharing().await;
    let member = Member::sharing().await;
    let socket = socket_of(&origin.address().parse().unwrap()).unwrap();
    let mut silent = Vec::new();
    for _ in 0..ARRIVALS_MAX {
        silent.push(TcpStream::connect(socket).await.unwrap());
    }
    member.swarm.connect(&origin.address()).await.unwrap();
}

#[test]
fn the_source_with_the_most_handshakes_loses_its_oldest() {
    let mut arrivals = PendingHandshakes::default();
    let mut permits = vec![arrivals.admit("192.0.2.1".parse().ok())];
    drop(arrivals.admit("192.0.2.2".parse().ok()));
    permits.extend((0..ARRIVALS_MAX).map(|number| arrivals.admit(format!("2001:db8::{number}").parse().ok())));
    let lost = (0..permits.len()).filter(|index| permits[*index].try_recv() == Err(TryRecvError::Closed));
    assert_eq!(lost.collect::<Vec<_>>(), [1]);
}

fn plain() -> ConnectionLayers {
    ConnectionLayers::new(&Keypair::generate_ed25519(), None).unwrap()
}

async fn dial(layers: ConnectionLayers, address: String) -> Result<MuxedConnection, DialFailure> {
    let mut transport =
        filtered(layers, DialFilter::new(&["127.0.0.1".into()]).unwrap(), DnsResolver::new(None).unwrap());
    transport.dial(address.parse().unwrap(), OPTIONS).unwrap().await.map_err(|error| DialFailure::of_io(&error))
}

/// A DNS server with these entries under [`LIST`].
async fn list(entries: impl IntoIterator<Item = String>) -> Option<SocketAddr> {
    let texts = entries.into_iter().map(|entry| format!("dnsaddr={entry}")).collect();
    Some(dns_server("_dnsaddr.peers.example.", texts).await)
}

/// The port of libp2p's WebSocket server, in front of the member.
async fn bridge(member: &Member, tls: Option<tls::Config>) -> u16 {
    let address = format!("/ip4/127.0.0.1/tcp/0/{}", if tls.is_some() { "wss" } else { "ws" });
    let mut server = websocket::Config::new(Tcp::default());
    let target = member.address().parse::<Multiaddr>().unwrap();
    server.set_tls_config(tls.unwrap_or_else(tls::Config::client));
    let mut server = server.boxed();
    server.listen_on(ListenerId::next(), address.parse().unwrap()).unwrap();
    let address = server.select_next_some().await.into_new_address().unwrap();
    tokio::spawn(server.for_each_concurrent(None, move |event| {
        let far = Tcp::default().dial(target.clone(), OPTIONS).unwrap();
        async {
            let Ok(near) = event.into_incoming().unwrap().0.await else { return };
            let near = near.split();
            let far = far.await.unwrap().split();
            let _closed = tokio::try_join!(forward(near.0, far.1), forward(far.0, near.1));
        }
    }));
    socket_of(&address.iter().take(2).collect()).unwrap().port()
}

async fn forward(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut bytes = vec![0; 64 << 10];
    while let length @ 1.. = from.read(&mut bytes).await? {
        to.write_all(&bytes[..length]).await?;
        to.flush().await?;
    }
    to.close().await
}

type Tcp = tcp::tokio::Transport;

const OPTIONS: DialOpts = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };

const LIST: &str = "/dnsaddr/peers.example";
