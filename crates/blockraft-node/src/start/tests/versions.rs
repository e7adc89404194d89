//! Nodes exchange their versions if the transport doesn't.

use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::{MemoryTable, Vertex};
use blockraft_graph::dag_jose;
use blockraft_log::MemoryDisk;
use blockraft_member::config::{Identity, NodeConfig};
use blockraft_member::write_error::WriteError;
use blockraft_transport::hooked::{Hooked, Hooks};
use blockraft_transport::network::endpoint::Endpoint;
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use futures::future::{join_all, try_join_all};

use crate::node::Node;
use crate::parts::Parts;
use crate::pins::graph::PinError;
use crate::start::start;
use crate::testing::virtual_time;

/// A transport with the default `wire_version`.
#[derive(Debug)]
struct Custom {
    inner: Endpoint,
    /// The node then neither greets nor answers, like a node of an earlier release.
    insists_on_version_1: bool,
}

impl Hooks for Custom {
    fn inner(&self) -> &dyn Transport {
        &self.inner
    }

    fn exchanges_versions(&self) -> bool {
        self.insists_on_version_1
    }
}

/// Starts two nodes, and asks the first for a put and for the newer log commands.
async fn put_and_upgrade(old: Option<NodeId>) -> Result<(), WriteError> {
    let (network, boot) = (Network::new(), BootNonce(1));
    let genesis = Membership::of_voters([1_u8, 2].map(|id| (NodeId(id.into()), Incarnation::from_bytes([id; 16]))));
    let starts = genesis.members().map(|(node, incarnation)| {
        let inner = network.endpoint(Peer { node, incarnation, boot });
        inner.set_peer(NodeId(3 - node.0), Some(network.address()));
        let parts = Parts {
            log: Box::new(MemoryDisk::new().open()),
            transport: Arc::new(Hooked(Custom { inner, insists_on_version_1: old == Some(node) })),
            blocks: Arc::new(MemoryStore::new()),
            table: Arc::new(MemoryTable::new()),
        };
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        start(NodeConfig::new(identity, genesis.clone()), parts)
    });
    let nodes = try_join_all(starts).await.expect("they start from nothing");
    for written in nodes[0].put_many_once(vec![Block::hash(HashCode::Sha2_256, "hello")]).await {
        written.expect("every version takes a put");
    }
    let upgraded = nodes[0].finish_upgrade().await;
    let empty_map = Block::hash(HashCode::Sha2_256, vec![0xa0]);
    let vertex = Vertex { multihash: *empty_map.multihash(), codec: dag_jose::CODEC };
    nodes[0].put(empty_map).await.expect("every version takes a put");
    match (nodes[0].record_links(vertex).await, old) {
        (Ok(Some(_)), None) | (Err(PinError::NewCodec { .. }), Some(_)) => {}
        wrong => panic!("the links of dag-jose need the new release on all members: {wrong:?}"),
    }
    join_all(nodes.iter().map(Node::shutdown)).await;
    upgraded
}

#[tokio::test(crate = "virtual_time")]
async fn nodes_over_a_transport_without_versions_take_the_newer_commands() {
    assert_eq!(put_and_upgrade(None).await, Ok(()));
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_that_never_greets_takes_part_with_version_1() {
    let refused = put_and_upgrade(Some(NodeId(2))).await;
    assert!(matches!(refused, Err(WriteError::MemberTooOld { .. })), "{refused:?}");
}
