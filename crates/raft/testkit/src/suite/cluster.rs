//! A test cluster that runs over a fixture's transports, and tracks the commands that every member must have.

#![expect(clippy::panic, reason = "a check fails by panicking, as any test does")]

use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_raft::{App, MemoryStorage, NodeId, RaftConfig, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport::Binding;
use blockraft_transport::internal::HookedTransport;
use blockraft_transport::suite::Fixture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::addresses::member_list;
use crate::suite::wiring::{LinkControlledTransport, TestLinks};

pub(crate) struct TestCluster {
    fixture: Arc<dyn Fixture>,
    config: RaftConfig,
    storages: BTreeMap<NodeId, MemoryStorage>,
    nodes: BTreeMap<NodeId, RaftNode<TextListApp>>,
    pub(crate) wiring: Arc<Mutex<TestLinks>>,
    pub(crate) written: Vec<String>,
}

impl TestCluster {
    /// Bootstraps a group, and returns once every member has accepted a command.
    pub(crate) async fn form(fixture: Arc<dyn Fixture>, size: u64, config: RaftConfig) -> Self {
        let (storages, nodes, wiring, written) = Default::default();
        let mut cluster = Self { fixture, config, storages, nodes, wiring, written };
        for id in 1..=size {
            cluster.start(NodeId(id), size).await;
        }
        for id in 1..=size {
            cluster.write(NodeId(id), 10).await;
        }
        cluster
    }

    pub(crate) async fn start(&mut self, node: NodeId, size: u64) {
        let fixture = Arc::clone(&self.fixture);
        let wiring = Arc::clone(&self.wiring);
        let builder = RaftNode::builder(node, TextListApp::default())
            .members(member_list((1..=size).map(NodeId)))
            .config(self.config)
            .in_memory(self.storages.entry(node).or_default())
            .transport(move |binding: Binding| async move {
                let started = fixture.start(binding.peer()).await;
                wiring.lock().set(node, Some(started.clone()));
                Ok(Arc::new(HookedTransport(LinkControlledTransport { node, inner: started.transport, wiring })))
            });
        self.nodes.insert(node, builder.start().await.expect("the member starts"));
    }

    pub(crate) async fn stop(&self, id: NodeId) {
        self.node(id).shutdown().await;
        self.wiring.lock().set(id, None);
    }

    pub(crate) fn node(&self, id: NodeId) -> &RaftNode<TextListApp> {
        &self.nodes[&id]
    }

    /// The members of a group of three, with the leader first.
    pub(crate) async fn leader_first(&self) -> [NodeId; 3] {
        let mut ids = [1, 2, 3].map(NodeId);
        let leader = until("a leader is elected", || ids.iter().position(|id| self.node(*id).is_leader())).await;
        ids.swap(0, leader);
        ids
    }

    pub(crate) async fn write(&mut self, id: NodeId, bytes: usize) {
        let mut text = format!("{:06},", self.written.len()).repeat(bytes.div_ceil(7));
        text.truncate(bytes);
        self.written.push(text.clone());
        match self.node(id).append_entry(text).await {
            Ok(count) => assert_eq!(count, self.written.len(), "each command takes effect once"),
            Err(error) => panic!("a command of {bytes} bytes failed at member {id}: {error}\n{:#?}", self.nodes),
        }
    }

    /// Checks that every member has all written commands and accepts a new one, and then stops the group.
    pub(crate) async fn finish(mut self) {
        for (id, node) in self.nodes.clone() {
            let is_whole = node.read(|texts| texts.all == self.written).await;
            assert!(matches!(is_whole, Ok(true)), "member {id} lacks commands: {is_whole:?}\n{:#?}", self.nodes);
            self.write(id, 10).await;
        }
        for id in self.nodes.keys() {
            self.stop(*id).await;
        }
    }
}

pub(crate) async fn until<T>(expected: &str, found: impl Fn() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = found() {
            return found;
        }
        assert!(began.elapsed() < TEST_TIMEOUT, "expected within {TEST_TIMEOUT:?}: {expected}");
        sleep(Duration::from_millis(10)).await;
    }
}

#[derive(Default)]
pub(crate) struct TextListApp {
    pub(crate) all: Vec<String>,
    pub(crate) was_restored: bool,
}

impl App for TextListApp {
    type Command = String;
    type Reply = usize;

    fn apply(&mut self, text: String) -> usize {
        self.all.push(text);
        self.all.len()
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.all.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        *self = Self { all: snapshot.items().collect::<io::Result<_>>()?, was_restored: true };
        Ok(())
    }
}

/// The timeout for each step of a test. It is long enough for a heavily loaded machine.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);
