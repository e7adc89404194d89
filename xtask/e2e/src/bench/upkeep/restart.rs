//! Restarts of an intact member with many blocks, beside those of another program on the same data.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::members::API;
use xtask::live::reply::is_ready;
use xtask::live::wait;

use crate::bench::pairs::{Pairs, order};
use crate::bench::row::Row;
use crate::bench::stage::{FILL_BYTES, Stage};

/// The program `control` stores the blocks, and runs the other two members.
pub(crate) fn measure(stage: &mut Stage, blocks: u64, control: Option<&Path>) -> Result<()> {
    let control = control.unwrap_or(&stage.programs.blockraft).canonicalize().context("can't find --control")?;
    println!("\nrestart: three nodes with {blocks} blocks of {FILL_BYTES} bytes; control: {}", control.display());
    let programs = [stage.programs.blockraft.clone(), control];
    let mut members = stage.form()?;
    (0..members.count()).try_for_each(|index| members.configure_http(index, &[API], ""))?;
    members.serve_with(programs[1].clone());
    members.gather(TIME_MAX)?;
    let rate = stage.fill(&["--cluster".into(), members.dir().into()], blocks, FILL_CLIENTS)?;
    Row::new("rate of the fill", rate, "blocks/s").print();
    let stored = members.level(TIME_MAX)?.iter().map(|report| report.blocks).min().unwrap_or(0);
    ensure!(blocks <= stored, "a member has only {stored} blocks");

    let cast = members.cast()?;
    let api = members.http(API, cast.own)?;
    let next = (cast.other + 1).to_string();
    let mut restart = |side: usize| -> Result<[f64; 2]> {
        members.stop(cast.own)?;
        members.serve_with(programs[side].clone());
        let begun = Instant::now();
        members.start(cast.own)?;
        while !is_ready(api, TIME_MAX) {
            ensure!(begun.elapsed() < TIME_MAX, "the member isn't ready: {}", members.output(cast.own));
            wait::pause(POLL);
        }
        let ready = begun.elapsed();
        members.blockraft(["members", "can-stop", &next, "--wait", &TIME_MAX.as_secs().to_string()])?;
        Ok([ready, begun.elapsed()].map(|time| time.as_secs_f64()))
    };
    // The first restart may still have to recover from the fill.
    restart(1)?;
    let mut ready = Pairs::default();
    let mut slowest = 0.0_f64;
    for round in 0..ROUNDS {
        let mut times = [[0.0; 2]; 2];
        for side in order(round) {
            times[side] = restart(side)?;
        }
        eprintln!(
            "round {round}: seconds until ready and until can-stop, for this program and the control: {times:.3?}"
        );
        ready.0.push(times.map(|[ready, _]| ready));
        slowest = slowest.max(times[0][1]);
    }
    let mut rows = ready.rows("from start to ready", ["this program", "control"], "s");
    let ratio = rows.pop().map(|ratio| ratio.within(READY_RATIO_MAX));
    rows.into_iter().chain(ratio).for_each(Row::print);
    Row::new("from start until can-stop allows the next, worst", slowest, "s").within(CAN_STOP_SECONDS_MAX).print();
    Ok(())
}

const ROUNDS: u32 = 6;

/// Many clients make large batches, which cost the least per block.
const FILL_CLIENTS: u32 = 512;

const POLL: Duration = Duration::from_millis(5);
const TIME_MAX: Duration = Duration::from_secs(300);
const READY_RATIO_MAX: f64 = 1.1;
const CAN_STOP_SECONDS_MAX: f64 = 30.0;
