//! The faults of a scenario, with their checks. Each begins with a healthy cluster, and returns `None` after a violation.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{BlockStore, Lookup, MemoryStore, Multihash};
use blockraft_node_core::member::forced_recovery::StoppedMember;
use blockraft_peers::known_members::ExitReason;
use blockraft_protocol::health::{StopVerdict, can_stop, committed};
use tokio::time::{Instant, sleep};

use crate::fault::{Fault, Faults};
use crate::invariant::Invariant;
use crate::coverage::CoveragePoint;
use crate::node_index::{CLUSTER, GROUP, genesis, incarnation, node_at};
use crate::scenario::cluster::{Cluster, POLL_INTERVAL};
use crate::scenario::server::Disks;

/// Members lose blocks while they are down, up to all copies but one. Then an operator asks to stop a member.
pub(super) async fn lose_blocks(cluster: &mut Cluster, without: Faults) -> Option<()> {
    let intact = cluster.any_place();
    let applied = cluster.on(intact, async |_, node| node.status().catalog.position.index).await?;
    let acknowledged = cluster.record.borrow().acknowledged.clone();
    let (share, mut lost) = (cluster.record.borrow_mut().chance.between(100, 1_000), Vec::new());
    for (&name, &index) in &acknowledged {
        if index <= applied && cluster.permille(share) && has(&cluster.disks[intact], name).await {
            lost.push(name);
        }
    }
    let is_everywhere = cluster.permille(600);
    let damaged = cluster.places().filter(|place| *place != intact && (is_everywhere || cluster.permille(500)));
    let damaged: Vec<usize> = damaged.collect();
    for place in &damaged {
        cluster.stop(*place);
        cluster.record.borrow_mut().strike(Fault::LostBlocks, *place);
        cluster.disks[*place].blocks.delete_many(&lost).await.expect("the store is open");
    }
    // Slow repairs leave time for a wrong answer.
    cluster.links.lock().bulk_time = cluster.millis(0, 3_000);
    for place in &damaged {
        sleep(cluster.millis(0, 500)).await;
        cluster.start(*place);
    }
    disturb(cluster, without);
    let place = if cluster.permille(700) { intact } else { cluster.any_place() };
    stop_if_allowed(cluster, place).await?;

    cluster.heal().await?;
    for (place, name) in damaged.iter().flat_map(|place| lost.iter().map(move |name| (*place, *name))) {
        // A healthy member may be a few entries behind, and stores their blocks before it applies them.
        let applied = cluster.on(place, async |_, node| node.status().catalog.position.index).await?;
        // The log may still hold the only copy of a small block.
        let copy = cluster.disks[intact].blocks.get(name).await;
        let is_large = matches!(copy, Ok(Lookup::Present(block)) if INLINE_BYTES_MAX < block.bytes().len());
        if acknowledged[&name] <= applied && is_large && !has(&cluster.disks[place], name).await {
            let what = format!("the cluster is called healthy, and node {} still lacks {name}", place + 1);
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
        let place = cluster.any_place();
        cluster.record.borrow_mut().strike(Fault::PowerCut, place);
        cluster.stop(place);
    }
    while cluster.permille(300) && !without.has(Fault::Partition) {
        let (one, other) = (cluster.any_place(), cluster.any_place());
        cluster.record.borrow_mut().strike(Fault::Partition, one);
        cluster.links.lock().cut(node_at(one), node_at(other));
    }
}

/// Asks for a while, as `members can-stop --wait` does, and stops the member at the first yes.
async fn stop_if_allowed(cluster: &mut Cluster, place: usize) -> Option<()> {
    let (deadline, mut first_commit) = (Instant::now() + ASKING_TIME, None);
    loop {
        let seen = cluster.observe(cluster.any_place()).await.unwrap_or_default();
        first_commit = first_commit.or_else(|| committed(&seen));
        let verdict = can_stop(&seen, node_at(place), first_commit.unwrap_or_default());
        cluster.record.borrow_mut().say(format_args!("can node {} stop? {verdict:?}", place + 1));
        if verdict == StopVerdict::Yes {
            break;
        }
        if deadline <= Instant::now() {
            cluster.record.borrow_mut().marks.push(CoveragePoint::StopRefused);
            return Some(());
        }
        sleep(POLL_INTERVAL).await;
    }
    cluster.stop(place);
    cluster.links.lock().bulk_time = Duration::ZERO;
    cluster.record.borrow_mut().marks.push(CoveragePoint::StopAllowed);
    let mut names = Vec::from_iter(cluster.record.borrow().acknowledged.keys().copied());
    let failure = |what| format!("node {} was allowed to stop, and without it {what}", place + 1);
    let law = Invariant::AllowedStopIsSafe;
    cluster.expect(law, &failure("no write succeeds"), async || cluster.is_writable().await).await?;
    cluster.expect(law, &failure("a block can't be read"), async || cluster.serves(&mut names).await).await
}

/// A second process starts on a copy of a running member's disks, at another address.
pub(super) async fn start_clone(cluster: &Cluster) -> Option<()> {
    let place = cluster.any_place();
    let (disks, blocks) = (&cluster.disks[place], MemoryStore::new());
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
    cluster.record.borrow_mut().strike(Fault::Clone, place);
    let clone = cluster.launch(place, &copy);
    let has_exited = async || matches!(clone.exit.get(), Some(ExitReason::Superseded { .. }));
    cluster.expect(Invariant::CloneExits, &format!("a clone of node {} keeps running", place + 1), has_exited).await?;
    sleep(SETTLING_TIME).await;
    let works = async || cluster.on(place, async |server, node| server.write(node).await).await == Some(true);
    cluster.expect(Invariant::CloneExits, &format!("node {} doesn't survive its clone", place + 1), works).await
}

/// A forced recovery removes all members but one. They return as a majority, or have never stopped.
pub(super) async fn return_old_majority(cluster: &mut Cluster) -> Option<()> {
    let survivor = cluster.any_place();
    let old: Vec<usize> = cluster.places().filter(|place| *place != survivor).collect();
    cluster.record.borrow_mut().strike(Fault::OldMajority, survivor);
    cluster.stop(survivor);
    let keep_running = cluster.permille(300);
    for place in &old {
        cluster.links.lock().cut(node_at(survivor), node_at(*place));
        if !keep_running {
            cluster.stop(*place);
        }
    }
    let (disks, genesis) = (cluster.disks[survivor].clone(), genesis(cluster.disks.len()));
    let (node, incarnation, table) = (node_at(survivor), incarnation(survivor), Arc::new(disks.table));
    let stopped = StoppedMember { cluster: CLUSTER, node, incarnation, group: GROUP, genesis: &genesis, table };
    let lost: BTreeSet<_> = old.iter().copied().map(node_at).collect();
    if let Err(error) = stopped.recover(&mut disks.log.open(), &*disks.blocks, &lost).await {
        cluster.record.borrow_mut().violate(Invariant::Starts, format!("the recovery of node {node} fails: {error:?}"));
        return None;
    }
    cluster.start(survivor);
    let goes_on = async |cluster: &Cluster| {
        let works = async || cluster.on(survivor, async |server, node| server.write(node).await).await == Some(true);
        cluster.expect(Invariant::Progress, "the recovered node acknowledges no write", works).await
    };
    goes_on(cluster).await?;

    // The old members reach the survivor at their start, or after they have had time to elect a leader.
    if cluster.permille(500) {
        cluster.links.lock().heal();
    }
    for place in &old {
        cluster.start(*place);
        sleep(cluster.millis(0, 2_000)).await;
    }
    cluster.links.lock().heal();
    let servers = || old.iter().flat_map(|place| &cluster.servers[*place]);
    let have_heard = async || servers().all(|server| server.has_heard_of_removal());
    cluster.expect(Invariant::RemovedAcknowledgesNothing, "a removed member isn't told so", have_heard).await?;
    sleep(cluster.millis(2_000, 6_000)).await;
    goes_on(cluster).await?;

    if cluster.permille(500) {
        outlast_survivor(cluster, survivor, &old).await?;
    }
    Some(())
}

/// The survivor stops, and the fenced members restart. Sometimes an operator then lifts their fences.
async fn outlast_survivor(cluster: &mut Cluster, survivor: usize, old: &[usize]) -> Option<()> {
    cluster.stop(survivor);
    for place in old {
        if cluster.permille(800) {
            cluster.stop(*place);
        }
        cluster.start(*place);
    }
    // The clients keep writing, and every acknowledgement is a violation.
    let longest = if cluster.permille(200) { 60_000 } else { 6_000 };
    sleep(cluster.millis(3_000, longest)).await;

    if cluster.permille(400) {
        for place in old {
            cluster.stop(*place);
            cluster.disks[*place].fence = Arc::default();
            cluster.start(*place);
        }
        let what = "the old majority acknowledges no write after its fences were lifted";
        cluster.expect(Invariant::Progress, what, async || cluster.is_writable().await).await?;
        cluster.record.borrow_mut().marks.push(CoveragePoint::RecoveryUndone);
    }
    Some(())
}

const ASKING_TIME: Duration = Duration::from_secs(8);

const SETTLING_TIME: Duration = Duration::from_secs(2);

/// The default of the setting `inline_bytes_max`.
const INLINE_BYTES_MAX: usize = 4 << 10;
