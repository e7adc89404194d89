//! Members that a test starts, crashes and compares.

use core::ops::Index;
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_transport::{Binding, Network, TransportOpener};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::builder::Builder;
use crate::error::{Error, ErrorKind};
use crate::node::RaftNode;
use crate::storage::memory::MemoryStorage;
use crate::tests::link::{Link, Traffic};
use crate::tests::list::{Command, Host, List};

#[derive(Default)]
pub(super) struct Group {
    pub(super) network: Network,
    pub(super) traffic: Arc<Mutex<Traffic>>,
    pub(super) config: RaftConfig,
    /// The ids that the next member to start lists beside its own.
    pub(super) listed: Vec<u64>,
    pub(super) priorities: BTreeMap<u64, i32>,
    pub(super) storages: BTreeMap<u64, MemoryStorage>,
    pub(super) nodes: BTreeMap<u64, RaftNode<List>>,
    hosts: BTreeMap<u64, Arc<Mutex<Host>>>,
    tasks: BTreeMap<u64, JoinHandle<()>>,
    starts: u64,
    /// The numbers from 1 to this one were acknowledged, in order.
    written: Arc<Mutex<u64>>,
}

impl Group {
    /// A group whose members haven't started yet.
    pub(super) fn planned(size: u64) -> Self {
        let config = RaftConfig::default().with_max_log_entries(16);
        Self { listed: (1..=size).collect(), config, ..Self::default() }
    }

    pub(super) fn with_databases(mut self) -> Self {
        (1..=4).for_each(|id| self.host(id).lock().has_database = true);
        self
    }

    pub(super) async fn of(size: u64) -> Self {
        Self::planned(size).started().await
    }

    pub(super) async fn started(mut self) -> Self {
        for id in self.listed.clone() {
            self.start(id).await.unwrap();
        }
        self.write(1, 1).await;
        self.check().await;
        self
    }

    pub(super) fn host(&mut self, id: u64) -> &Arc<Mutex<Host>> {
        self.hosts.entry(id).or_default()
    }

    pub(super) fn builder(&mut self, id: u64) -> Builder<List> {
        let network = self.network.clone();
        let traffic = Arc::clone(&self.traffic);
        let builder = RaftNode::builder(NodeId(id), List::on(self.host(id)))
            .config(self.config)
            .leader_priority(self.priorities.get(&id).copied().unwrap_or(0))
            .in_memory(self.storages.entry(id).or_default())
            .transport(move |binding: Binding| async move {
                traffic.lock().bindings.insert(id, binding.clone());
                Ok(Link::new(network.open(binding).await?, traffic))
            });
        let ids = self.listed.iter().filter(|other| **other != id).chain([&id]);
        ids.fold(builder, |builder, id| builder.members(format!("{id}=host:{id}")))
    }

    pub(super) async fn start(&mut self, id: u64) -> Result<(), Error> {
        self.start_with(id, |builder| builder).await
    }

    pub(super) async fn start_with(
        &mut self,
        id: u64,
        options: impl FnOnce(Builder<List>) -> Builder<List>,
    ) -> Result<(), Error> {
        self.starts += 1;
        let builder = options(self.builder(id));
        let rng = StdRng::seed_from_u64(self.starts);
        let node = builder.start_with(rng, |member| drop(self.tasks.insert(id, tokio::spawn(member)))).await?;
        self.nodes.insert(id, node);
        Ok(())
    }

    pub(super) async fn add(&mut self, at: u64, id: u64) {
        self.start(id).await.unwrap();
        soon(self[at].add_member(NodeId(id), format!("host:{id}"))).await.unwrap();
    }

    /// Ends the process, and loses what the database hasn't synced.
    pub(super) async fn crash(&mut self, id: u64) {
        self.tasks[&id].abort();
        self.stopped(id).await;
        let mut host = self.host(id).lock();
        host.committed = host.synced.clone();
    }

    /// Crashes a member, and deletes its storage and its rows.
    pub(super) async fn wipe(&mut self, id: u64) {
        self.crash(id).await;
        self.storages.remove(&id);
        let mut host = self.host(id).lock();
        (host.committed, host.synced) = Default::default();
    }

    pub(super) async fn shut_down(&mut self, id: u64) {
        soon(self[id].shutdown()).await;
        assert_eq!(self.stopped(id).await.kind(), ErrorKind::Stopped);
    }

    pub(super) async fn stopped(&mut self, id: u64) -> Error {
        soon(self.nodes.remove(&id).unwrap().stopped()).await
    }

    pub(super) fn isolate(&self, id: u64) {
        self.nodes.keys().for_each(|other| self.network.disconnect(NodeId(id), NodeId(*other)));
    }

    pub(super) fn reconnect(&self, id: u64) {
        self.nodes.keys().for_each(|other| self.network.reconnect(NodeId(id), NodeId(*other)));
    }

    /// The leader of three members, and its followers.
    pub(super) fn roles(&self) -> [u64; 3] {
        let leader = *self.nodes.iter().find(|(_, node)| node.is_leader()).unwrap().0;
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    pub(super) async fn write(&self, at: u64, count: u64) {
        for _ in 0..count {
            write_next(&self[at], &self.written).await.unwrap();
        }
    }

    /// Writes until the result is awaited, or up to the first error.
    pub(super) fn keep_writing(&self, at: u64, pause: Duration) -> impl Future<Output = Result<(), Error>> + use<> {
        let node = self[at].clone();
        let written = Arc::clone(&self.written);
        let (running, end) = oneshot::channel::<()>();
        let writer = tokio::spawn(async move {
            while !running.is_closed() {
                write_next(&node, &written).await?;
                if !pause.is_zero() {
                    sleep(pause).await;
                }
            }
            Ok(())
        });
        async move {
            drop(end);
            writer.await.unwrap()
        }
    }

    /// Every running member has exactly the acknowledged numbers.
    pub(super) async fn check(&self) {
        let written: Vec<u64> = (1..=*self.written.lock()).collect();
        for (id, node) in &self.nodes {
            assert_eq!(node.read(|list| list.numbers.clone()).await.unwrap(), written, "member {id}");
        }
    }
}

impl Index<u64> for Group {
    type Output = RaftNode<List>;

    fn index(&self, id: u64) -> &RaftNode<List> {
        &self.nodes[&id]
    }
}

async fn write_next(node: &RaftNode<List>, written: &Mutex<u64>) -> Result<(), Error> {
    let next = *written.lock() + 1;
    assert_eq!(node.append_entry(Command::Push(next)).await? as u64, next);
    *written.lock() = next;
    Ok(())
}

pub(super) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(TEST_TIMEOUT, future).await.expect("an end")
}

pub(super) async fn until(holds: impl Fn() -> bool) {
    soon(async {
        while !holds() {
            pass(1).await;
        }
    })
    .await;
}

/// Lets virtual time pass, in a test with `start_paused`.
pub(super) async fn pass(milliseconds: u64) {
    sleep(Duration::from_millis(milliseconds)).await;
}

#[track_caller]
pub(super) fn assert_error(error: &Error, kind: ErrorKind, words: &str) {
    assert!(error.kind() == kind && error.to_string().contains(words), "{error:?}");
}

/// Only turns a hang into a failure. In real time, it is also the request timeout.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(200);

/// So many writes make every log drop the earlier entries.
pub(super) const MANY: u64 = 50;

/// Within so many milliseconds, a log that is too long is compacted.
pub(super) const COMPACTION: u64 = 200;
