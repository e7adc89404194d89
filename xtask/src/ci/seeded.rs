//! Runs tests and simulated clusters against known bugs, to prove that the checks find them.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::process;
use crate::seeded;
use crate::workspace::Workspace;

/// Runs the tests, and then the simulator, in a build with bugs that can be switched on.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let mut tests = workspace.cargo();
    tests.args(["test", "--locked"]);
    for package in PACKAGES {
        tests.args(["--package", package]);
    }
    let target = seeded::build_with(&mut tests, workspace)?;
    process::run(&mut tests, Duration::from_secs(30 * 60))?;
    // Each mistake gets a minute; most need a tenth of a second.
    // The tests have built the simulator. Building that package alone would compile its crates with other features.
    let mut worlds = Command::new(target.join("debug/blockraft-sim"));
    process::run(worlds.args(["--seeded-bugs", "--seconds", "60"]), Duration::from_secs(15 * 60))
}

/// The packages with tests that must find mistakes.
const PACKAGES: [&str; 9] = [
    "blockraft-blocks",
    "blockraft-blocks-segment",
    "blockraft-catalog",
    "blockraft-core",
    "blockraft-driver",
    "blockraft-exchange",
    "blockraft-log-rocksdb",
    "blockraft-sim",
    "blockraft-wire",
];
