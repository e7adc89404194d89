//! Nodes and clients with a long line in between.

use std::time::Duration;

use blockraft_transport::{Incoming, SendError, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;

use crate::client::connection::{ClientConnection, RequestError};
use crate::tests::harness::{CLUSTER, Cluster, Node, loopback, peer, soon};
use crate::tests::line::{far, line};

/// All frames for a peer share one stream, whose flow control window limits the bytes per round trip. The window is
/// configured separately for the dialled and the dialling end. On a cut link the window never reopens, so the frames
/// that leave the send queue show its size.
#[tokio::test]
async fn each_end_may_send_eight_mebibytes_of_frames_in_a_round_trip() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    let front = UdpSocket::bind(loopback()).await.unwrap();
    two.transport.set_peer(NodeId(1), Some(front.local_addr().unwrap().into()));
    let relay = tokio::spawn(line(front, one.transport.local_address(), Duration::ZERO));
    one.expect(Incoming::Connected(peer(2, 1))).await;
    two.expect(Incoming::Connected(peer(1, 1))).await;
    // The dialled end announces its full credit only after the Hello.
    one.transport.send(NodeId(2), "after the credit".into()).unwrap();
    assert!(matches!(two.next().await, Incoming::Message { .. }));
    relay.abort();
    assert!(relay.await.unwrap_err().is_cancelled());

    let frame = Bytes::from(vec![7; FRAME_BYTES]);
    for (from, to) in [(&two, NodeId(1)), (&one, NodeId(2))] {
        let sending = async {
            // The stream takes eight frames, and a part of the ninth.
            for _ in 0..9 + QUEUED_FRAMES_MAX {
                while let Err(error) = from.transport.send(to, frame.clone()) {
                    assert_eq!(error, SendError::QueueFull { peer: to });
                    tokio::task::yield_now().await;
                }
            }
        };
        soon("the stream has credit for eight frames", sending).await;
        assert_eq!(from.transport.send(to, frame.clone()), Err(SendError::QueueFull { peer: to }));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_line_carries_more_frames_than_the_credit_in_both_directions() {
    let cluster = Cluster::new();
    let one = cluster.start(peer(1, 1));
    let two = cluster.start(peer(2, 1));
    two.transport.set_peer(NodeId(1), Some(far(one.transport.local_address(), ROUND_TRIP / 2).into()));
    one.expect(Incoming::Connected(peer(2, 1))).await;
    two.expect(Incoming::Connected(peer(1, 1))).await;
    carry(&two, &one, NodeId(1)).await;
    carry(&one, &two, NodeId(2)).await;
}

/// Returns when all frames have arrived.
async fn carry(from: &Node, to: &Node, id: NodeId) {
    let frame = Bytes::from(vec![7; FRAME_BYTES]);
    let capacity = Semaphore::new(QUEUED_FRAMES_MAX);
    let sending = async {
        for _ in 0..FRAMES {
            capacity.acquire().await.unwrap().forget();
            from.transport.send(id, frame.clone()).unwrap();
        }
    };
    let receiving = async {
        for _ in 0..FRAMES {
            assert!(matches!(to.next().await, Incoming::Message { .. }));
            capacity.add_permits(1);
        }
    };
    tokio::join!(sending, receiving);
}

/// A response takes several round trips to send. Closing the transport at once cuts the response off, as the control
/// shows.
#[tokio::test]
async fn a_response_that_was_given_arrives_if_the_node_waits_before_it_closes() {
    assert_eq!(response_of_a_node_that_closes(Closing::AtOnce).await, Err(RequestError::Unknown));
    let response = response_of_a_node_that_closes(Closing::Patiently).await;
    assert!(response.is_ok_and(|(_, body)| body.len() == 1 << 20));
}

/// QUIC's own wait after a close would last at least three round trips. The clock is paused, so load adds no time.
#[tokio::test]
async fn a_client_closes_in_less_than_a_round_trip() {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.client("alice");
    let address = far(node.transport.local_address(), ROUND_TRIP / 2).into();
    let client = soon("a connection", ClientConnection::connect(&address, &credentials, CLUSTER)).await.unwrap();
    tokio::time::pause();
    let begun = tokio::time::Instant::now();
    client.close().await;
    assert!(begun.elapsed() < ROUND_TRIP, "{:?}", begun.elapsed());
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Closing {
    AtOnce,
    Patiently,
}

async fn response_of_a_node_that_closes(closing: Closing) -> Result<(Bytes, Bytes), RequestError> {
    let cluster = Cluster::new();
    let node = cluster.start(peer(1, 1));
    let credentials = cluster.client("alice");
    let address = far(node.transport.local_address(), ROUND_TRIP / 2).into();
    let client = soon("a connection", ClientConnection::connect(&address, &credentials, CLUSTER)).await.unwrap();
    let responding = async {
        let request = soon("the request", node.clients.accept()).await.unwrap();
        request.responder.respond(Bytes::new(), vec![1; 1 << 20].into()).await.unwrap();
        if closing == Closing::Patiently {
            soon("the answer has arrived", node.transport.responses_arrived()).await;
        }
        node.transport.close().await;
    };
    tokio::join!(client.request("get".into(), Bytes::new()), responding).0
}

const ROUND_TRIP: Duration = Duration::from_millis(100);

const FRAMES: usize = 24;

/// The capacity of a peer's send queue.
const QUEUED_FRAMES_MAX: usize = 7;

const FRAME_BYTES: usize = 1 << 20;
