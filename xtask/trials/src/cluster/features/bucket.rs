//! A folder as the cluster's bucket: packs, purges and checkpoints.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::model::endpoint::first;
use crate::cluster::model::graph::Graph;
use crate::cluster::model::history::Facts;
use crate::cluster::model::judge;
use crate::cluster::model::world::{Case, Feature, World};

pub(crate) const FEATURE: Feature = Feature {
    name: "bucket",
    settings: "bucket_pack_delay_seconds = 1\nbucket_removal_delay_seconds = 2\nbucket_scrub_period_seconds = 30\n",
    prepare,
    scripts: &[|case| request(case, "bucket checkpoint --no-wait"), |case| request(case, "bucket purge --no-wait")],
    pause: Some(Duration::from_secs(3)),
    check,
    ..Feature::EMPTY
};

fn prepare(case: &mut Case<'_>) -> Result<()> {
    let (folder, graph) = (folder(case.world), Graph::oldest());
    fs::create_dir(&folder)?;
    case.ask("bucket attach", |at| at.run("bucket attach", &[&folder]))?;
    let pinned = case.pin(&graph, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &graph.car())).map(drop)
}

fn request(case: &mut Case<'_>, line: &str) -> Result<()> {
    case.ask(line, |at| at.cli(line))?;
    let status = first(case.ask("bucket status", |at| at.cli("bucket status"))?);
    ensure!(status["damaged_packs"] == 0, "packs are damaged: {status}");
    if Some(0) < status["cold_blocks"].as_u64() {
        case.took_effect();
    }
    Ok(())
}

fn check(world: &World, facts: &Facts) -> Result<()> {
    // A purge under way would remove the checkpoint during the restore.
    world.any()?.cli("bucket purge")?;
    world.any()?.cli("bucket checkpoint")?;
    judge::restored(world, "restored-checkpoint", &[&folder(world)], |at| judge::node(world, at, facts))
}

fn folder(world: &World) -> String {
    world.folder.join("bucket").to_string_lossy().into_owned()
}
