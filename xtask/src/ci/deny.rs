//! Licences, banned crates and sources of all dependencies, by cargo-deny under `deny.toml`.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::process;
use crate::tool::Tool;
use crate::workspace::Workspace;

/// Runs cargo-deny of the pinned version, installing it once per machine. The check itself needs no network.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let deny = DENY.find_or_install()?;
    process::run(workspace.cargo().args(["fetch", "--locked"]), LIMIT)
        .context("the sources of all dependencies are needed to read their licences")?;
    let mut check = Command::new(deny);
    check.current_dir(workspace.root()).args([
        "--offline",
        "--locked",
        "check",
        "--hide-inclusion-graph",
        "bans",
        "licenses",
        "sources",
    ]);
    process::run(&mut check, LIMIT)
}

/// A version that conda-forge has prebuilt: compiling takes minutes.
const DENY: Tool = Tool { name: "cargo-deny", version: "0.19.0" };
const LIMIT: Duration = Duration::from_secs(5 * 60);
