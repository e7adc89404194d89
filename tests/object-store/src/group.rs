//! Three durable members in one process.

use std::sync::Arc;
use std::time::Duration;

use blockraft::blobs::{Blobs, PlainBlobs};
use blockraft::blocks::{BlocksWithState, DefaultStore};
use blockraft::{DurableMember, Network, NodeId, RaftConfig, RaftNode};
use futures::future::try_join_all;
use object_store::ObjectStore;
use tempfile::TempDir;

/// Only a failing test waits this long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);

/// The members are numbered from 0.
pub(crate) struct Group {
    pub(crate) stores: Vec<Arc<dyn ObjectStore>>,
    nodes: Vec<RaftNode<BlocksWithState<PlainBlobs, DefaultStore>>>,
    network: Network,
    _directory: TempDir,
}

impl Group {
    pub(crate) async fn create() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let network = Network::new();
        let nodes = IDS.map(|id| {
            let member = DurableMember::new(directory.path().join(id.to_string()), network.clone());
            let member = member.with_state::<PlainBlobs>();
            let member =
                member.configure(|builder| builder.config(RaftConfig::default().with_request_timeout(TIMEOUT)));
            member.create(id, "1=a:7000,2=b:7000,3=c:7000")
        });
        let nodes = try_join_all(nodes).await.unwrap();
        let stores = nodes.iter().map(|node| Arc::new(Blobs::new(node)) as _).collect();
        Self { stores, nodes, network, _directory: directory }
    }

    pub(crate) async fn leader(&self) -> usize {
        let node = &self.nodes[0];
        let leader = node.wait_for(|_| node.current_leader()).await.unwrap();
        IDS.iter().position(|id| *id == leader).unwrap()
    }

    /// Disconnects the member first, so that it can't hand over its leadership or respond to a request.
    pub(crate) async fn kill(&self, member: usize) {
        for other in IDS {
            self.network.disconnect(IDS[member], other);
        }
        self.nodes[member].shutdown().await;
    }

    pub(crate) async fn stop(self) {
        for node in &self.nodes {
            node.shutdown().await;
        }
    }
}

const IDS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
