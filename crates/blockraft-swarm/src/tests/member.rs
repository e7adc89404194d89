//! A node in memory with a swarm on loopback.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Codec, HashCode, MemoryStore};
use blockraft_catalog::{MemoryTable, PinId};
use blockraft_files::dag::dag_cbor;
use blockraft_files::dag::value::Value;
use blockraft_log::MemoryDisk;
use blockraft_node::swarm::{FetchError, FetchRequest, SharingPolicy, Swarm, SwarmConfig, SwarmOpener};
use blockraft_node::{Consistency, Identity, Node, NodeConfig, Parts, PinOptions};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::opener::Libp2p;
use crate::tests::settle::settle;

pub(super) struct Member {
    pub(super) node: Node,
    pub(super) swarm: Arc<dyn Swarm>,
    pub(super) config: SwarmConfig,
    _directory: TempDir,
}

impl Member {
    /// A single node that fetches, listens, and may dial loopback.
    pub(super) async fn new(change: impl FnOnce(&mut SwarmConfig)) -> Self {
        Self::of(cluster(1).await.remove(0), change).await
    }

    pub(super) async fn sharing() -> Self {
        Self::new(|config| config.share = SharingPolicy::All).await
    }

    pub(super) async fn of(node: Node, change: impl FnOnce(&mut SwarmConfig)) -> Self {
        let dir = TempDir::new().unwrap();
        let mut config = SwarmConfig::new(dir.path().join("swarm"));
        config.fetch = true;
        config.listen = vec!["127.0.0.1:0".into()];
        config.allow = vec!["127.0.0.0/8".into()];
        change(&mut config);
        Self { swarm: Libp2p.open(node.clone(), config.clone()).await.unwrap(), node, config, _directory: dir }
    }

    pub(super) async fn reopen(&mut self) {
        self.swarm = Libp2p.open(self.node.clone(), self.config.clone()).await.unwrap();
    }

    pub(super) fn address(&self) -> String {
        let status = self.swarm.status();
        format!("{}/p2p/{}", status.addresses[0], status.id)
    }

    pub(super) async fn leaf(&self, bytes: impl Into<Vec<u8>>) -> Cid {
        self.put(Codec::RAW, bytes.into()).await
    }

    pub(super) async fn list(&self, links: &[Cid]) -> Cid {
        let links = links.iter().map(|cid| Value::Link(Box::new(cid.clone()))).collect();
        self.put(Codec::DAG_CBOR, dag_cbor::encode(&Value::List(links)).unwrap()).await
    }

    pub(super) async fn put(&self, codec: Codec, bytes: Vec<u8>) -> Cid {
        let block = Block::hash(HashCode::Sha2_256, bytes);
        self.node.put(block.clone()).await.unwrap();
        block.cid(codec)
    }

    pub(super) async fn pin(&self, root: &Cid, name: &str) {
        self.node.pin_set().add(root, &PinOptions::default().named(name)).await.unwrap();
    }

    pub(super) async fn has(&self, cid: &Cid) -> bool {
        self.node.has(*cid.multihash().unwrap(), Consistency::Linearizable).await.unwrap().value
    }

    pub(super) async fn request_pin(&self, root: &Cid, origins: &[String]) -> PinId {
        let request = FetchRequest::default().with_origins(&self.node, origins).unwrap();
        self.node.pin_set().request_fetch(root, &PinOptions::default(), request).await.unwrap()
    }

    pub(super) async fn fetch(&self, root: &Cid, origins: &[String]) -> Result<(), FetchError> {
        in_time(self.node.pin_set().until_fetched(self.request_pin(root, origins).await)).await
    }

    /// Requests a fetch, and waits until its report has `words`.
    pub(super) async fn stuck(&self, root: &Cid, origins: &[String], words: &str) {
        let pin = self.request_pin(root, origins).await;
        until(async || {
            let state = self
                .node
                .pin_set()
                .fetch_state(pin, Consistency::Linearizable)
                .await
                .unwrap()
                .expect("it isn't complete");
            state.details().is_some_and(|details| details.contains(words))
        })
        .await;
    }
}

pub(super) async fn cluster(size: u8) -> Vec<Node> {
    let members = || (1..=size).map(|number| (NodeId(number.into()), Incarnation::from_bytes([number; 16])));
    let network = Network::new();
    let boot = BootNonce(1);
    let mut nodes = Vec::new();
    for (node, incarnation) in members() {
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let transport = network.endpoint(Peer { node, incarnation, boot });
        members()
            .filter(|(peer, _)| *peer != node)
            .for_each(|(peer, _)| transport.set_peer(peer, Some(network.address())));
        let parts = Parts {
            log: Box::new(MemoryDisk::new().open()),
            transport: Arc::new(transport),
            blocks: Arc::new(MemoryStore::new()),
            table: Arc::new(MemoryTable::new()),
        };
        let mut config = NodeConfig::new(identity, Membership::of_voters(members()));
        config.seed = node.0;
        nodes.push(blockraft_node::start(config, parts).await.unwrap());
    }
    for node in &nodes {
        node.count(Consistency::Linearizable).await.unwrap();
    }
    nodes
}

/// The CID of a block that nobody has.
pub(super) fn unknown(number: u32) -> Cid {
    Block::hash(HashCode::Sha2_256, format!("unknown {number}")).cid(Codec::RAW)
}

pub(super) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    settle("the condition holds", Duration::from_secs(90), async || holds().await.then_some(())).await;
}

pub(super) async fn in_time<T>(work: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(90), work).await.expect("in time")
}
