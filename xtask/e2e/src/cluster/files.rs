//! The features that `--files` selects, and the last check of such a run: the cluster cleans up by itself.

use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::members::Members;
use xtask::live::wait;

use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, text};
use crate::cluster::model::run_state::RunState;

/// Interrupts two uploads and removes all pins. Then imports must expire and every block must be deleted, without help.
pub(crate) fn check_cleanup(run_state: &RunState, members: &mut Members) -> Result<()> {
    let at = &run_state.any()?;
    let imports = || Ok(at.cli("imports ls")?.len());
    let begin_upload = |label: &str| {
        let connection = at.begin_upload(&Dag::above(label, &[Dag::shared(2)]))?;
        let is_open = || imports().is_ok_and(|count| count > 0).then_some(());
        wait::until(CLEANUP_TIME_MAX, is_open).context("an upload opens no import").map(|()| connection)
    };

    drop(begin_upload("the client disconnects")?);
    until_zero(imports).context("the import of a disconnected client stays open")?;

    let connection = begin_upload("the node is killed")?;
    members.kill(at.node - 1);
    drop(connection);
    members.start(at.node - 1)?;
    run_state.ready()?;
    unpin_all(at)?;
    until_zero(imports).context("the import of a killed node stays open")?;
    for at in run_state.endpoints() {
        until_zero(|| Ok(at.stored()?.len())).with_context(|| format!("node {} keeps unpinned blocks", at.node))?;
    }
    Ok(())
}

fn unpin_all(at: &Endpoint) -> Result<()> {
    // A reference keeps its content until it is deleted.
    for reference in at.cli("ref ls case- --consistency linearizable")? {
        at.cli(&format!("ref rm {}", text(&reference["name"])))?;
    }
    let pins = at.cli("pin ls")?;
    for (kind, command) in [("recursive", "pin rm"), ("direct", "pin rm --direct")] {
        let roots: Vec<&str> = pins.iter().filter(|pin| pin["type"] == kind).map(|pin| text(&pin["cid"])).collect();
        if !roots.is_empty() {
            at.run(command, &roots)?;
        }
    }
    Ok(())
}

fn until_zero(count: impl Fn() -> Result<usize>) -> Result<()> {
    let mut left = 0;
    let ended = wait::until(CLEANUP_TIME_MAX, || match count() {
        Ok(0) => Some(Ok(())),
        Ok(count) => {
            left = count;
            wait::pause(POLL_PERIOD);
            None
        }
        Err(error) => Some(Err(error)),
    });
    ended.with_context(|| format!("{left} remain after {} s", CLEANUP_TIME_MAX.as_secs()))?
}

pub(crate) const FEATURES: [&str; 3] = ["pins", "references", "gc"];

/// The settings for continuous garbage collection.
pub(crate) const GC_SETTINGS: &str =
    "collect = \"continuous\"\ncollect_after_seconds = 1\ncollect_blocks_per_second = 10000\n";

/// Above the two minutes that garbage collection waits for a stuck pin, and below the lease of a client's import.
const CLEANUP_TIME_MAX: Duration = Duration::from_secs(180);
const POLL_PERIOD: Duration = Duration::from_millis(500);
