//! Restarts two nodes of three while the third is dead, and measures how soon a write succeeds.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::live::members::Members;
use xtask::live::wait;

use crate::bench::row::Row;
use crate::bench::samples::Samples;
use crate::bench::stage::{START_TIME_MAX, Stage};

/// Kills both living nodes and starts them again, `restarts` times, and puts a block as soon as both listen.
pub(crate) fn measure(stage: &Stage, restarts: u32) -> Result<Vec<Row>> {
    eprintln!("{restarts} restarts of two nodes of three");
    let mut members = stage.form()?;
    members.elect(START_TIME_MAX)?;
    members.kill(DEAD);
    let mut times_ms = Samples::default();
    for restart in 1..=restarts {
        let time = restart_and_write(&mut members, restart)?;
        eprintln!("restart {restart}: {} ms", time.as_millis());
        times_ms.push(time.as_secs_f64() * 1_000.0);
    }
    stage.clear(members)?;
    let Some(spread) = times_ms.spread() else { bail!("nothing was restarted") };
    let row = |which: &str, value| Row::new(format!("first write after a restart, {which} of {restarts}"), value, "ms");
    Ok(vec![row("median", spread.median), row("worst", spread.max).within(WORST_MS_MAX)])
}

/// The time of the first write, from the moment when both nodes listen.
fn restart_and_write(members: &mut Members, number: u32) -> Result<Duration> {
    LIVING.iter().for_each(|place| members.kill(*place));
    let before = LIVING.map(|place| starts(members, place));
    LIVING.iter().try_for_each(|place| members.start(*place))?;
    let listens = |(place, before): (&usize, usize)| before < starts(members, *place);
    wait::until(START_TIME_MAX, || LIVING.iter().zip(before).all(listens).then_some(()))
        .context("a node doesn't start")?;
    let listening = Instant::now();
    let file = members.folder().join("block");
    fs::write(&file, format!("after restart {number}")).context("can't write a file")?;
    members.blockraft(["put".as_ref(), "--quiet".as_ref(), file.as_os_str()])?;
    Ok(listening.elapsed())
}

/// How often a node's log reports a start.
fn starts(members: &Members, place: usize) -> usize {
    fs::read_to_string(members.log(place)).unwrap_or_default().matches(" serves on ").count()
}

const LIVING: [usize; 2] = [0, 1];
const DEAD: usize = 2;

/// The limit for every first write.
const WORST_MS_MAX: f64 = 2_000.0;
