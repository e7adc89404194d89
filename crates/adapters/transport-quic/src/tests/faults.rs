//! Peers that vanish, restart, or stop reading.

use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use blockraft_transport::{Bulk, BulkError, Incoming, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::net::UdpSocket;
use tokio::runtime;
use tokio::time::timeout;

use crate::client::connection::{ClientConnection, RequestError};
use crate::endpoint::{self, ResetKey};
use crate::limits::MTU_BYTES_MAX;
use crate::limits::{QuicLimits, STREAMS_MAX};
use crate::refusal::ConnectionCloseReason;
use crate::tests::harness::{CLUSTER, Cluster, NEVER, Node, limits, loopback, peer, soon, start};
use crate::tests::line::line;
use crate::transport::{QuicConfig, SocketFailedError};

async fn connected(cluster: &Cluster) -> (Node, Node) {
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    connect(&one, &two).await;
    (one, two)
}

async fn connect(one: &Node, two: &Node) {
    two.dial(one, 1);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    two.expect(Incoming::Connected(peer(1, 1))).await;
}

/// A node that is dialled before it listens gets the first datagram up to a second later, when the dialling end repeats
/// it. By then the node's own connection may carry frames, which a replacement would lose.
#[tokio::test]
async fn a_dial_that_was_overtaken_replaces_no_connection_that_lives() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    let listening = UdpSocket::bind(loopback()).await.unwrap();
    one.transport.set_peer(NodeId(2), Some(listening.local_addr().unwrap().into()));
    soon("the dial has begun", listening.readable()).await.unwrap();
    two.dial(&one, 1);
    one.expect(Incoming::Connected(peer(2, 1))).await;
    two.expect(Incoming::Connected(peer(1, 1))).await;

    let relaying = tokio::spawn(line(listening, two.transport.local_address(), Duration::ZERO));
    two.refuses(ConnectionCloseReason::Settled).await;
    relaying.abort();
    one.transport.send(NodeId(2), "to two".into()).unwrap();
    two.transport.send(NodeId(1), "to one".into()).unwrap();
    one.expect(Incoming::Message { from: peer(2, 1), frame: "to one".into() }).await;
    two.expect(Incoming::Message { from: peer(1, 1), frame: "to two".into() }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_transport_has_given_its_port_back() {
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    let address = one.address();
    let credentials = cluster.client("alice");
    let client = soon("a connection", ClientConnection::connect(&address, &credentials, CLUSTER)).await.unwrap();
    let (response, ()) = tokio::join!(client.request("a".into(), Bytes::new()), async {
        one.clients.accept().await.unwrap().responder.refuse();
    });
    assert_eq!(response, Err(RequestError::Busy));

    // Both nodes and the client still hold their ends.
    one.transport.close().await;
    let bound = std::net::UdpSocket::bind(one.transport.local_address());
    assert!(bound.is_ok(), "{bound:?}");
    drop((two, client));
}

#[tokio::test]
async fn a_dial_without_a_response_does_not_keep_the_port_of_a_closed_transport() {
    let node = Cluster::new().start(peer(1, 1));
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    node.transport.set_peer(NodeId(2), Some(silent.local_addr().unwrap().into()));
    soon("the dial", silent.recv(&mut [0; 16])).await.unwrap();
    node.transport.close().await;
    let bound = std::net::UdpSocket::bind(node.transport.local_address());
    assert!(bound.is_ok(), "{bound:?}");
}

/// The other runtime has no driver for sockets, and panics when it is given one.
#[tokio::test]
async fn a_close_leaves_no_socket_with_the_runtime_of_the_caller() {
    let node = Cluster::new().start(peer(1, 1));
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    node.transport.set_peer(NodeId(2), Some(silent.local_addr().unwrap().into()));
    soon("the dial", silent.recv(&mut [0; 16])).await.unwrap();
    let other = runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let closed = tokio::task::spawn_blocking(move || other.block_on(node.transport.close())).await;
    assert!(closed.is_ok(), "{closed:?}");
}

/// A node with a failed socket would keep running without receiving a datagram, so the failure is reported. A closed or
/// dropped transport hasn't failed.
#[tokio::test]
async fn a_socket_that_fails_is_told_and_one_that_is_closed_is_not() {
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    let mut failed = Box::pin(one.transport.failed());
    let closed = two.transport.failed();
    assert!(timeout(Duration::from_millis(50), &mut failed).await.is_err(), "it works");
    let listen = one.transport.local_address();
    one.transport.go_on_with(Arc::new(Broken));
    assert_eq!(soon("the failure", failed).await, SocketFailedError { listen });
    two.transport.close().await;
    drop(two);
    assert!(timeout(Duration::from_millis(50), closed).await.is_err(), "it was closed");
}

/// A socket that only returns errors.
#[derive(Debug)]
pub(super) struct Broken;

impl AsyncUdpSocket for Broken {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Self)
    }

    fn try_send(&self, _: &Transmit<'_>) -> io::Result<()> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    fn poll_recv(&self, _: &mut Context<'_>, _: &mut [IoSliceMut<'_>], _: &mut [RecvMeta]) -> Poll<io::Result<usize>> {
        Poll::Ready(Err(io::ErrorKind::NetworkDown.into()))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(loopback())
    }
}

impl UdpPoller for Broken {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

/// The peer dies silently, and an endpoint with the same reset key listens on the address: the next datagram gets a
/// reset. Without the key the silence lasts for the whole idle timeout, as the control shows.
#[tokio::test]
async fn a_peer_restarted_with_its_reset_key_is_noticed_long_before_the_idle_timeout() {
    let (two, _restarted) = after_a_restart_with(ResetKey::from_bytes([1; 64])).await;
    two.expect(Incoming::Disconnected(NodeId(1))).await;
}

#[tokio::test]
async fn a_peer_restarted_with_another_reset_key_goes_unnoticed_for_a_while() {
    let (two, _restarted) = after_a_restart_with(ResetKey::from_bytes([0x55; 64])).await;
    let event = timeout(Duration::from_millis(2_500), two.transport.receive()).await;
    assert!(event.is_err(), "{event:?}");
}

/// Node 2, which has just sent a frame to node 1, and the endpoint with `key` that has replaced node 1.
async fn after_a_restart_with(key: ResetKey) -> (Node, quinn::Endpoint) {
    let cluster = Arc::new(Cluster::new());
    // Node 1 has its own runtime. Ending the runtime ends the node without a close.
    let machine = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let starting = Arc::clone(&cluster);
    let one = machine.spawn(async move { starting.start(peer(1, 1)) }).await.unwrap();
    let two = cluster.start(peer(2, 1));
    two.dial(&one, 1);
    two.expect(Incoming::Connected(peer(1, 1))).await;
    let address = one.transport.local_address();
    tokio::task::spawn_blocking(move || drop((machine, one))).await.unwrap();

    let (restarted, _released) = endpoint::endpoint(address, &key, None, &limits()).unwrap();
    two.transport.send(NodeId(1), "are you there?".into()).unwrap();
    (two, restarted)
}

/// Node 1 takes no transfers while node 2 sends 64 at a time, of 1 MiB each. No transfer is refused or times out, so a
/// frame that waited behind one would never arrive.
#[tokio::test]
async fn bulk_that_nobody_reads_delays_no_frame() {
    let cluster = Cluster::new();
    let limits = QuicLimits { bulk_timeout: NEVER, ..limits() };
    let [one, two] = [1, 2].map(|id| start(QuicConfig { limits, ..cluster.config(peer(id, 1)) }));
    connect(&one, &two).await;
    let rain = async {
        let body = Bytes::from(vec![7; 1 << 20]);
        let transfers: Vec<_> = (0..64)
            .map(|_| async {
                loop {
                    let transfer = Bulk { header: Bytes::new(), body: body.clone() };
                    two.transport.bulk(NodeId(1), transfer).await.unwrap();
                }
            })
            .collect();
        all(transfers).await;
    };
    let frames = async {
        let filling = async {
            while two.transport.peers()[0].bulks_sent < 15 {
                round_trips(&one, &two, 1).await;
            }
        };
        soon("the receiver's buffer fills", filling).await;
        round_trips(&one, &two, 2_000).await;
    };
    tokio::select! {
        () = rain => unreachable!("the rain never ends"),
        () = frames => {}
    }
    let status = &two.transport.peers()[0];
    assert_eq!(status.connected, Some(peer(1, 1)));
    assert!(status.bulks_sent <= 16, "{} MiB were received without a reader", status.bulks_sent);
}

/// A transfer for which the receiver has no capacity is refused after a while, so that the sender doesn't wait for
/// ever.
#[tokio::test]
async fn a_transfer_that_finds_no_capacity_is_refused_in_bounded_time() {
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    let transfer = Bulk { header: "h".into(), body: vec![1; 8 << 20].into() };
    let refused = async {
        loop {
            if let Err(error) = two.transport.bulk(NodeId(1), transfer.clone()).await {
                return error;
            }
        }
    };
    assert_eq!(soon("a refusal", refused).await, BulkError::Refused { peer: NodeId(1) });
    assert_eq!(two.transport.peers()[0].bulks_refused, 1);
    assert_eq!(one.transport.receive_bulk().await, Some((peer(2, 1), transfer)));
}

async fn transfer(from: &Node, to: &Node) {
    let transfer = Bulk { header: "h".into(), body: "b".into() };
    let (sent, received) = tokio::join!(from.transport.bulk(NodeId(1), transfer), to.transport.receive_bulk());
    assert_eq!((sent, received.is_some()), (Ok(()), true));
}

#[tokio::test]
async fn the_stream_of_a_transfer_is_reset_only_with_the_next_transfer() {
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    let resets = || two.transport.bulk_stats(NodeId(1)).frame_tx.reset_stream;
    soon("a transfer", transfer(&two, &one)).await;
    // The round trip gives the bulk connection time to send a reset.
    round_trips(&one, &two, 1).await;
    assert_eq!(resets(), 0);
    soon("the next transfer", transfer(&two, &one)).await;
    assert_ne!(resets(), 0);
}

#[tokio::test]
async fn transfers_that_wait_for_a_stream_need_no_later_transfer() {
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    soon("all transfers", all((0..4 * STREAMS_MAX).map(|_| transfer(&two, &one)).collect())).await;
}

#[tokio::test]
async fn the_path_grows_to_large_datagrams_and_is_told_in_the_status() {
    let begun = Instant::now();
    let cluster = Cluster::new();
    let (one, two) = connected(&cluster).await;
    let grown = async {
        loop {
            let transfer = Bulk { header: Bytes::new(), body: vec![1; 1 << 20].into() };
            let (sent, received) = tokio::join!(two.transport.bulk(NodeId(1), transfer), one.transport.receive_bulk());
            assert_eq!((sent, received.is_some()), (Ok(()), true));
            let path = two.transport.peers()[0].path.expect("a connected peer has a path");
            if path.mtu_bytes >= MTU_BYTES_MAX - 100 {
                return path;
            }
        }
    };
    let path = soon("the path grows", grown).await;
    println!("path: {path:?}");
    assert!(!path.round_trip.is_zero() && path.round_trip < begun.elapsed());
}

async fn round_trips(one: &Node, two: &Node, rounds: u32) {
    for number in 0..rounds {
        let frame = Bytes::copy_from_slice(&number.to_be_bytes());
        two.transport.send(NodeId(1), frame.clone()).unwrap();
        one.expect(Incoming::Message { from: peer(2, 1), frame: frame.clone() }).await;
        one.transport.send(NodeId(2), frame.clone()).unwrap();
        two.expect(Incoming::Message { from: peer(1, 1), frame }).await;
    }
}

async fn all(futures: Vec<impl Future<Output = ()>>) {
    let mut futures: Vec<_> = futures.into_iter().map(Box::pin).collect();
    std::future::poll_fn(|context| {
        futures.retain_mut(|future| future.as_mut().poll(context).is_pending());
        if futures.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}
