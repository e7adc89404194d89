//! Backups, made and pruned under load, and restored at the end.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::cluster::control::Control;
use crate::cluster::model::endpoint::{first, text};
use crate::cluster::model::history::Facts;
use crate::cluster::model::model_checker;
use crate::cluster::model::run_state::{Case, Feature, RunState};

pub(crate) const FEATURE: Feature =
    Feature { name: NAME, scripts: &[create], pause: Some(Duration::from_secs(4)), check, ..Feature::EMPTY };

fn create(case: &mut Case<'_>) -> Result<()> {
    let begun = Instant::now();
    let made = first(case.ask("backup create", |at| at.cli(&format!("backup create {TARGET}")))?);
    if case.is_under_load {
        case.took_effect();
        case.run_state.records().notes.insert(NAME, (begun..Instant::now(), text(&made["id"]).to_owned()));
        case.ask("backup prune", |at| at.run("backup prune --keep-last 2", &[TARGET]))?;
    }
    Ok(())
}

/// The last backup under load has a state of its own time, and a new backup equals the cluster.
fn check(run_state: &RunState, facts: &Facts) -> Result<()> {
    let (time, id) = run_state.records().notes.get(NAME).cloned().context("no backup succeeded under load")?;
    model_checker::restored(run_state, "restored-from-load", &[TARGET, "--id", &id], |at| {
        model_checker::read(run_state, at, &model_checker::facts(run_state, at, Some(&time))?)
    })?;
    if run_state.control != Some(Control::StaleBackup) {
        run_state.any()?.run("backup create", &[TARGET])?;
    }
    run_state.any()?.run("backup verify", &[TARGET])?;
    model_checker::restored(run_state, "restored-backup", &[TARGET], |at| model_checker::node(run_state, at, facts))
}

const NAME: &str = "backups";
/// Relative to the client directory.
const TARGET: &str = "../backups";
