//! The last phase of some runs with a bucket: the whole cluster shuts down, or starts again from old disks.

use core::cell::Cell;
use core::time::Duration;
use std::rc::Rc;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::tiering::{CommandPosition, TierPhase};
use blockraft_node::internal::simulation::{self, SimulatedProcess};
use blockraft_node::{BucketOperation, GcMode, GcPolicy, NodeConfig, Parts, TieringPolicy, WriteError, start};
use blockraft_objects::{MemoryObjectStore, ObjectStore};
use blockraft_transport::Network;
use blockraft_types::LogIndex;
use futures::FutureExt;
use tokio::time::sleep;

use crate::bucket::client::Opener;
use crate::bucket::objects::is_probe;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::invariant::{Invariant, Verdict, Violation, demand};
use crate::node_index::{index_of, node_at};
use crate::parameters::Span;
use crate::real::host::Host;
use crate::rng::SeededRng;
use crate::simulation::Simulation;

/// Draws a drill for a healed cluster whose members all run. Both drills rely on the node's fixed timeouts, so its clock
/// must run at normal speed.
pub(crate) fn run(simulation: &mut Simulation, timeout: u64) -> Result<(), Violation> {
    let members = simulation.env.oracle.membership().members();
    let hosts: Option<Vec<Host>> = members.map(|(node, _)| simulation.members[index_of(node)].host()).collect();
    let hosts = hosts.filter(|_| simulation.env.speed() == 1);
    let Some((hosts, bucket)) = hosts.zip(simulation.env.bucket.as_mut()) else { return Ok(()) };
    if !bucket.model.tier.as_ref().is_some_and(|tier| tier.phase == TierPhase::Attached && tier.history.is_some()) {
        return Ok(());
    }
    let mut rng = SeededRng::new(bucket.rng.draw(), 0);
    let policy = bucket.bucket_parameters.policy;
    match rng.below(4) {
        0 => {
            bucket.bucket_parameters.latency = Span { min: 1_000, max: rng.between(10_000, 150_000) };
            shut_down(simulation, &hosts, &mut rng)
        }
        1 => start_from_old_disks(simulation, &hosts, policy, timeout),
        _ => Ok(()),
    }
}

/// Stops all members at about the same time, amid puts and garbage collection. Each loses its power as soon as it has
/// saved to the bucket, which must then have every acknowledged put.
fn shut_down(simulation: &mut Simulation, hosts: &[Host], rng: &mut SeededRng) -> Result<(), Violation> {
    let acknowledged = Rc::<Cell<LogIndex>>::default();
    let mut stopping = Vec::new();
    let policy = GcPolicy { mode: GcMode::Continuous, grace: Duration::ZERO, blocks_per_second: 1 };
    for host in hosts {
        let node = host.node.clone();
        let delay = Duration::from_millis(rng.between(500, 3_000));
        node.set_gc_policy(policy);
        host.process.spawn(keep_putting(host.clone(), Rc::clone(&acknowledged)));
        let saving = host.process.spawn(async move {
            sleep(delay).await;
            node.save_to_bucket(SAVE_TIMEOUT).await
        });
        stopping.push((host.boot.node_index, saving));
    }
    let mut warnings = 0;
    while !stopping.is_empty() {
        simulation.run(simulation.env.now + POLL_MICROS, |_| false)?;
        stopping.retain_mut(|(node_index, saving)| {
            let Some(is_saved) = saving.now_or_never() else { return true };
            let has_quorum =
                simulation.env.oracle.membership().voters.keys().all(|it| !simulation.members[index_of(*it)].is_held);
            warnings += usize::from(has_quorum && matches!(is_saved, Ok(false)));
            simulation.members[*node_index].is_held = true;
            simulation.members[*node_index].cut_power(&mut simulation.env);
            false
        });
    }
    // On slow links, the time may not suffice even with all voters. The node then tells the operator.
    if warnings > 0 {
        return Ok(());
    }
    simulation.env.meet(CoveragePoint::SavedAtShutdown);
    let saved = saved(&simulation.env);
    let last = acknowledged.get();
    let what = || format!("a put was acknowledged at {last}, and the last restore point is at {saved}");
    conclude(simulation, demand(last <= saved, Invariant::ShutdownSavesWrites, what))
}

/// Copies the disks of all members, and lets the cluster save a newer state. Then a second cluster starts from those
/// disks, with a copy of the bucket. No peer can detect this rollback; only the bucket shows it.
fn start_from_old_disks(
    simulation: &mut Simulation,
    hosts: &[Host],
    policy: TieringPolicy,
    timeout: u64,
) -> Result<(), Violation> {
    let network = Network::new();
    let disks: Vec<_> =
        hosts.iter().map(|host| simulation.members[host.boot.node_index].copy_disks(&network)).collect();
    for (config, parts) in &disks {
        let peers = hosts.iter().map(|host| node_at(host.boot.node_index)).filter(|peer| *peer != config.identity.node);
        peers.for_each(|peer| parts.transport.set_peer(peer, Some(network.address())));
    }
    let acknowledged = Rc::<Cell<LogIndex>>::default();
    let deadline = simulation.env.now + timeout;
    let putting = hosts[0].process.spawn(keep_putting(hosts[0].clone(), Rc::clone(&acknowledged)));
    let is_put = simulation.run(deadline, |_| acknowledged.get() > LogIndex::ZERO)?;
    putting.abort();
    let is_saved = is_put && simulation.run(deadline, |simulation| acknowledged.get() <= saved(&simulation.env))?;
    conclude(simulation, demand(is_saved, Invariant::Progress, || "no restore point follows a put".to_owned()))?;

    let store = MemoryObjectStore::new();
    let mut keys = Vec::new();
    for (key, bytes) in simulation.env.bucket.iter().flat_map(|bucket| bucket.objects.all()) {
        store.put(key, bytes.clone()).now_or_never();
        keys.push(key.clone());
    }
    let mut verdict = hosts[0].process.spawn(async move {
        let process = SimulatedProcess::new(0);
        let nodes = disks.into_iter().map(|disks| process.spawn(run_old_node(disks, policy, store.clone())));
        let mut verdict = Ok(());
        for node in nodes.collect::<Vec<_>>() {
            verdict = verdict.and(node.await.unwrap_or(Ok(())));
        }
        process.crash();
        for key in keys.iter().filter(|key| !is_probe(key)) {
            let what = || format!("a cluster on old disks deletes {key}");
            demand(store.get(key, 0..1).await.is_ok(), Invariant::HistoriesKeepApart, what)?;
        }
        verdict
    });
    simulation.env.meet(CoveragePoint::StartedFromOldDisks);
    loop {
        simulation.run(simulation.env.now + POLL_MICROS, |_| false)?;
        if let Some(verdict) = (&mut verdict).now_or_never() {
            return conclude(simulation, verdict.unwrap_or(Ok(())));
        }
    }
}

/// Tries puts, which the node must refuse, and a purge, which sweeps the bucket without delay.
async fn run_old_node(
    (mut config, parts): (NodeConfig, Parts),
    policy: TieringPolicy,
    store: MemoryObjectStore,
) -> Verdict {
    config.driver.tick = Duration::from_millis(10);
    let id = config.identity.node;
    let node =
        start(config, parts).await.map_err(|error| (Invariant::Starts, format!("old disks of {id}: {error}")))?;
    node.set_cold_policy(policy);
    node.set_bucket_opener(Arc::new(Opener(Arc::new(store))));
    let mut is_refused = true;
    for number in 0..OLD_PUTS {
        is_refused &= node.put(Block::hash(HashCode::Sha2_256, format!("old {id} {number}"))).await.is_err();
    }
    drop(node.bucket(BucketOperation::Purge).await);
    // The others need this node for their quorum.
    simulation::spawn(async move { node.stopped().await });
    sleep(policy.beat * OLD_BEATS).await;
    demand(is_refused, Invariant::HistoriesKeepApart, || format!("node {id} acknowledges a put on old disks"))
}

async fn keep_putting(host: Host, acknowledged: Rc<Cell<LogIndex>>) {
    for number in 0_u64.. {
        match host.node.put(Block::hash(HashCode::Sha2_256, format!("{} {number}", host.boot.node_index))).await {
            Ok(written) => acknowledged.set(acknowledged.get().max(written.position.index)),
            Err(WriteError::Stopping) => return,
            Err(_) => {}
        }
        host.pause(PUT_PAUSE_MICROS).await;
    }
}

/// The entry up to which the bucket has the state.
fn saved(env: &Environment) -> LogIndex {
    env.bucket.as_ref().and_then(|it| it.model.tier.as_ref()).map_or(CommandPosition::ZERO, |tier| tier.saved()).index()
}

fn conclude(simulation: &Simulation, verdict: Verdict) -> Result<(), Violation> {
    verdict.map_err(|(invariant, what)| Violation { invariant, at: simulation.env.now, what })
}

/// As in the server.
const SAVE_TIMEOUT: Duration = Duration::from_secs(15);

const POLL_MICROS: u64 = 20_000;

const PUT_PAUSE_MICROS: u64 = 300_000;

/// Enough entries that the old log passes the ids of the newer packs.
const OLD_PUTS: usize = 30;

/// Enough for a checkpoint and a sweep.
const OLD_BEATS: u32 = 60;
