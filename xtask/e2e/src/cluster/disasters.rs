//! The faults that need an operator, each followed by its documented remedy.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::disk::{self, Disk};
use xtask::live::members::Members;
use xtask::live::wait;
use xtask::process;

use crate::cluster::model::endpoint::{first, unless};
use crate::cluster::model::dag::Dag;
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::RunState;
use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;
use crate::cluster::stops::{self, Health};
use crate::cluster::{operator, prefix};

/// Stops all members under load, together and then one by one, and restores the bucket each time. The restored nodes are
/// checked at the end, when the model knows all cases.
pub(crate) fn shut_down(world: &RunState, members: &mut Members, outcome: &mut Outcome) -> Result<()> {
    let (places, violations) = (members.present(), outcome.violations.len());
    for (name, at_once) in [("stopped-together", places.len()), ("stopped-in-turn", 1)] {
        let_clients_work(world)?;
        for (turn, places) in places.chunks(at_once).enumerate() {
            let health = if turn == 0 { Health::Healthy } else { Health::Degraded };
            stops::stop(Some(world), members, places, health, outcome)?;
        }
        if violations == outcome.violations.len() {
            world.records().shutdowns.push((name, Instant::now()));
            model_checker::restore(world, name, &[&world.bucket()])?;
        }
        members.start_all()?;
        world.ready()?;
    }
    Ok(())
}

/// Runs old copies of all data directories beside the newer bucket. Then the current directories return.
pub(crate) fn run_old_cluster(world: &RunState, members: &mut Members, outcome: &mut Outcome) -> Result<()> {
    let (places, at) = (members.present(), world.any()?);
    let copy = |place: &usize| world.folder.join(format!("old-node-{}", place + 1));
    places.iter().for_each(|place| members.kill(*place));
    places.iter().try_for_each(|place| operator::copy_folder(&members.data(*place), &copy(place)))?;
    members.start_all()?;
    world.ready()?;
    let_clients_work(world)?;
    // The model would reject what the copies respond.
    let _paused = world.pause_clients();
    // The first may have begun before the copy.
    (0..2).try_for_each(|_| checkpoint(world))?;
    stops::stop(Some(world), members, &places, Health::Healthy, outcome)?;
    let before = prefix::list(world)?;
    places.iter().try_for_each(|place| members.start_from(*place, copy(place)))?;
    let refused = eventually(|| {
        // Whether accepted or not, these requests must not lead to a delete.
        drop(at.cli("bucket purge --no-wait --timeout 5"));
        let stored = unless(REPLACED, at.store(&Dag::leaf(operator::unix_ms().to_string())))?;
        ensure!(stored.is_none() && at.ready().is_err(), "old copies of all members still serve clients");
        Ok(())
    });
    wait::pause(OLD_CLUSTER_TIME);
    places.iter().for_each(|place| members.kill(*place));
    let deleted = &before - &prefix::list(world)?;
    ensure!(deleted.is_empty(), "old copies of all members deleted {deleted:?}");
    refused?;
    places.iter().try_for_each(|place| fs::remove_dir_all(copy(place)))?;
    members.start_all()?;
    world.ready()
}

/// Deletes the newest catalog chunk, which a checkpoint must replace, and then a pack, which a scrub must get repacked.
pub(crate) fn lose_objects(world: &RunState) -> Result<()> {
    let at = world.any()?;
    // A purge could put the marker into one pack with evicted blocks, and no cluster survives that loss.
    let paused = world.pause_clients();
    eventually(|| at.cli("bucket purge"))?;
    checkpoint(world)?;
    let known = prefix::list(world)?;
    prefix::delete(world, known.iter().rfind(|key| key.contains("/catalogs/")).context("the bucket has no catalog")?)?;
    let marker = marker(world, at.node - 1)?;
    checkpoint(world)?;
    ensure!(stops::is_saved(world, &marker)?, "the checkpoint after the loss of a chunk lacks a pin");

    let pack = || prefix::new_pack_with(world, &known, marker.bytes()).context("no pack has the pinned block");
    world.records().excuses = &["packs are damaged"];
    prefix::delete(world, &pack()?)?;
    drop(paused);
    eventually(|| at.cli("scrub"))?;
    eventually(|| {
        let status = first(at.cli("bucket status")?);
        ensure!(status["damaged_packs"] == 0, "the lost pack isn't repaired: {status}");
        pack()
    })?;
    checkpoint(world)?;
    world.records().excuses = &[];
    Ok(())
}

/// Removes a record from the catalog at `place`, lets the clients work during the alarm, and rebuilds the catalog.
pub(crate) fn raise_alarm(world: &RunState, stage: &mut Stage, place: usize, outcome: &mut Outcome) -> Result<()> {
    ensure!(stage.alarms().is_empty(), "a catalog was inconsistent before the injected damage");
    let (at, members) = (world.any()?, &mut stage.members);
    // If the member fell behind, a snapshot would undo the damage.
    let paused = world.pause_clients();
    let multihash = marker(world, place)?.root.hash().to_bytes();
    stops::stop(Some(world), members, &[place], Health::Healthy, outcome)?;
    let mut damage = Command::new(members.loader().program);
    damage.arg(DAMAGE_COMMAND).arg(members.data(place).join("catalog")).args(multihash.iter().map(u8::to_string));
    process::capture(&mut damage)?;
    members.start(place)?;
    world.ready()?;
    eventually(|| {
        let has_failed = at.run("scrub --holds", &[]).is_err();
        ensure!(has_failed && members.output(place).contains("holds_miscounted"), "the scrub misses the damage");
        Ok(())
    })?;
    // Without the feature `gc`, the model expects unpinned blocks to stay.
    let collectors = if world.collects() { world.endpoints() } else { Vec::new() };
    for at in &collectors {
        eventually(|| {
            ensure!(unless(ALARM, at.rpc("repo/gc"))?.is_none(), "garbage collection continues during the alarm");
            Ok(())
        })?;
    }
    world.records().excuses = ALARM;
    drop(paused);
    let_clients_work(world)?;

    stops::stop(Some(world), members, &[place], Health::Degraded, outcome)?;
    operator::rebuild(stage, place)?;
    eventually(|| at.run("scrub", &[]))?;
    for at in &collectors {
        eventually(|| unless(model_checker::PAUSED, at.rpc("repo/gc"))).context("the alarm stays after the rebuild")?;
    }
    world.records().excuses = &[];
    stage.expect_alarms_about(place);
    Ok(())
}

/// Fails the syncs of all disks until a majority has exited, and restarts the nodes on the same page cache. Once the log
/// no longer has the entries of that time, a remount shows what the disks really have.
pub(crate) fn fail_syncs(world: &RunState, stage: &mut Stage) -> Result<()> {
    let log_entries = stage.equipment.log_entries.context("the log has no limit")?;
    let members = &mut stage.members;
    let places = members.present();
    let_clients_work(world)?;
    world.records().excuses = disk::SYNC_ERRORS;
    stage.disks.values().try_for_each(Disk::fail_syncs)?;
    let mut exits = Vec::new();
    let has_no_quorum = wait::until(TIME_MAX, || {
        exits.extend(members.fallen());
        (places.len() <= 2 * exits.len()).then_some(())
    });
    for exit in &exits {
        println!("{:>9}  {exit}", "");
        ensure!(disk::reports_failed_sync(exit), "a node exited without reporting a failed sync: {exit}");
    }
    has_no_quorum.context("too few nodes exited: no sync failed, or a node ignored the error")?;
    // Without a quorum, the others have nothing to sync.
    places.iter().for_each(|place| members.kill(*place));
    stage.disks.values().try_for_each(Disk::repair)?;
    members.start_all()?;
    members.leader(TIME_MAX)?;
    world.ready()?;
    world.records().excuses = &[];

    let applied = || members.status().map(|reports| reports.into_iter().map(|report| report.applied));
    let goal = applied()?.max().unwrap_or(0) + 2 * log_entries;
    let is_compacted = || applied().ok()?.all(|index| goal <= index).then_some(());
    wait::until(COMPACTION_TIME_MAX, is_compacted).context("too few writes after the restart to compact the log")?;
    let exits = members.fallen();
    ensure!(exits.is_empty(), "the disks work again, but {}", exits.join("; "));
    places.iter().for_each(|place| members.kill(*place));
    stage.disks.values().try_for_each(Disk::remount)?;
    members.start_all()?;
    members.leader(TIME_MAX)?;
    world.ready()
}

fn marker(world: &RunState, place: usize) -> Result<Dag> {
    eventually(|| world.pin_marker(place).with_context(|| format!("node {} accepts no pin", place + 1)))
}

fn checkpoint(world: &RunState) -> Result<()> {
    eventually(|| world.any()?.cli("bucket checkpoint")).map(drop)
}

/// Waits for some cases that no outage ends.
fn let_clients_work(world: &RunState) -> Result<()> {
    let completed = || {
        let records = world.records();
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
