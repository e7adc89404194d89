//! Compares the Raft core and its driver with the crates `raft` and `openraft`, in memory.
//!
//! All run in one process, built by a separate workspace, `tests/other-rafts`, with its own lock file.

use std::time::Duration;

use anyhow::Result;
use xtask::process;
use xtask::workspace::Workspace;

pub(crate) fn run(workspace: &Workspace) -> Result<()> {
    let mut cargo = workspace.cargo();
    cargo.args(["run", "--release", "--locked", "--manifest-path", "tests/other-rafts/Cargo.toml"]);
    process::run(&mut cargo, LIMIT)
}

/// The time limit for building and measuring.
const LIMIT: Duration = Duration::from_secs(30 * 60);
