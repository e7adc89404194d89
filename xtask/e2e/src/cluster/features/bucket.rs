//! The cluster's bucket: packs, purges and checkpoints; at the end clean stops, a restore point and a takeover.

use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use xtask::live::members::Members;
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{first, text, unless};
use crate::cluster::model::history::Facts;
use crate::cluster::model::run_state::{Case, Feature, RunState};
use crate::cluster::model::{model_checker, pin};

pub(crate) const FEATURE: Feature = Feature {
    name: "bucket",
    settings: "bucket_pack_delay_seconds = 1\nbucket_removal_delay_seconds = 2\nbucket_scrub_period_seconds = 30\n",
    prepare,
    scripts: &[|case| request(case, "bucket checkpoint --no-wait"), |case| request(case, "bucket purge --no-wait")],
    pause: Some(Duration::from_secs(3)),
    check,
    finish,
    ..Feature::EMPTY
};

fn prepare(case: &mut Case<'_>) -> Result<()> {
    let target = case.run_state.bucket();
    let dag = Dag::oldest();
    if case.run_state.tenant.bucket.is_none() {
        fs::create_dir(&target)?;
    }
    case.ask("bucket attach", |at| at.run("bucket attach", &[&target]))?;
    let pinned = case.pin(&dag, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &dag.car())).map(drop)
}

fn request(case: &mut Case<'_>, line: &str) -> Result<()> {
    case.ask(line, |at| at.cli(line))?;
    let status = first(case.ask("bucket status", |at| at.cli("bucket status"))?);
    ensure!(status["damaged_packs"] == 0, "packs are damaged: {status}");
    if status["cold_blocks"].as_u64() > Some(0) {
        case.took_effect();
    }
    Ok(())
}

fn check(run_state: &RunState, facts: &Facts) -> Result<()> {
    let shutdowns = run_state.records().shutdowns.clone();
    for (name, moment) in shutdowns {
        model_checker::serve(run_state, name, |at| {
            model_checker::read(run_state, at, &model_checker::facts(run_state, at, Some(&(moment..moment)))?)
        })?;
    }
    // A purge under way would remove the checkpoint during the restore.
    run_state.any()?.cli("bucket purge")?;
    run_state.any()?.cli("bucket checkpoint")?;
    model_checker::restored(run_state, "restored-checkpoint", &[&run_state.bucket()], |at| {
        model_checker::node(run_state, at, facts)
    })
}

/// Ends the cluster, and checks what the bucket has: an earlier state, and the last one.
fn finish(run_state: &RunState, members: &mut Members) -> Result<()> {
    run_state.any()?.cli("config set bucket_restore_period_seconds 3600")?;
    let mut point = None;
    run_state.play("the last stops", |case| last_stops(case, members).map(|found| point = Some(found)));
    // A failed case is a violation already.
    let Some((moment, mut time)) = point else { return Ok(()) };
    if run_state.control == Some(Control::LatePoint) {
        time = newest_point(run_state)?;
    }
    let target = run_state.bucket();
    model_checker::restored(run_state, "restored-point", &[&target, "--at", &time], |at| {
        model_checker::read(run_state, at, &model_checker::facts(run_state, at, Some(&(moment..moment)))?)
    })?;
    model_checker::restored(run_state, "taken-over", &[&target, "--take-over", "--wait", "1"], |at| {
        model_checker::node(run_state, at, &model_checker::facts(run_state, at, None)?)
    })
}

/// Sets a pin right before each of two stops, and deletes the first in between. Returns the moment of the first stop, and
/// the time of its point.
fn last_stops(case: &mut Case<'_>, members: &mut Members) -> Result<(Instant, String)> {
    let run_state = case.run_state;
    let indices = members.present();
    let [undone, last] = ["undone", "last before the stop"].map(Dag::leaf);
    let pinned = case.pin(&undone, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &undone.car()))?;
    stop(members, &indices)?;
    let point = (Instant::now(), newest_point(run_state)?);

    refuse_takeover(run_state, members)?;
    run_state.ready()?;
    case.change("pin/rm", &[], |at| pin::remove(at, &pinned.0))?;
    case.ask("block/rm", |at| at.rpc(&format!("block/rm?force=true&arg={}", undone.root)))?;
    // Afterwards only the point holds the block's pack.
    for _ in 0..CHECKPOINTS_KEPT {
        case.ask("bucket checkpoint", |at| at.cli("bucket checkpoint"))?;
    }

    let pinned = case.pin(&last, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &last.car()))?;
    for index in indices {
        if run_state.control == Some(Control::UncleanStop) {
            members.kill(index);
        } else {
            stop(members, &[index])?;
        }
    }
    Ok(point)
}

/// Starts the members during a takeover. They look for its call at their start, and otherwise only twice a minute.
fn refuse_takeover(run_state: &RunState, members: &mut Members) -> Result<()> {
    let wait = if run_state.control == Some(Control::UnheardOriginal) { 0 } else { TIME_MAX.as_secs() };
    let at = run_state.any()?;
    let target = run_state.bucket();
    let line = format!("backup restore --data ../refused --address 127.0.0.1:0 --take-over --wait {wait}");
    let takeover = thread::spawn(move || at.run(&line, &[&target]));
    wait::pause(CALL_TIME.min(Duration::from_secs(wait)));
    members.start_all()?;
    let response = takeover.join().ok().context("lost track of the takeover")?;
    ensure!(unless(&["a running cluster"], response)?.is_none(), "a takeover took the folder of a living cluster");
    Ok(())
}

/// Stops the members at `indices` together.
fn stop(members: &mut Members, indices: &[usize]) -> Result<()> {
    for index in indices {
        members.node(*index).context("a member doesn't run")?.signal(Signal::Terminate)?;
    }
    for index in indices {
        let (status, said) = members.end(*index, TIME_MAX)?;
        ensure!(status.success(), "node {} stopped with {status}: {said}", index + 1);
    }
    Ok(())
}

/// The time in the newest id, such as `20300131T120000Z-00000000`, as a user types it.
fn newest_point(run_state: &RunState) -> Result<String> {
    let points = run_state.any()?.run("backup ls --points", &[&run_state.bucket()])?;
    let id = points.iter().map(|point| text(&point["id"])).max().context("the bucket has no restore point")?;
    let mut digits = id.chars().filter(char::is_ascii_digit);
    Ok("####-##-## ##:##:##".chars().filter_map(|sign| if sign == '#' { digits.next() } else { Some(sign) }).collect())
}

const CHECKPOINTS_KEPT: usize = 2;
/// A takeover mostly leaves its call within this time. A later call only makes the run longer.
const CALL_TIME: Duration = Duration::from_secs(2);
const TIME_MAX: Duration = Duration::from_secs(90);
