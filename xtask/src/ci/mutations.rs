//! Runs tests and simulated clusters against known bugs, to prove that the checks find them.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::live::scratch::Scratch;
use crate::mutated_build;
use crate::mutated_build::selection::Selection;
use crate::mutated_build::sources::{self, RECORD};
use crate::mutations::Mutation;
use crate::process;
use crate::workspace::Workspace;

/// Runs the tests for mutations, and then the simulator, in a build with bugs that can be switched on.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let selection = Selection::find(workspace)?;
    let records = Scratch::claim(None, "mutations")?;
    // With the whole workspace and a test target, dependencies have the features of the step `test`, and are built.
    let mut targets = vec!["--workspace"];
    targets.extend(selection.integration_targets().into_iter().flat_map(|target| ["--test", target]));

    let mut tests = workspace.cargo();
    let mut output = String::new();
    tests.args(["test", "--locked", "--no-fail-fast", "--lib"]).args(&targets).arg("--").args(selection.names());
    mutated_build::build_with(&mut tests, workspace)?;
    process::run_watched(tests.env(RECORD, records.path()), LIMIT, |line| output.push_str(line))?;
    for name in selection.names() {
        ensure!(output.contains(&format!("{name} ")), "the test `{name}` is for mutations, but did not run");
    }

    let mut build = workspace.cargo();
    build.args(["build", "--locked", "--bin", "blockraft-sim"]).args(&targets);
    let target = mutated_build::build_with(&mut build, workspace)?;
    process::run(&mut build, LIMIT)?;
    let mut simulator = Command::new(target.join("debug/blockraft-sim"));
    // A search ends at its first finding, and the rarest bug needs over a thousand seeds.
    simulator
        .args(["--seeded-bugs", "--seconds", "600"])
        .env(RECORD, records.path())
        .env("CARGO_PKG_NAME", "simulator");
    process::run(&mut simulator, LIMIT)?;

    let listed = sources::listed_mutations(workspace)?;
    all_were_made(&listed, records.path())?;
    println!("All {} mutations were detected, in {} tests and the simulator.", listed.len(), selection.names().count());
    Ok(())
}

/// Fails unless a mutated text of each mutation ran under the check that has to detect the mutation.
fn all_were_made(listed: &[Mutation], records: &Path) -> Result<()> {
    let mut left_out = Vec::new();
    for Mutation { name, detected_by, .. } in listed {
        if !fs::read_to_string(records.join(detected_by)).is_ok_and(|made| made.lines().any(|line| line == name)) {
            left_out.push(format!("{name} (by {detected_by})"));
        }
    }
    ensure!(
        left_out.is_empty(),
        "these mutations were never reached: {}\n  Fix: choose each in a test under `#[cfg(mutations)]`, or correct \
         `detected_by`.",
        left_out.join(", ")
    );
    Ok(())
}

const LIMIT: Duration = Duration::from_secs(30 * 60);

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Mutation, all_were_made};

    #[test]
    fn a_mutation_counts_only_if_the_named_check_made_it() {
        let text = "name = 'Lost'\ndescription = ''\nsource = ''\ndetected_by = 'core'\nsite = []";
        let listed: [Mutation; 1] = [toml::from_str(text).unwrap()];
        let records = tempfile::tempdir().unwrap();
        for (check, made) in [("simulator", "Lost\n"), ("core", "LostTail\n"), ("core", "LostTail\nLost\n")] {
            assert!(all_were_made(&listed, records.path()).unwrap_err().to_string().contains("Lost (by core)"));
            fs::write(records.path().join(check), made).unwrap();
        }
        all_were_made(&listed, records.path()).unwrap();
    }
}
