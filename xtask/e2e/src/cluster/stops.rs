//! Sends SIGTERM, and checks what a clean shutdown promises: exit code 0, and a restore point with the last writes.

use std::os::unix::process::ExitStatusExt;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::members::Members;
use xtask::live::signal::Signal;
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::model::endpoint::text;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::run_state::RunState;
use crate::cluster::outcome::Outcome;

/// The state of the cluster at a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// Another fault may prevent the restore point. The node must then log a warning.
    Degraded,
}

/// Stops the members at `places` together. With a bucket, the first of them acknowledges a pin just before.
pub(crate) fn stop(
    world: Option<&RunState>,
    members: &mut Members,
    places: &[usize],
    health: Health,
    outcome: &mut Outcome,
) -> Result<()> {
    let Some(world) = world.filter(|world| world.has("bucket")) else {
        return terminate(members, places, None, outcome);
    };
    let (place, violations) = (places[0], outcome.violations.len());
    let control = world.control.filter(|_| violations == 0 && places == members.present());
    let (sender, receiver) = mpsc::channel();
    // Without a quorum, the request ends only when its node does.
    let marker = thread::scope(|scope| {
        scope.spawn(move || sender.send(world.pin_marker(place)).is_ok());
        let marker = receiver.recv_timeout(if health == Health::Healthy { PIN_TIME_MAX } else { DEGRADED_TIME_MAX });
        terminate(members, places, control, outcome).map(|()| marker.ok().flatten())
    })?;
    let has_warned = members.output(place).contains("stopping_with_unsaved_writes");
    if has_warned {
        println!("{:>9}  node {} timed out waiting for its last restore point", "", place + 1);
    }
    let is_excused = health == Health::Degraded && has_warned;
    if let Some(marker) = marker.filter(|_| !is_excused && violations == outcome.violations.len()) {
        outcome.checked_points += 1;
        if !is_saved(world, &marker)? {
            let (node, warning) = (place + 1, if has_warned { "a" } else { "no" });
            outcome.violations.push(format!(
                "the bucket lacks the pin {} that node {node} acknowledged before it stopped with {warning} warning",
                marker.root
            ));
        }
    }
    Ok(())
}

/// Whether the bucket's newest state pins `marker`.
pub(crate) fn is_saved(world: &RunState, marker: &Dag) -> Result<bool> {
    let pins = || {
        let newest = ids(world, POINTS)?.into_iter().chain(ids(world, "backup ls")?).max();
        newest.map_or(Ok(Vec::new()), |id| world.any()?.run("backup ls --id", &[&id, &world.bucket()]))
    };
    // A running cluster may replace that state between the commands.
    let pins = wait::until(PIN_TIME_MAX, || pins().ok()).map_or_else(pins, Ok)?;
    Ok(pins.iter().any(|pin| text(&pin["cid"]) == marker.root.to_string()))
}

fn ids(world: &RunState, line: &str) -> Result<Vec<String>> {
    Ok(world.any()?.run(line, &[&world.bucket()])?.iter().map(|state| text(&state["id"]).to_owned()).collect())
}

fn terminate(members: &mut Members, places: &[usize], control: Option<Control>, outcome: &mut Outcome) -> Result<()> {
    if control == Some(Control::UnsavedStop) {
        places.iter().for_each(|place| members.kill(*place));
    }
    let mut running = Vec::new();
    for place in places {
        if let Some(node) = members.node(*place) {
            let fails = control == Some(Control::FailedStop) && running.is_empty();
            node.signal(if fails { Signal::Kill } else { Signal::Terminate })?;
            running.push(*place);
        }
    }
    for place in running {
        let (status, said) = members.end(place, STOP_TIME_MAX).context("SIGTERM had no effect")?;
        let had_no_handler = status.signal() == Some(SIGTERM) && !members.output(place).contains(" serves on ");
        if had_no_handler {
            continue;
        }
        outcome.checked_exits += 1;
        if !status.success() {
            outcome.violations.push(format!("node {} didn't exit with 0 after SIGTERM ({status}): {said}", place + 1));
        }
    }
    Ok(())
}

const POINTS: &str = "backup ls --points";
const SIGTERM: i32 = 15;
const PIN_TIME_MAX: Duration = Duration::from_secs(30);
const DEGRADED_TIME_MAX: Duration = Duration::from_secs(2);
/// More than the sum of the node's own timeouts.
const STOP_TIME_MAX: Duration = Duration::from_secs(60);
