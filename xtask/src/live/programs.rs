//! Finds or builds the two programs of a live cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::process;
use crate::setup;
use crate::workspace::Workspace;

/// The optimisation level of the compiler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// As for tests: with assertions, and only the busiest crates optimised.
    Dev,
    /// All crates optimised.
    Release,
    /// As shipped, with link-time optimisation: for measurements.
    Dist,
}

/// The choice of programs.
#[derive(Clone, Debug, Default, Args)]
pub struct Choice {
    /// Run `blockraft` and `blockraft-load` from this directory, such as an older release's, instead of building them
    #[arg(long, value_name = "DIR")]
    pub programs: Option<PathBuf>,
}

/// The paths of the programs.
#[derive(Clone, Debug)]
pub struct Programs {
    /// The node and its command line.
    pub blockraft: PathBuf,
    /// The load generator and checker.
    pub load: PathBuf,
}

impl Programs {
    /// The chosen programs. Without a choice, sets up the machine and builds both.
    pub fn find_or_build(workspace: &Workspace, choice: &Choice, profile: Profile) -> Result<Self> {
        match &choice.programs {
            Some(directory) => Self::inside(&directory.canonicalize().context("can't find the folder of --programs")?),
            None => Self::build(workspace, profile),
        }
    }

    /// As [`Self::find_or_build`], but builds the small `blockraft-history` in place of the whole load generator.
    pub(crate) fn for_demo(workspace: &Workspace, choice: &Choice) -> Result<Self> {
        if choice.programs.is_some() {
            return Self::find_or_build(workspace, choice, Profile::Dev);
        }
        let dir = build_as_tests(workspace, &["--bin=blockraft", "--bin=blockraft-history"])?;
        Ok(Self { blockraft: dir.join("blockraft"), load: dir.join("blockraft-history") })
    }

    /// The programs in a directory.
    pub fn inside(directory: &Path) -> Result<Self> {
        let programs = Self { blockraft: directory.join("blockraft"), load: directory.join("blockraft-load") };
        for program in [&programs.blockraft, &programs.load] {
            if !program.is_file() {
                bail!("{} is missing", program.display());
            }
        }
        Ok(programs)
    }

    fn build(workspace: &Workspace, profile: Profile) -> Result<Self> {
        let name = match profile {
            Profile::Dev => {
                return Self::inside(&build_as_tests(workspace, &["--bin=blockraft", "--bin=blockraft-load"])?);
            }
            Profile::Release => "release",
            Profile::Dist => "dist",
        };
        setup::ensure_for_production(workspace)?;
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--locked", "-p", "blockraft-cli", "-p", "blockraft-load", "--bins", "--profile", name]);
        process::run(&mut cargo, BUILD_TIME_MAX)?;
        Self::inside(&target(workspace)?.join(name))
    }
}

/// Builds `targets` from the same compiled crates as the tests, and returns the directory with the programs.
pub fn build_as_tests(workspace: &Workspace, targets: &[&str]) -> Result<PathBuf> {
    setup::ensure(workspace)?;
    process::run(workspace.cargo().args(["build", "--locked", "--workspace"]).args(targets), BUILD_TIME_MAX)?;
    Ok(target(workspace)?.join("debug"))
}

/// The directory that cargo builds into.
pub fn target(workspace: &Workspace) -> Result<PathBuf> {
    let text = process::capture(workspace.cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: serde_json::Value = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let directory = metadata["target_directory"].as_str().context("`cargo metadata` names no target folder")?;
    Ok(PathBuf::from(directory))
}

const BUILD_TIME_MAX: Duration = Duration::from_secs(90 * 60);
