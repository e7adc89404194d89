//! Nodes and clients with a long line in between.

use std::time::{Duration, Instant};

use blockraft_transport::{Incoming, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::client::connection::{ClientConnection, RequestError};
use crate::tests::harness::{CLUSTER, Cluster, Node, peer, soon};
use crate::tests::line::far;

/// All frames for a peer share one stream, whose credit bounds the bytes per round trip. The credit is configured
/// separately for the dialled and the dialling end.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_line_carries_more_than_two_mebibytes_of_frames_in_a_round_trip() {
    let cluster = Cluster::new();
    let (one, two) = (cluster.start(peer(1, 1)), cluster.start(peer(2, 1)));
    two.transport.set_peer(NodeId(1), Some(far(one.transport.local_address(), ROUND_TRIP / 2).into()));
    one.expect(Incoming::Connected(peer(2, 1))).await;
    two.expect(Incoming::Connected(peer(1, 1))).await;
    for (from, to, id) in [(&two, &one, 1), (&one, &two, 2)] {
        let time = soon("all frames", carry(from, to, NodeId(id))).await;
        let per_round_trip = FRAMES as f64 * FRAME_BYTES as f64 / (time.as_secs_f64() / ROUND_TRIP.as_secs_f64());
        println!("{:.1} MiB in a round trip to node {id}", per_round_trip / f64::from(1 << 20));
        assert!(f64::from(2 << 20) < per_round_trip, "{per_round_trip} bytes in a round trip to node {id}");
    }
}

/// The time until all frames have arrived.
async fn carry(from: &Node, to: &Node, id: NodeId) -> Duration {
    let begun = Instant::now();
    let frame = Bytes::from(vec![7; FRAME_BYTES]);
    // The queue of a peer holds 7 frames.
    let room = Semaphore::new(7);
    let sending = async {
        for _ in 0..FRAMES {
            room.acquire().await.unwrap().forget();
            from.transport.send(id, frame.clone()).unwrap();
        }
    };
    let receiving = async {
        for _ in 0..FRAMES {
            assert!(matches!(to.next().await, Incoming::Message { .. }));
            room.add_permits(1);
        }
    };
    tokio::join!(sending, receiving);
    begun.elapsed()
}

/// An answer leaves in several round trips. Closing the transport at once cuts the answer off, as the control shows.
#[tokio::test]
async fn an_answer_that_was_given_arrives_if_the_node_waits_before_it_closes() {
    assert_eq!(answer_of_a_node_that_closes(Closing::AtOnce).await, Err(RequestError::Unknown));
    let answer = answer_of_a_node_that_closes(Closing::Patiently).await;
    assert!(answer.is_ok_and(|(_, body)| body.len() == 1 << 20));
}

/// QUIC's own wait after a close would last at least three round trips. The clock is paused, so load adds no time.
#[tokio::test]
async fn a_client_closes_in_less_than_a_round_trip() {
    let cluster = Cluster::new();
    let (node, credentials) = (cluster.start(peer(1, 1)), cluster.client("alice"));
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

async fn answer_of_a_node_that_closes(closing: Closing) -> Result<(Bytes, Bytes), RequestError> {
    let cluster = Cluster::new();
    let (node, credentials) = (cluster.start(peer(1, 1)), cluster.client("alice"));
    let address = far(node.transport.local_address(), ROUND_TRIP / 2).into();
    let client = soon("a connection", ClientConnection::connect(&address, &credentials, CLUSTER)).await.unwrap();
    let answering = async {
        let request = soon("the request", node.clients.accept()).await.unwrap();
        request.responder.respond(Bytes::new(), vec![1; 1 << 20].into()).await.unwrap();
        if closing == Closing::Patiently {
            soon("the answer has arrived", node.transport.answers_arrived()).await;
        }
        node.transport.close().await;
    };
    tokio::join!(client.request("get".into(), Bytes::new()), answering).0
}

const ROUND_TRIP: Duration = Duration::from_millis(100);

const FRAMES: usize = 64;

const FRAME_BYTES: usize = 1 << 20;
