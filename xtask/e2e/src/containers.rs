//! `cargo xtask containers`: runs the manual's Compose commands on a real engine, and injects faults during writes.

mod base;
mod engine;
mod exits;
mod faults;
mod image;
mod isolation;
mod limits;
mod page;
mod procedures;
mod project;
mod writes;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use xtask::live::number_format;
use xtask::live::programs;
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::containers::engine::Engine;
use crate::containers::project::Project;

/// Build the image, run the manual's Compose commands on Docker, and inject faults during writes
#[derive(Debug, Args)]
pub(crate) struct Containers {
    /// Start on the `blockraft` of an older release in this directory, and upgrade from it
    #[arg(long, value_name = "DIR")]
    old: Option<PathBuf>,
    /// Don't try to pull the base image: make one from Debian's packages, which needs root once
    #[arg(long)]
    no_pull: bool,
    /// Negative control: succeed only if a damaged copy, a missing pin, a deleted block and a kill are detected
    #[arg(long)]
    control: bool,
    /// Put the `blockraft` of this directory into the image, instead of building it
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
}

impl Containers {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let scratch = Scratch::claim(None, "containers")?;
        let engine = Engine::connect(scratch.path())?;
        let new = match &self.programs {
            Some(directory) => program_in(directory)?,
            None => programs::build_as_tests(workspace, &["--bin=blockraft"])?.join("blockraft"),
        };
        let old = self.old.as_deref().map_or_else(|| Ok(new.clone()), program_in)?;
        let base = base::prepare(&engine, self.no_pull)?;
        image::build(workspace, &engine, &base, &old, image::OLD)?;
        if !self.control {
            image::build(workspace, &engine, &base, &new, image::NEW)?;
        }

        let mut project = Project::prepare(workspace, &engine)?;
        let outcome = if self.control { control(&mut project) } else { run_stages(&mut project) };
        if let Err(error) = outcome {
            project.save_logs();
            drop(project);
            drop(engine);
            bail!("{error:#}\nthe logs are kept in {}", scratch.keep()?.display());
        }
        Ok(())
    }
}

fn program_in(directory: &Path) -> Result<PathBuf> {
    directory.join("blockraft").canonicalize().with_context(|| format!("{} has no `blockraft`", directory.display()))
}

fn run_stages(project: &mut Project) -> Result<()> {
    for (name, stage) in STAGES {
        println!("== {name}");
        let begun = Instant::now();
        stage(project).and_then(|()| writes::read_back(project)).and_then(|()| project.exits.check()).context(*name)?;
        let blocks = project.acknowledged.len();
        let time = number_format::time(begun.elapsed());
        println!("ok: {name} ({time}); every member has all {blocks} acknowledged blocks");
    }
    project.stop()?;
    println!("every stop exited with 0, and no member ran out of memory; published ports were not tested");
    Ok(())
}

fn control(project: &mut Project) -> Result<()> {
    procedures::first_start(project)?;
    writes::read_back(project)?;
    project.run(DAMAGE)?;
    expect_failure(writes::read_back(project), "a member needed repairs")?;
    let cid = project.acknowledged.first().context("no block was acknowledged")?.clone();
    project.pinned.push(cid.clone());
    expect_failure(writes::read_back(project), &format!("the pin of {cid} is lost"))?;
    project.pinned.clear();
    project.run(&format!("docker compose exec node-1 blockraft rm {cid}"))?;
    expect_failure(writes::read_back(project), &cid)?;
    project.run("docker compose kill node-2")?;
    expect_failure(project.stop(), "node-2 die 137")?;
    println!("the control failed, as it must");
    Ok(())
}

fn expect_failure(outcome: Result<()>, expected: &str) -> Result<()> {
    let error = outcome.err().with_context(|| format!("the check passed, and should have reported {expected:?}"))?;
    ensure!(format!("{error:#}").contains(expected), "the check failed for another reason: {error:#}");
    Ok(())
}

/// Overwrites 4 KiB of the blocks of `node-2`.
const DAMAGE: &str = r#"docker compose exec node-2 sh -ec '
    segment=$(find /data -name "*.segment" -size +64k | head -1)
    dd if=/dev/zero of="$segment" bs=4k seek=4 count=1 conv=notrunc
'"#;

type Stage = fn(&mut Project) -> Result<()>;

/// Each stage continues with the cluster of the one before.
const STAGES: &[(&str, Stage)] = &[
    ("the first start", procedures::first_start),
    ("a rolling upgrade", procedures::upgrade),
    ("kills, pauses and disconnections", faults::interrupt),
    ("swapped and new addresses", faults::change_addresses),
    ("many transfers within 1 GiB", limits::transfer),
    ("TLS and tokens", procedures::enable_tls),
    ("an encrypted backup and its restore", procedures::restore),
    ("a replaced member", procedures::replace),
    ("a lost quorum", procedures::recover),
    ("a full volume", limits::fill_volume),
];
