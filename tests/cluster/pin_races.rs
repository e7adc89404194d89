//! A slow request for a pin fails while another request for the same pin succeeds.

use core::future::poll_fn;
use core::pin::pin;
use core::task::Poll;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{DagLinks, DagNodeId};
use blockraft_node::{Node, Outcome, PinError, PinOptions};
use blockraft_tests::{Cluster, virtual_time};

async fn pin_shared(node: &Node, root: &Cid) -> Result<(), PinError> {
    node.pin_set().add(root, &PinOptions::default().named("shared")).await.map(drop)
}

/// Round `n` pauses the slow request before its `n`th step, until a request ends without a pause.
#[tokio::test(crate = "virtual_time")]
async fn a_failed_request_never_takes_an_acknowledged_pin_wherever_it_pauses() {
    let cluster = Cluster::start(3).await;
    let fast = cluster.node(cluster.leader().await);
    let slow = cluster.node(cluster.follower().await);
    for round in 0_u8.. {
        let [top, leaf] = [0, 1].map(|part| Block::hash(HashCode::Sha2_256, vec![round, part]));
        let root = DagNodeId { multihash: *top.multihash(), codec: Codec::DAG_CBOR };
        let below = DagNodeId { multihash: *leaf.multihash(), codec: Codec::RAW };
        let cid = top.cid(root.codec);
        fast.put(top).await.expect("put");
        fast.link(root, DagLinks::new([below]).expect("few")).await.expect("linked");

        let mut request = pin!(pin_shared(slow, &cid));
        let mut steps = 0..round;
        let paused =
            poll_fn(|context| steps.next().map_or(Poll::Ready(None), |_| request.as_mut().poll(context).map(Some)));
        if let Some(alone) = paused.await {
            assert!(matches!(alone, Err(PinError::Incomplete { .. })), "{alone:?}");
            assert_eq!(fast.pin_set().of(&cid).await.expect("read"), [], "a failed request leaves no pin");
            break;
        }
        fast.put(leaf).await.expect("put");
        pin_shared(fast, &cid).await.expect("all blocks are there");
        let resumed = request.await;
        assert!(matches!(resumed, Ok(()) | Err(PinError::Incomplete { .. })), "{resumed:?}");
        assert_eq!(fast.pin_set().of(&cid).await.expect("read").len(), 1, "round {round}");
        assert_eq!(fast.delete(below.multihash).await.expect("answered").outcome, Outcome::HeldByPin);
    }
    cluster.stop().await;
}
