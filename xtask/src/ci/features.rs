//! Checks that plain cargo, the demo and every part of the tests share one build, and that the features of
//! `blockraft` work separately.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::process;
use crate::test::library::LibrarySuite;
use crate::workspace::Workspace;

/// Cargo compiles a dependency again, and everything above it, if the selected targets give it other features.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let whole = ["--workspace".to_owned()];
    let of_all_tests = features(workspace, WITH_TESTS, &whole)?;
    for (build, edges, packages, manifest) in [
        ("`cargo build`", WITHOUT_TESTS, &whole[..], "tests/features"),
        ("the library suite", WITH_TESTS, &LibrarySuite::find(workspace)?.packages(), "tests/features"),
        ("`cargo xtask`", WITHOUT_TESTS, &["--package=xtask".to_owned()], "xtask"),
    ] {
        let different = Vec::from_iter(features(workspace, edges, packages)?.difference(&of_all_tests).cloned());
        ensure!(
            different.is_empty(),
            "{build} gives these fewer features than `cargo test`: {}\n  Fix: add the missing features to the \
             dependencies in {manifest}/Cargo.toml.",
            different.join("; ")
        );
    }
    Ok(())
}

/// The workspace builds `blockraft` only with all features but `aws-lc-rs`, which would hide a missing `cfg`.
pub(crate) fn check_facade(workspace: &Workspace) -> Result<()> {
    for features in ["", "blocks", "object_store", "ring", "rocksdb"] {
        let mut cargo = workspace.cargo();
        cargo.args(["clippy", "--locked", "--package=blockraft", "--no-default-features", "--features", features]);
        process::run_quoted(cargo.args(["--", "-D", "warnings"]), Duration::from_secs(60 * 60))?;
    }
    Ok(())
}

/// A line for each package, with its features.
fn features(workspace: &Workspace, edges: &str, packages: &[String]) -> Result<BTreeSet<String>> {
    let mut cargo = workspace.cargo();
    cargo.args(["tree", "--locked", "--prefix=none", "--format={p} {f}", "--edges", edges]);
    let tree = process::capture(cargo.args(packages))?;
    Ok(tree.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect())
}

const WITHOUT_TESTS: &str = "normal,build";
const WITH_TESTS: &str = "normal,build,dev";
