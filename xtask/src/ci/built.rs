//! The programs that the tests built.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;

use crate::live::programs;
use crate::process;
use crate::workspace::Workspace;

/// Builds what is missing, and returns the folder with the programs.
pub(crate) fn programs(workspace: &Workspace) -> Result<PathBuf> {
    let mut build = workspace.cargo();
    // With the tests' targets included, features are the same as in the step `test`, and hardly any crate is built
    // again. `--bins` would compile xtask with those features too, and replace the running program.
    build.args(["build", "--workspace", "--tests", "--locked"]);
    build.args(["--bin", "blockraft", "--bin", "blockraft-load", "--bin", "blockraft-sim"]);
    build.args(["--example", "check_bucket"]);
    process::run(&mut build, Duration::from_secs(45 * 60))?;
    Ok(programs::target(workspace)?.join("debug"))
}
