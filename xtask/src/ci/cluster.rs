//! Runs real processes under kills and pauses, with the programs that the tests built.

use std::time::Duration;

use anyhow::Result;

use crate::ci::built;
use crate::process;
use crate::workspace::Workspace;

/// Runs `cargo xtask cluster` for half a minute under faults, and for a minute under membership changes, since a busy
/// machine needs time for the planned changes. The check uses the command line, and so tests exactly what users type.
/// A short run with files follows, which then waits about half a minute for the imports of killed nodes to expire.
/// Root isn't needed: nodes are killed, stopped and paused, and no disk loses its power.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let programs = built::programs(workspace)?;
    for kind in [&["--seconds", "30"][..], &["--seconds", "60", "--members"], &["--seconds", "20", "--files"]] {
        let mut cluster = workspace.cargo();
        cluster.args(["xtask", "cluster", "--seed", "1", "--programs"]).arg(&programs).args(kind);
        process::run_quoted(&mut cluster, Duration::from_secs(10 * 60))?;
    }
    Ok(())
}
