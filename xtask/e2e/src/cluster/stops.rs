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
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::text;
use crate::cluster::model::run_state::RunState;
use crate::cluster::outcome::Outcome;

/// The state of the cluster at a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    /// Another fault may prevent the restore point. The node must then log a warning.
    Degraded,
}

/// Stops the members at `indices` together. With a bucket, the first of them acknowledges a pin just before.
pub(crate) fn stop(
    run_state: Option<&RunState>,
    members: &mut Members,
    indices: &[usize],
    health: Health,
    outcome: &mut Outcome,
) -> Result<()> {
    let Some(run_state) = run_state.filter(|run_state| run_state.has("bucket")) else {
        return terminate(members, indices, None, outcome);
    };
    let index = indices[0];
    let violations = outcome.violations.len();
    let control = run_state.control.filter(|_| violations == 0 && indices == members.present());
    let (sender, receiver) = mpsc::channel();
    // Without a quorum, the request ends only when its node does.
    let marker = thread::scope(|scope| {
        scope.spawn(move || sender.send(run_state.pin_marker(index)).is_ok());
        let marker = receiver.recv_timeout(if health == Health::Healthy { PIN_TIME_MAX } else { DEGRADED_TIME_MAX });
        terminate(members, indices, control, outcome).map(|()| marker.ok().flatten())
    })?;
    let has_warned = members.output(index).contains("stopping_with_unsaved_writes");
    if has_warned {
        println!("{:>9}  node {} timed out waiting for its last restore point", "", index + 1);
    }
    let is_excused = health == Health::Degraded && has_warned;
    if let Some(marker) = marker.filter(|_| !is_excused && violations == outcome.violations.len()) {
        outcome.checked_points += 1;
        if !is_saved(run_state, &marker)? {
            let node = index + 1;
            let warning = if has_warned { "a" } else { "no" };
            outcome.violations.push(format!(
                "the bucket lacks the pin {} that node {node} acknowledged before it stopped with {warning} warning",
                marker.root
            ));
        }
    }
    Ok(())
}

/// Whether the bucket's newest state pins `marker`.
pub(crate) fn is_saved(run_state: &RunState, marker: &Dag) -> Result<bool> {
    let pins = || {
        let newest = ids(run_state, POINTS)?.into_iter().chain(ids(run_state, "backup ls")?).max();
        newest.map_or(Ok(Vec::new()), |id| run_state.any()?.run("backup ls --id", &[&id, &run_state.bucket()]))
    };
    // A running cluster may replace that state between the commands.
    let pins = wait::until(PIN_TIME_MAX, || pins().ok()).map_or_else(pins, Ok)?;
    Ok(pins.iter().any(|pin| text(&pin["cid"]) == marker.root.to_string()))
}

fn ids(run_state: &RunState, line: &str) -> Result<Vec<String>> {
    Ok(run_state.any()?.run(line, &[&run_state.bucket()])?.iter().map(|state| text(&state["id"]).to_owned()).collect())
}

fn terminate(members: &mut Members, indices: &[usize], control: Option<Control>, outcome: &mut Outcome) -> Result<()> {
    if control == Some(Control::UnsavedStop) {
        indices.iter().for_each(|index| members.kill(*index));
    }
    let mut running = Vec::new();
    for index in indices {
        if let Some(node) = members.node(*index) {
            let fails = control == Some(Control::FailedStop) && running.is_empty();
            node.signal(if fails { Signal::Kill } else { Signal::Terminate })?;
            running.push(*index);
        }
    }
    for index in running {
        let (status, said) = members.end(index, STOP_TIME_MAX).context("SIGTERM had no effect")?;
        let had_no_handler = status.signal() == Some(SIGTERM) && !members.output(index).contains(" serves on ");
        if had_no_handler {
            continue;
        }
        outcome.checked_exits += 1;
        if !status.success() {
            outcome.violations.push(format!("node {} didn't exit with 0 after SIGTERM ({status}): {said}", index + 1));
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
