//! The faults of a scenario, with their checks. Each begins with a healthy cluster, and returns `None` after a violation.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{BlockStore, Lookup, MemoryStore, Multihash};
use blockraft_node_core::member::forced_recovery::StoppedMember;
use blockraft_peers::known_members::ExitReason;
use blockraft_protocol::health::{CanStopDecision, can_stop, committed};
use tokio::time::{Instant, sleep};

use crate::coverage::CoveragePoint;
use crate::fault::{Fault, Faults};
use crate::invariant::Invariant;
use crate::node_index::{CLUSTER, GROUP, genesis, incarnation, node_at};
use crate::scenario::cluster::{Cluster, POLL_INTERVAL};
use crate::scenario::server::Disks;

/// Members lose blocks while they are down, up to all copies but one. Then an operator asks to stop a member.
pub(super) async fn lose_blocks(cluster: &mut Cluster, without: Faults) -> Option<()> {
    let intact = cluster.any_node_index();
    let applied = cluster.on(intact, async |_, node| node.status().catalog.position.index).await?;
    let acknowledged = cluster.record.borrow().acknowledged.clone();
    let (share, mut lost) = (cluster.record.borrow_mut().rng.between(100, 1_000), Vec::new());
    for (&name, &index) in &acknowledged {
        if index <= applied && cluster.permille(share) && has(&cluster.disks[intact], name).await {
            lost.push(name);
        }
    }
    let is_everywhere = cluster.permille(600);
    let damaged =
        cluster.node_indices().filter(|node_index| *node_index != intact && (is_everywhere || cluster.permille(500)));
    let damaged: Vec<usize> = damaged.collect();
    for node_index in &damaged {
        cluster.stop(*node_index);
        cluster.record.borrow_mut().strike(Fault::LostBlocks, *node_index);
        cluster.disks[*node_index].blocks.delete_many(&lost).await.expect("the store is open");
    }
    // Slow repairs leave time for a wrong response.
    cluster.links.lock().bulk_time = cluster.millis(0, 3_000);
    for node_index in &damaged {
        sleep(cluster.millis(0, 500)).await;
        cluster.start(*node_index);
    }
    disturb(cluster, without);
    let node_index = if cluster.permille(700) { intact } else { cluster.any_node_index() };
    stop_if_allowed(cluster, node_index).await?;

    cluster.heal().await?;
    for (node_index, name) in damaged.iter().flat_map(|node_index| lost.iter().map(move |name| (*node_index, *name))) {
        // A healthy member may be a few entries behind, and stores their blocks before it applies them.
        let applied = cluster.on(node_index, async |_, node| node.status().catalog.position.index).await?;
        // The log may still hold the only copy of a small block.
        let copy = cluster.disks[intact].blocks.get(name).await;
        let is_large = matches!(copy, Ok(Lookup::Present(block)) if block.bytes().len() > INLINE_BYTES_MAX);
        if acknowledged[&name] <= applied && is_large && !has(&cluster.disks[node_index], name).await {
            let what = format!("the cluster is called healthy, and node {} still lacks {name}", node_index + 1);
            cluster.record.borrow_mut().violate(Invariant::NothingLost, what);
            return None;
        }
    }
    Some(())
}

async fn has(disks: &Disks, name: Multihash) -> bool {
    matches!(disks.blocks.get(name).await, Ok(Lookup::Present(_)))
}

/// Sometimes stops a member, and sometimes cuts links.
fn disturb(cluster: &mut Cluster, without: Faults) {
    if cluster.permille(250) && !without.has(Fault::PowerCut) {
        let node_index = cluster.any_node_index();
        cluster.record.borrow_mut().strike(Fault::PowerCut, node_index);
        cluster.stop(node_index);
    }
    while cluster.permille(300) && !without.has(Fault::Partition) {
        let one = cluster.any_node_index();
        let other = cluster.any_node_index();
        cluster.record.borrow_mut().strike(Fault::Partition, one);
        cluster.links.lock().cut(node_at(one), node_at(other));
    }
}

/// Asks for a while, as `members can-stop --wait` does, and stops the member at the first yes.
async fn stop_if_allowed(cluster: &mut Cluster, node_index: usize) -> Option<()> {
    let deadline = Instant::now() + ASKING_TIME;
    let mut first_commit = None;
    loop {
        let seen = cluster.observe(cluster.any_node_index()).await.unwrap_or_default();
        first_commit = first_commit.or_else(|| committed(&seen));
        let verdict = can_stop(&seen, node_at(node_index), first_commit.unwrap_or_default());
        cluster.record.borrow_mut().say(format_args!("can node {} stop? {verdict:?}", node_index + 1));
        if verdict == CanStopDecision::Yes {
            break;
        }
        if Instant::now() >= deadline {
            cluster.record.borrow_mut().coverage.push(CoveragePoint::StopRefused);
            return Some(());
        }
        sleep(POLL_INTERVAL).await;
    }
    cluster.stop(node_index);
    cluster.links.lock().bulk_time = Duration::ZERO;
    cluster.record.borrow_mut().coverage.push(CoveragePoint::StopAllowed);
    let mut names = Vec::from_iter(cluster.record.borrow().acknowledged.keys().copied());
    let failure = |what| format!("node {} was allowed to stop, and without it {what}", node_index + 1);
    let invariant = Invariant::AllowedStopIsSafe;
    cluster.expect(invariant, &failure("no write succeeds"), async || cluster.is_writable().await).await?;
    cluster.expect(invariant, &failure("a block can't be read"), async || cluster.serves(&mut names).await).await
}

/// A second process starts on a copy of a running member's disks, at another address.
pub(super) async fn start_clone(cluster: &Cluster) -> Option<()> {
    let node_index = cluster.any_node_index();
    let disks = &cluster.disks[node_index];
    let blocks = MemoryStore::new();
    let mut after = None;
    loop {
        let page = disks.blocks.list(after, 100).await.expect("the store is open");
        for listed in &page.entries {
            if let Ok(Lookup::Present(block)) = disks.blocks.get(listed.multihash).await {
                blocks.put_many(&[block]).await.expect("the store has no limit");
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let copy =
        Disks { log: disks.log.copy(), table: disks.table.copy(), blocks: Arc::new(blocks), fence: Arc::default() };
    // The copy is current, or lacks the latest entries.
    sleep(SETTLING_TIME * u32::from(cluster.permille(500))).await;
    cluster.record.borrow_mut().strike(Fault::Clone, node_index);
    let clone = cluster.launch(node_index, &copy);
    let has_exited = async || matches!(clone.exit.get(), Some(ExitReason::Superseded { .. }));
    cluster
        .expect(Invariant::CloneExits, &format!("a clone of node {} keeps running", node_index + 1), has_exited)
        .await?;
    sleep(SETTLING_TIME).await;
    let works = async || cluster.on(node_index, async |server, node| server.write(node).await).await == Some(true);
    cluster.expect(Invariant::CloneExits, &format!("node {} doesn't survive its clone", node_index + 1), works).await
}

/// A forced recovery removes all members but one. They return as a majority, or have never stopped.
pub(super) async fn return_old_majority(cluster: &mut Cluster) -> Option<()> {
    let survivor = cluster.any_node_index();
    let old: Vec<usize> = cluster.node_indices().filter(|node_index| *node_index != survivor).collect();
    cluster.record.borrow_mut().strike(Fault::OldMajority, survivor);
    cluster.stop(survivor);
    let keep_running = cluster.permille(300);
    for node_index in &old {
        cluster.links.lock().cut(node_at(survivor), node_at(*node_index));
        if !keep_running {
            cluster.stop(*node_index);
        }
    }
    let disks = cluster.disks[survivor].clone();
    let genesis = genesis(cluster.disks.len());
    let node = node_at(survivor);
    let incarnation = incarnation(survivor);
    let table = Arc::new(disks.table);
    let stopped = StoppedMember { cluster: CLUSTER, node, incarnation, group: GROUP, genesis: &genesis, table };
    let lost: BTreeSet<_> = old.iter().copied().map(node_at).collect();
    if let Err(error) = stopped.recover(&mut disks.log.open(), &*disks.blocks, &lost).await {
        cluster.record.borrow_mut().violate(Invariant::Starts, format!("the recovery of node {node} fails: {error:?}"));
        return None;
    }
    cluster.start(survivor);
    let check_progress = async |cluster: &Cluster| {
        let works = async || cluster.on(survivor, async |server, node| server.write(node).await).await == Some(true);
        cluster.expect(Invariant::Progress, "the recovered node acknowledges no write", works).await
    };
    check_progress(cluster).await?;

    // The old members reach the survivor at their start, or after they have had time to elect a leader.
    if cluster.permille(500) {
        cluster.links.lock().heal();
    }
    for node_index in &old {
        cluster.start(*node_index);
        sleep(cluster.millis(0, 2_000)).await;
    }
    cluster.links.lock().heal();
    let servers = || old.iter().flat_map(|node_index| &cluster.servers[*node_index]);
    let have_heard = async || servers().all(|server| server.has_heard_of_removal());
    cluster.expect(Invariant::RemovedAcknowledgesNothing, "a removed member isn't told so", have_heard).await?;
    sleep(cluster.millis(2_000, 6_000)).await;
    check_progress(cluster).await?;

    if cluster.permille(500) {
        outlast_survivor(cluster, survivor, &old).await?;
    }
    Some(())
}

/// The survivor stops, and the fenced members restart. Sometimes an operator then lifts their fences.
async fn outlast_survivor(cluster: &mut Cluster, survivor: usize, old: &[usize]) -> Option<()> {
    cluster.stop(survivor);
    for node_index in old {
        if cluster.permille(800) {
            cluster.stop(*node_index);
        }
        cluster.start(*node_index);
    }
    // The clients keep writing, and every acknowledgement is a violation.
    let longest = if cluster.permille(200) { 60_000 } else { 6_000 };
    sleep(cluster.millis(3_000, longest)).await;

    if cluster.permille(400) {
        for node_index in old {
            cluster.stop(*node_index);
            cluster.disks[*node_index].fence = Arc::default();
            cluster.start(*node_index);
        }
        let what = "the old majority acknowledges no write after its fences were lifted";
        cluster.expect(Invariant::Progress, what, async || cluster.is_writable().await).await?;
        cluster.record.borrow_mut().coverage.push(CoveragePoint::RecoveryUndone);
    }
    Some(())
}

const ASKING_TIME: Duration = Duration::from_secs(8);

const SETTLING_TIME: Duration = Duration::from_secs(2);

/// The default of the setting `inline_bytes_max`.
const INLINE_BYTES_MAX: usize = 4 << 10;
