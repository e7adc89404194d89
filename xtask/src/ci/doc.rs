//! Builds the documentation on the crates that the step `clippy` has checked.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::process;
use crate::workspace::Workspace;

/// Documents the targets of a plain `cargo doc`, and fails at a warning.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let text = process::capture(workspace.cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let mut cargo = workspace.cargo();
    cargo.args(["doc", "--workspace", "--no-deps", "--locked", "--lib"]).env("RUSTDOCFLAGS", "-D warnings");
    cargo.args(programs(&metadata).into_iter().flat_map(|name| ["--bin", name]));
    // With any example among the targets, dependencies have the same features as for clippy.
    cargo.args(["--example", "counter"]);
    // The variables of `cargo clippy -- -D warnings`. With others, cargo would check our crates once more.
    let sysroot = process::capture(workspace.rustc().args(["--print", "sysroot"]))?;
    if let Ok(driver) = Path::new(sysroot.trim()).join("bin/clippy-driver").canonicalize() {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", driver);
        cargo.env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__");
    }
    process::run(&mut cargo, Duration::from_secs(15 * 60))
}

/// The programs that cargo documents: those without a library of the same name.
fn programs(metadata: &Value) -> Vec<&str> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let targets = packages.filter_map(|package| package["targets"].as_array()).flatten();
    let named = |kind: &'static str| {
        let documented = targets.clone().filter(move |target| target["kind"][0] == kind && target["doc"] == true);
        documented.filter_map(|target| target["name"].as_str())
    };
    named("bin").filter(|program| !named("lib").any(|library| library == program.replace('-', "_"))).collect()
}
