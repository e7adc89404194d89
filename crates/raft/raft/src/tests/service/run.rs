//! Runs a workload in virtual time, and records what its callers see.

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_transport::internal::{HookedTransport, TransportHooks};
use blockraft_transport::{Binding, NetworkPathStatus, PeerStatus, SendError, Transport, TransportOpener};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::error::ErrorKind;
use crate::storage::delays::StorageWorkKind;
use crate::tests::group::{Group, soon, until};
use crate::tests::list::Command;
use crate::tests::service::workload::{Load, Member, TASK_PERIOD, Workload, pick};

/// What happened under one load, once it had settled.
#[derive(Clone, Debug)]
pub(super) struct Period {
    pub(super) load: Load,
    pub(super) seconds: f64,
    pub(super) calls: Vec<Outcome>,
    /// The index of the initial leader.
    pub(super) leader: usize,
    pub(super) elections: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Outcome {
    /// The index in [`Workload::members`].
    pub(super) member: usize,
    pub(super) commands: usize,
    pub(super) result: Result<(), ErrorKind>,
}

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) periods: Vec<Period>,
    /// The seconds from the leader's stop to the next successful write. `None` if no majority is left.
    pub(super) outage: Option<f64>,
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
pub(super) async fn run(workload: &Workload, rng: &mut StdRng) -> Record {
    let mut group = start(workload).await;
    let mut periods = Vec::new();
    for load in workload.loads {
        sleep(seconds(workload.pause)).await;
        let mut settling = offer(&group, workload, load, SETTLING_TIMEOUTS, rng).await;
        settling.detach_all();
        let leader = leader(&group).await;
        let term = group[1].current_term();
        let calls = offer(&group, workload, load, MEASURED_TIMEOUTS, rng).await;
        let elections = group[1].current_term().0 - term.0;
        periods.push((load, calls, leader as usize - 1, elections));
    }
    // The calls of the measured period end before the stop, and these keep up the load until then.
    offer(&group, workload, workload.loads[1], 1.2, rng).await.detach_all();
    let outage = if workload.members.len() >= 3 { Some(stop_leader(&mut group, workload).await) } else { None };
    let mut record = Record { periods: Vec::new(), outage };
    for (load, calls, leader, elections) in periods {
        let seconds = MEASURED_TIMEOUTS * workload.timeout;
        record.periods.push(Period { load, seconds, calls: calls.join_all().await, leader, elections });
    }
    record
}

async fn start(workload: &Workload) -> Group {
    let mut group = Group::planned(workload.members.len() as u64);
    let heartbeat = Duration::from_millis((workload.heartbeat * 1e3).round() as u64);
    group.config = RaftConfig::default()
        .with_request_timeout(seconds(workload.timeout))
        .with_heartbeat_interval(heartbeat)
        .with_election_timeout_min(4 * heartbeat)
        .with_election_timeout_max(8 * heartbeat);
    for (id, Member { fixed, per_command, delay, .. }) in (1..).zip(workload.members.clone()) {
        let blocked_until = Arc::new(Mutex::new(Instant::now()));
        let blocked = Arc::clone(&blocked_until);
        group.storages.entry(id).or_default().delay_work(move |work| {
            let commands = if let StorageWorkKind::Apply(commands) = work { commands } else { 0 };
            sleep_until(Instant::now().max(*blocked.lock()) + seconds(fixed + per_command * commands as f64))
        });
        let network = group.network.clone();
        let open = move |binding: Binding| async move { Ok(delayed(network.open(binding).await?, seconds(delay))) };
        group.start_with(id, |builder| builder.transport(open)).await.unwrap();
        let node = group[id].clone();
        let task = workload.leader_task;
        let period = TASK_PERIOD * workload.timeout;
        tokio::spawn(async move {
            loop {
                sleep(seconds(period)).await;
                if node.is_leader() {
                    *blocked_until.lock() = Instant::now() + seconds(task);
                }
            }
        });
    }
    for node in group.nodes.values() {
        soon(node.wait_for(|_| Some(()))).await.unwrap();
    }
    group
}

/// Starts calls for so many request timeouts, whatever becomes of the earlier ones.
async fn offer(group: &Group, workload: &Workload, load: Load, timeouts: f64, rng: &mut StdRng) -> JoinSet<Outcome> {
    let began = Instant::now();
    let end = timeouts * workload.timeout;
    let mut calls = JoinSet::new();
    let mut due = 0.0;
    let mut credits = vec![0.0; workload.members.len()];
    while due < end {
        let arrival = workload.burst_period.map_or(due, |period| (due / period).floor() * period);
        sleep_until(began + seconds(arrival)).await;
        let commands = pick(rng, &workload.call_sizes);
        // The member that is furthest below its share takes the call.
        credits.iter_mut().zip(&workload.members).for_each(|(credit, to)| *credit += to.share * commands as f64);
        let member = (0..credits.len()).max_by(|a, b| f64::total_cmp(&credits[*a], &credits[*b])).unwrap();
        credits[member] -= commands as f64;
        let node = group[member as u64 + 1].clone();
        calls.spawn(async move {
            let result = node.append_entries((0..commands).map(|_| Command::Since(0))).await;
            Outcome { member, commands, result: result.map(drop).map_err(|error| error.kind()) }
        });
        due += commands as f64 / workload.offered(load) * rng.random_range(0.5..1.5);
    }
    sleep_until(began + seconds(end)).await;
    calls
}

async fn leader(group: &Group) -> u64 {
    let leader = || group.nodes.iter().find(|(_, node)| node.is_leader()).map(|(id, _)| *id);
    until(|| leader().is_some()).await;
    leader().unwrap()
}

/// Returns the seconds until a write succeeds at any other member.
async fn stop_leader(group: &mut Group, workload: &Workload) -> f64 {
    let leader = leader(group).await;
    let mut writers = JoinSet::new();
    let began = Instant::now();
    if workload.crashes {
        group.crash(leader).await;
    } else {
        group.shut_down(leader).await;
    }
    for node in group.nodes.clone().into_values() {
        let pause = seconds(workload.timeout / 20.0);
        writers.spawn(async move {
            while node.append_entry(Command::Since(0)).await.is_err() {
                sleep(pause).await;
            }
        });
    }
    let _written_or_too_late = tokio::time::timeout(seconds(3.0 * workload.timeout), writers.join_next()).await;
    began.elapsed().as_secs_f64()
}

/// A transport whose frames all take the same time.
#[derive(Debug)]
struct Delayed {
    inner: Arc<dyn Transport>,
    delay: Duration,
    under_way: mpsc::UnboundedSender<(Instant, NodeId, Bytes)>,
}

fn delayed(inner: Arc<dyn Transport>, delay: Duration) -> Arc<HookedTransport<Delayed>> {
    let (under_way, mut frames) = mpsc::unbounded_channel();
    let sender = Arc::clone(&inner);
    tokio::spawn(async move {
        while let Some((arrival, to, frame)) = frames.recv().await {
            sleep_until(arrival).await;
            let _lost = sender.send(to, frame);
        }
    });
    Arc::new(HookedTransport(Delayed { inner, delay, under_way }))
}

impl TransportHooks for Delayed {
    fn inner(&self) -> &dyn Transport {
        &*self.inner
    }

    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        let _runtime_has_ended = self.under_way.send((Instant::now() + self.delay, to, frame));
        Ok(())
    }

    /// Like QUIC, it measures the round trip.
    fn peers(&self) -> Vec<PeerStatus> {
        let mut peers = self.inner.peers();
        let path = NetworkPathStatus { round_trip: 2 * self.delay, mtu_bytes: 1_200 };
        peers.iter_mut().for_each(|peer| peer.path = peer.connected.map(|_| path));
        peers
    }

    fn exchanges_versions(&self) -> bool {
        self.inner.exchanges_versions()
    }
}

fn seconds(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

pub(super) const SETTLING_TIMEOUTS: f64 = 3.0;
pub(super) const MEASURED_TIMEOUTS: f64 = 6.0;
