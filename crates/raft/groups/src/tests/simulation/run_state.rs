//! The hosts of a simulation run, their members, and their faults. The runtime has `start_paused`, so waits take no time.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use blockraft_raft::internal::ScopedTasks;
use blockraft_raft::{ErrorKind, MemoryStorage, RaftConfig, RaftNode};
use blockraft_transport::{Network, Transport, TransportFaultRates};
use blockraft_types::NodeId;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use crate::host::{Host, HostId};
use crate::tests::line::{LAN, Speed, address, start_host};
use crate::tests::simulation::ledger::{Ledger, Replica};

/// An injected bug, which a check must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sabotage {
    LoseTombstones,
    IgnorePriorities,
    LoseStorages,
    AcknowledgeEarly,
}

pub(crate) struct RunState {
    pub(crate) tasks: ScopedTasks,
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) members: Mutex<BTreeMap<MemberName, Member>>,
    processes: Mutex<BTreeMap<HostId, Process>>,
    network: Network,
    directory: TempDir,
    config: RaftConfig,
    began: Instant,
    rng: Mutex<StdRng>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    failures: mpsc::UnboundedSender<String>,
}

pub(crate) type MemberName = (&'static str, NodeId);

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) host: HostId,
    pub(crate) priority: i32,
    pub(crate) stage: Stage,
    pub(crate) ledger: Ledger,
    pub(crate) storage: MemoryStorage,
    pub(crate) node: Option<RaftNode<Replica>>,
    /// The members that its start removes by a forced recovery.
    pub(crate) lost: Vec<NodeId>,
    /// Whether a start or a run has ended with `Removed`.
    pub(crate) knows_its_removal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Wanted,
    /// The member may stop.
    Leaving,
    Deleted,
}

/// One run of a host, until its crash.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) host: Host,
    crashed: CancellationToken,
}

impl RunState {
    pub(crate) fn new(
        seed: u64,
        sabotage: Option<Sabotage>,
        tasks: ScopedTasks,
        failures: mpsc::UnboundedSender<String>,
    ) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let config = RaftConfig::default().with_max_log_entries(rng.random_range(2..40));
        Self {
            tasks,
            sabotage,
            members: Mutex::default(),
            processes: Mutex::default(),
            network: Network::new(),
            directory: TempDir::new().unwrap(),
            config: config.with_request_timeout(Duration::from_secs(2)),
            began: Instant::now(),
            rng: Mutex::new(rng),
            counts: Mutex::default(),
            failures,
        }
    }

    pub(crate) fn start_hosts_and_faults(self: &Arc<Self>) {
        for id in HOSTS {
            self.tasks.spawn(Arc::clone(self).run_host(id));
        }
        self.tasks.spawn(Arc::clone(self).make_faults());
    }

    async fn run_host(self: Arc<Self>, id: HostId) {
        loop {
            let speed = Speed { delay: Duration::from_millis(self.draw(0..15)), ..LAN };
            let (host, line) =
                start_host(&self.network, self.directory.path(), id, speed, self.draw(0..u64::MAX)).await;
            let crashed = CancellationToken::new();
            self.processes.lock().insert(id, Process { host: host.clone(), crashed: crashed.clone() });
            // As a program with an outdated configuration would, the host also tries its deleted members.
            let stored = host.groups();
            let names = Vec::from_iter(self.members.lock().iter().filter_map(|(name @ (group, node), member)| {
                let is_stored = stored.contains(&((*group).to_owned(), *node));
                (member.host == id && (is_stored || member.stage == Stage::Deleted)).then_some(*name)
            }));
            for name in names {
                self.start_member(name).await;
            }
            drop(host);
            let rate = |limit| (self.draw(0..2) * self.draw(0..limit)) as u16;
            line.faulty.set_faults(TransportFaultRates {
                frames_dropped_per_mille: rate(40),
                frames_duplicated_per_mille: rate(60),
                frames_delayed_per_mille: rate(60),
                bulks_refused_per_mille: rate(100),
                bulks_lost_per_mille: rate(100),
            });
            if crashed.run_until_cancelled(self.until_faults_end()).await.is_some() {
                line.faulty.set_faults(TransportFaultRates::default());
                line.faulty.release();
                crashed.cancelled().await;
            }
            line.faulty.close().await;
            *self.counts.lock().entry("trace").or_default() ^= *line.trace.lock();
            self.wait(1..1_500).await;
            self.damage_disk(id);
        }
    }

    fn damage_disk(&self, id: HostId) {
        if self.sabotage == Some(Sabotage::LoseTombstones) {
            let paths =
                fs::read_dir(self.directory.path().join(id.0.to_string())).unwrap().map(|it| it.unwrap().path());
            paths
                .filter(|path| path.to_string_lossy().contains("-deleted-"))
                .for_each(|it| fs::remove_dir(it).unwrap());
        }
    }

    async fn make_faults(self: Arc<Self>) {
        while self.has_faults() {
            let one = self.pick(&HOSTS);
            let pair = [one, self.pick(&HOSTS)].map(|host| NodeId(host.0));
            match self.draw(0..4) {
                0 | 1 => self.crash(one),
                2 => self.network.cut(pair[0], pair[1]),
                _ => self.network.disconnect(pair[0], pair[1]),
            }
            let simulation = Arc::clone(&self);
            self.tasks.spawn(async move {
                simulation.wait(1..2_000).await;
                simulation.network.heal(pair[0], pair[1]);
                simulation.network.reconnect(pair[0], pair[1]);
            });
            self.wait(1..800).await;
        }
        if self.sabotage == Some(Sabotage::LoseStorages) {
            HOSTS.into_iter().for_each(|host| self.crash(host));
            self.members.lock().values_mut().for_each(|member| member.storage = MemoryStorage::new());
        }
    }

    fn crash(&self, host: HostId) {
        let Some(process) = self.processes.lock().remove(&host) else { return };
        process.crashed.cancel();
        self.members.lock().values_mut().filter(|member| member.host == host).for_each(|member| member.node = None);
        self.count("crashes");
    }

    /// Waits until the host runs.
    pub(crate) async fn process(&self, host: HostId) -> Process {
        loop {
            if let Some(process) = self.processes.lock().get(&host) {
                return process.clone();
            }
            self.wait(20..21).await;
        }
    }

    /// Returns once the host has stored or refused the member.
    pub(crate) async fn start_member(self: &Arc<Self>, name @ (group, id): MemberName) {
        let Member { host, priority, stage, ledger, storage, lost, .. } = self.member(name);
        let process = self.process(host).await;
        let group_slot = match (process.host.group(group, id).await, stage) {
            (Err(Error::Deleted { .. }), Stage::Deleted) => return self.count("refused"),
            (Ok(group_slot), Stage::Wanted | Stage::Leaving) => group_slot,
            (Ok(_), Stage::Deleted) => return self.fail(format!("the deleted member {name:?} has started again")),
            (Err(Error::InUse { .. } | Error::OtherMember { .. }), Stage::Deleted) => return,
            (Err(error), _) => return self.fail(format!("{name:?} doesn't start: {error:?}")),
        };
        let mut listed = BTreeMap::from_iter(self.wanted(group).into_iter().map(|(id, member)| (id, member.host)));
        listed.insert(id, host);
        let list = Vec::from_iter(listed.iter().map(|(id, host)| format!("{id}={}", address(*host)))).join(",");
        let builder =
            RaftNode::builder(id, Replica { simulation: Arc::downgrade(self), group, ledger, applied: Vec::new() })
                .members(list)
                .config(self.config)
                .leader_priority(if self.sabotage == Some(Sabotage::IgnorePriorities) { 0 } else { priority })
                .in_memory(&storage)
                .transport(group_slot);
        let builder = if lost.is_empty() { builder } else { builder.force_recovery(lost) };
        let simulation = Arc::clone(self);
        let crashed = process.crashed.clone();
        self.spawn_in(&process.crashed, async move {
            let rng = StdRng::seed_from_u64(simulation.draw(0..u64::MAX));
            let reason = match builder.start_with(rng, |task| simulation.spawn_in(&crashed, task)).await {
                Ok(node) => {
                    simulation.change(name, |member| member.node = Some(node.clone()));
                    node.stopped().await
                }
                Err(reason) => reason,
            };
            simulation.change(name, |member| member.knows_its_removal |= reason.kind() == ErrorKind::Removed);
            let has_left = matches!(reason.kind(), ErrorKind::Removed | ErrorKind::Stopped | ErrorKind::Invalid);
            if !has_left || simulation.member(name).stage == Stage::Wanted {
                simulation.fail(format!("{name:?} has stopped: {reason:?}"));
            }
        });
    }

    fn spawn_in(&self, crashed: &CancellationToken, task: impl Future<Output = ()> + Send + 'static) {
        let crashed = crashed.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = crashed.cancelled() => {}
                () = task => {}
            }
        });
    }

    pub(crate) fn member(&self, name: MemberName) -> Member {
        self.members.lock()[&name].clone()
    }

    pub(crate) fn change(&self, name: MemberName, change: impl FnOnce(&mut Member)) {
        change(self.members.lock().get_mut(&name).unwrap());
    }

    pub(crate) fn wanted(&self, group: &str) -> Vec<(NodeId, Member)> {
        let members = self.members.lock();
        let wanted = members.iter().filter(|((of, _), member)| *of == group && member.stage == Stage::Wanted);
        wanted.map(|((_, id), member)| (*id, member.clone())).collect()
    }

    pub(crate) fn has_faults(&self) -> bool {
        self.began.elapsed() < FAULT_TIME
    }

    pub(crate) async fn until_faults_end(&self) {
        sleep_until(self.began + FAULT_TIME).await;
    }

    pub(crate) fn draw(&self, range: Range<u64>) -> u64 {
        self.rng.lock().random_range(range)
    }

    pub(crate) fn pick<T: Clone>(&self, all: &[T]) -> T {
        all[self.draw(0..all.len() as u64) as usize].clone()
    }

    pub(crate) async fn wait(&self, milliseconds: Range<u64>) {
        sleep(Duration::from_millis(self.draw(milliseconds))).await;
    }

    pub(crate) fn count(&self, event: &'static str) {
        *self.counts.lock().entry(event).or_default() += 1;
    }

    pub(crate) fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.counts.lock().clone()
    }

    pub(crate) fn fail(&self, failure: String) {
        let _only_the_first_counts = self.failures.send(format!("at {:?}: {failure}", self.began.elapsed()));
    }

    pub(crate) fn describe(&self) -> String {
        let describe = |(name, Member { host, priority, stage, node, .. }): (&MemberName, &Member)| {
            format!("  {name:?} on {host:?}, priority {priority}, {stage:?}: {node:?}\n")
        };
        self.members.lock().iter().map(describe).collect()
    }
}

pub(crate) const HOSTS: [HostId; 5] = [HostId(1), HostId(2), HostId(3), HostId(4), HostId(5)];

const FAULT_TIME: Duration = Duration::from_secs(10);
