//! A cluster reaches the newest version with a quorum, and before any other command.

use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::{AnyCommand, ClusterVersion, MemoryTable, Owner, OwnerUpdate, RequestCommand, batch};
use blockraft_log::{LogReader, LogStore, MemoryDisk};
use blockraft_node_core::member::config::{Identity, NodeConfig};
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};
use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::network::endpoint::Endpoint;
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, EntryKind, GroupId, Incarnation, LogIndex, Membership, NodeId};
use futures::future::join_all;

use crate::node::Node;
use crate::parts::Parts;
use crate::start::start;
use crate::testing::virtual_time;

/// A custom transport, which leaves the exchange of versions to the node.
#[derive(Debug)]
struct Custom(Endpoint);

impl TransportHooks for Custom {
    fn inner(&self) -> &dyn Transport {
        &self.0
    }
}

/// A running member of a new cluster of three.
struct Member {
    node: Node,
    group: GroupId,
    log: Arc<dyn LogReader>,
}

impl Member {
    async fn start(network: &Network, id: u8) -> Self {
        let member = |id: u8| (NodeId(id.into()), Incarnation::from_bytes([id; 16]));
        let (node, incarnation) = member(id);
        let boot = BootNonce(1);
        let endpoint = network.endpoint(Peer { node, incarnation, boot });
        for other in (1..=3).map(NodeId).filter(|other| *other != node) {
            endpoint.set_peer(other, Some(network.address()));
        }
        let store = MemoryDisk::new().open();
        let log = store.reader();
        let parts = Parts {
            log: Box::new(store),
            transport: Arc::new(HookedTransport(Custom(endpoint))),
            blocks: Arc::new(MemoryStore::new()),
            table: Arc::new(MemoryTable::new()),
        };
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let config = NodeConfig::new(identity, Membership::of_voters([1, 2, 3].map(member)));
        let group = config.group;
        Self { node: start(config, parts).await.expect("it starts from nothing"), group, log }
    }

    fn first_command(&self) -> AnyCommand {
        let last = self.node.status().catalog.position.index;
        let entries = self.log.entries(self.group, LogIndex(1), last, u64::MAX).expect("the log isn't compacted");
        let entry = entries.iter().find(|entry| entry.head.kind == EntryKind::Command).expect("there is a command");
        batch::decode(&entry.body).expect("a batch").remove(0).command
    }
}

#[tokio::test(crate = "virtual_time")]
async fn two_of_three_members_raise_the_version_before_their_first_writes_and_the_third_follows() {
    let network = Network::new();
    let mut members = join_all([1, 2].map(|id| Member::start(&network, id))).await;
    let owner = Owner::new("tenant").expect("a valid name");
    let writes = members.iter().map(async |Member { node, .. }| {
        let block = Block::hash(HashCode::Sha2_256, "hello");
        let (put, set) = tokio::join!(node.put(block), node.set_owner(None, owner.clone(), OwnerUpdate::default()));
        put.expect("two members are a quorum");
        set.expect("two members are a quorum");
    });
    join_all(writes).await;

    members.push(Member::start(&network, 3).await);
    for member in &members {
        member.node.require_version(ClusterVersion::NEWEST).await.expect("the raise is committed");
        assert_eq!(member.node.cluster_version(), ClusterVersion::NEWEST);
        assert_eq!(member.first_command(), RequestCommand::RaiseVersion(ClusterVersion::NEWEST).into());
    }
    join_all(members.iter().map(|member| member.node.shutdown())).await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_idle_cluster_raises_the_version() {
    let network = Network::new();
    let members = join_all([1, 2].map(|id| Member::start(&network, id))).await;
    for member in &members {
        member.node.require_version(ClusterVersion::NEWEST).await.expect("the leader raises it unasked");
    }
    join_all(members.iter().map(|member| member.node.shutdown())).await;
}

#[tokio::test(crate = "virtual_time")]
async fn without_a_quorum_the_version_stays_and_requests_may_be_repeated() {
    let Member { node, .. } = Member::start(&Network::new(), 1).await;
    let waited = node.require_version(ClusterVersion::NEWEST).await;
    let put = node.put(Block::hash(HashCode::Sha2_256, "hello")).await.map(drop);
    for result in [waited, put] {
        assert!(
            matches!(result, Err(WriteError::NotProposed { reason: NotProposedReason::NoLeader, .. })),
            "{result:?}"
        );
    }
    assert_eq!(node.cluster_version(), ClusterVersion::Initial);
    node.shutdown().await;
}
