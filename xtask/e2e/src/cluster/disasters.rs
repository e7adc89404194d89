//! The faults that need an operator, each followed by its documented remedy.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::disk::{self, Disk};
use xtask::live::members::Members;
use xtask::live::wait;
use xtask::process;

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{first, unless};
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::RunState;
use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;
use crate::cluster::stops::{self, Health};
use crate::cluster::{operator, prefix};

/// Stops all members under load, together and then one by one, and restores the bucket each time. The restored nodes are
/// checked at the end, when the model knows all cases.
pub(crate) fn shut_down(run_state: &RunState, members: &mut Members, outcome: &mut Outcome) -> Result<()> {
    let node_indices = members.present();
    let violations = outcome.violations.len();
    for (name, at_once) in [("stopped-together", node_indices.len()), ("stopped-in-turn", 1)] {
        let_clients_work(run_state)?;
        for (wave, node_indices) in node_indices.chunks(at_once).enumerate() {
            let health = if wave == 0 { Health::Healthy } else { Health::Degraded };
            stops::stop(Some(run_state), members, node_indices, health, outcome)?;
        }
        if violations == outcome.violations.len() {
            run_state.records().shutdowns.push((name, Instant::now()));
            model_checker::restore(run_state, name, &[&run_state.bucket()])?;
        }
        members.start_all()?;
        run_state.ready()?;
    }
    Ok(())
}

/// Runs old copies of all data directories beside the newer bucket. Then the current directories return.
pub(crate) fn run_old_cluster(run_state: &RunState, members: &mut Members, outcome: &mut Outcome) -> Result<()> {
    let node_indices = members.present();
    let at = run_state.any()?;
    let copy = |node_index: &usize| run_state.dir.join(format!("old-node-{}", node_index + 1));
    node_indices.iter().for_each(|node_index| members.kill(*node_index));
    node_indices.iter().try_for_each(|node_index| operator::copy_dir(&members.data(*node_index), &copy(node_index)))?;
    members.start_all()?;
    run_state.ready()?;
    let_clients_work(run_state)?;
    // The model would reject what the copies respond.
    let _paused = run_state.pause_clients();
    // The first may have begun before the copy.
    (0..2).try_for_each(|_| checkpoint(run_state))?;
    stops::stop(Some(run_state), members, &node_indices, Health::Healthy, outcome)?;
    let before = prefix::list(run_state)?;
    node_indices.iter().try_for_each(|node_index| members.start_from(*node_index, copy(node_index)))?;
    let refused = eventually(|| {
        // Whether accepted or not, these requests must not lead to a delete.
        drop(at.cli("bucket purge --no-wait --timeout 5"));
        let stored = unless(REPLACED, at.store(&Dag::leaf(operator::unix_ms().to_string())))?;
        ensure!(stored.is_none() && at.ready().is_err(), "old copies of all members still serve clients");
        Ok(())
    });
    wait::pause(OLD_CLUSTER_TIME);
    node_indices.iter().for_each(|node_index| members.kill(*node_index));
    let deleted = &before - &prefix::list(run_state)?;
    ensure!(deleted.is_empty(), "old copies of all members deleted {deleted:?}");
    refused?;
    node_indices.iter().try_for_each(|node_index| fs::remove_dir_all(copy(node_index)))?;
    members.start_all()?;
    run_state.ready()
}

/// Deletes the newest catalog chunk, which a checkpoint must replace, and then a pack, which a scrub must get repacked.
pub(crate) fn lose_objects(run_state: &RunState) -> Result<()> {
    let at = run_state.any()?;
    // A purge could put the marker into one pack with evicted blocks, and no cluster survives that loss.
    let paused = run_state.pause_clients();
    eventually(|| at.cli("bucket purge"))?;
    checkpoint(run_state)?;
    let known = prefix::list(run_state)?;
    prefix::delete(
        run_state,
        known.iter().rfind(|key| key.contains("/catalogs/")).context("the bucket has no catalog")?,
    )?;
    let marker = marker(run_state, at.node - 1)?;
    checkpoint(run_state)?;
    ensure!(stops::is_saved(run_state, &marker)?, "the checkpoint after the loss of a chunk lacks a pin");

    let pack = || prefix::new_pack_with(run_state, &known, marker.bytes()).context("no pack has the pinned block");
    run_state.records().excuses = &["packs are damaged"];
    prefix::delete(run_state, &pack()?)?;
    drop(paused);
    eventually(|| at.cli("scrub"))?;
    eventually(|| {
        let status = first(at.cli("bucket status")?);
        ensure!(status["damaged_packs"] == 0, "the lost pack isn't repaired: {status}");
        pack()
    })?;
    checkpoint(run_state)?;
    run_state.records().excuses = &[];
    Ok(())
}

/// Removes a record from the catalog at `node_index`, lets the clients work during the alarm, and rebuilds the catalog.
pub(crate) fn raise_alarm(
    run_state: &RunState,
    stage: &mut Stage,
    node_index: usize,
    outcome: &mut Outcome,
) -> Result<()> {
    ensure!(stage.alarms().is_empty(), "a catalog was inconsistent before the injected damage");
    let at = run_state.any()?;
    let members = &mut stage.members;
    // If the member fell behind, a snapshot would undo the damage.
    let paused = run_state.pause_clients();
    let multihash = marker(run_state, node_index)?.root.hash().to_bytes();
    stops::stop(Some(run_state), members, &[node_index], Health::Healthy, outcome)?;
    let mut damage = Command::new(members.loader().program);
    damage.arg(DAMAGE_COMMAND).arg(members.data(node_index).join("catalog")).args(multihash.iter().map(u8::to_string));
    process::capture(&mut damage)?;
    members.start(node_index)?;
    run_state.ready()?;
    eventually(|| {
        let has_failed = at.run("scrub --holds", &[]).is_err();
        ensure!(has_failed && members.output(node_index).contains("holds_miscounted"), "the scrub misses the damage");
        Ok(())
    })?;
    // Without the feature `gc`, the model expects unpinned blocks to stay.
    let collectors = if run_state.collects() { run_state.endpoints() } else { Vec::new() };
    for at in &collectors {
        eventually(|| {
            ensure!(unless(ALARM, at.rpc("repo/gc"))?.is_none(), "garbage collection continues during the alarm");
            Ok(())
        })?;
    }
    run_state.records().excuses = ALARM;
    drop(paused);
    let_clients_work(run_state)?;

    stops::stop(Some(run_state), members, &[node_index], Health::Degraded, outcome)?;
    operator::rebuild(stage, node_index)?;
    eventually(|| at.run("scrub", &[]))?;
    for at in &collectors {
        eventually(|| unless(model_checker::PAUSED, at.rpc("repo/gc"))).context("the alarm stays after the rebuild")?;
    }
    run_state.records().excuses = &[];
    stage.expect_alarms_about(node_index);
    Ok(())
}

/// Fails the syncs of all disks until a majority has exited, and restarts the nodes on the same page cache. Once the log
/// no longer has the entries of that time, a remount shows what the disks really have.
pub(crate) fn fail_syncs(run_state: &RunState, stage: &mut Stage) -> Result<()> {
    let log_entries = stage.setup.log_entries.context("the log has no limit")?;
    let members = &mut stage.members;
    let node_indices = members.present();
    let_clients_work(run_state)?;
    run_state.records().excuses = disk::SYNC_ERRORS;
    stage.disks.values().try_for_each(Disk::fail_syncs)?;
    let mut exits = Vec::new();
    let has_no_quorum = wait::until(TIME_MAX, || {
        exits.extend(members.fallen());
        (node_indices.len() <= 2 * exits.len()).then_some(())
    });
    for exit in &exits {
        println!("{:>9}  {exit}", "");
        ensure!(disk::reports_failed_sync(exit), "a node exited without reporting a failed sync: {exit}");
    }
    has_no_quorum.context("too few nodes exited: no sync failed, or a node ignored the error")?;
    // Without a quorum, the others have nothing to sync.
    node_indices.iter().for_each(|node_index| members.kill(*node_index));
    stage.disks.values().try_for_each(Disk::repair)?;
    members.start_all()?;
    members.leader(TIME_MAX)?;
    run_state.ready()?;
    run_state.records().excuses = &[];

    let applied = || members.status().map(|reports| reports.into_iter().map(|report| report.applied));
    let goal = applied()?.max().unwrap_or(0) + 2 * log_entries;
    let is_compacted = || applied().ok()?.all(|index| goal <= index).then_some(());
    wait::until(COMPACTION_TIME_MAX, is_compacted).context("too few writes after the restart to compact the log")?;
    let exits = members.fallen();
    ensure!(exits.is_empty(), "the disks work again, but {}", exits.join("; "));
    node_indices.iter().for_each(|node_index| members.kill(*node_index));
    stage.disks.values().try_for_each(Disk::remount)?;
    members.start_all()?;
    members.leader(TIME_MAX)?;
    run_state.ready()
}

fn marker(run_state: &RunState, node_index: usize) -> Result<Dag> {
    eventually(|| run_state.pin_marker(node_index).with_context(|| format!("node {} accepts no pin", node_index + 1)))
}

fn checkpoint(run_state: &RunState) -> Result<()> {
    eventually(|| run_state.any()?.cli("bucket checkpoint")).map(drop)
}

/// Waits for some cases that no outage ends.
fn let_clients_work(run_state: &RunState) -> Result<()> {
    let completed = || {
        let records = run_state.records();
        records.histories.len() as u64 - records.unknown
    };
    let wanted = completed() + CASES_MIN;
    wait::pause(WORK_TIME_MIN);
    wait::until(TIME_MAX, || (wanted <= completed()).then_some(())).context("the clients make no progress")
}

/// Waits until `attempt` succeeds, or returns its last error.
fn eventually<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    wait::until(TIME_MAX, || attempt().ok()).map_or_else(attempt, Ok)
}

/// The load generator has this command, because it links RocksDB.
const DAMAGE_COMMAND: &str = "damage-catalog";

/// How requests are refused because of a corrupt catalog.
const ALARM: &[&str] = &["catalogs differ", "catalog may be wrong"];
/// How a cluster refuses writes if its bucket has a newer history.
const REPLACED: &[&str] = &["this cluster was replaced"];

const CASES_MIN: u64 = 3;
const WORK_TIME_MIN: Duration = Duration::from_secs(4);
/// Longer than the bucket's removal delay.
const OLD_CLUSTER_TIME: Duration = Duration::from_secs(4);
const COMPACTION_TIME_MAX: Duration = Duration::from_secs(300);
const TIME_MAX: Duration = Duration::from_secs(90);
