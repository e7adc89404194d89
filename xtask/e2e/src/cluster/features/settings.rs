//! The cluster's denylist: replaced again and again, and obeyed by every node that has caught up.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::cluster::control::Control;
use crate::cluster::model::dag::Dag;
use crate::cluster::model::endpoint::{Endpoint, Unavailable, text};
use crate::cluster::model::history::Facts;
use crate::cluster::model::run_state::{Case, Feature, RunState};

/// A cluster has one list, so one client changes it.
pub(crate) const FEATURE: Feature = Feature {
    name: NAME,
    settings: "http_gateway = \"127.0.0.1:0\"\n",
    scripts: &[replaced],
    pause: Some(Duration::from_secs(1)),
    check,
    ..Feature::EMPTY
};

fn replaced(case: &mut Case<'_>) -> Result<()> {
    let run_state = case.run_state;
    let begun = Instant::now();
    let path = format!("/ipfs/{}", Dag::leaf(case.name.as_str()).root);
    // The comment spreads the list over several entries of the log.
    fs::write(run_state.dir.join("denied.txt"), format!("# {}\n{path}\n", case.name.repeat(100)))?;
    let is_under_load = case.is_under_load;
    case.ask("config set", |at| {
        // The late effect of a broken change can overtake this one.
        at.cli("config set http_denylist ../denied.txt").map_err(|error| {
            let is_overtaken = is_under_load && format!("{error:#}").contains("a concurrent change of");
            if is_overtaken { error.context(Unavailable) } else { error }
        })
    })?;
    let before = run_state.records().notes.insert(NAME, (begun..Instant::now(), path.clone()));
    case.ask("read what is denied", |at| responses(at, &path, 410))?;
    case.took_effect();
    before.map_or(Ok(()), |(_, path)| case.ask("read what was denied", |at| responses(at, &path, 404)))
}

fn check(run_state: &RunState, _: &Facts) -> Result<()> {
    if run_state.control == Some(Control::LostDenial) {
        run_state.any()?.cli("config unset http_denylist")?;
    }
    let (_, path) = run_state.records().notes.get(NAME).cloned().context("no list was set")?;
    run_state.endpoints().iter().try_for_each(|at| responses(at, &path, 410))
}

fn responses(at: &Endpoint, path: &str, expected: u16) -> Result<()> {
    // First the port: a node that restarts after it has caught up has another.
    let overview: serde_json::Value = serde_json::from_slice(&at.expect(200, "GET /overview", &[])?)?;
    let mut gateway = at.clone();
    gateway.api.set_port(text(&overview["gateway"]).rsplit(':').next().unwrap_or_default().parse()?);
    at.catch_up()?;
    let status = gateway.http(&format!("GET {path}"), &[])?.status;
    ensure!(status == expected, "the gateway goes by another denylist: node {} has {status} for {path}", at.node);
    Ok(())
}

const NAME: &str = "settings";
