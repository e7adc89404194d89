//! Hands a command over to the package `xtask-e2e`, which is compiled on first use.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;

use crate::live::programs;
use crate::process;
use crate::workspace::Workspace;

#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct E2eCommand {
    /// The options of the command; `--help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<OsString>,
}

impl E2eCommand {
    /// Replaces this process, so that signals and the exit code are those of the end-to-end test.
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let name = std::env::args_os().nth(1);
        Err(Command::new(build(workspace)?).args(name).args(self.options).exec()).context("can't start xtask-e2e")
    }
}

/// Builds the program, and returns its path.
fn build(workspace: &Workspace) -> Result<PathBuf> {
    process::run(workspace.cargo().args(["build", "--locked", "--package", "xtask-e2e"]), BUILD_TIME_MAX)?;
    Ok(programs::target(workspace)?.join("debug/xtask-e2e"))
}

const BUILD_TIME_MAX: Duration = Duration::from_secs(30 * 60);
