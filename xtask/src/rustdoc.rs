//! Checks the documentation of all crates with rustdoc.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::live::programs;
use crate::process::{self, script};
use crate::workspace::Workspace;

/// Documents the targets of a plain `cargo doc`, and fails at a warning.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let text = process::capture(workspace.cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let mut cargo = workspace.cargo();
    cargo.args(["doc", "--no-deps", "--locked", "--keep-going", "--workspace", "--lib"]);
    cargo.args(documented_programs(&metadata).into_iter().flat_map(|name| ["--bin", name]));
    let shared = programs::target(workspace)?;
    let output = shared.join("doc-check");
    fs::create_dir_all(&output)?;
    // Set for cargo, the variable would make build scripts run again.
    cargo.env("RUSTDOC", script(output.join("rustdoc"), "RUSTC_BOOTSTRAP=1 exec rustdoc")?);
    cargo.env("CARGO_BUILD_BUILD_DIR", shared).env("CARGO_TARGET_DIR", output);
    process::run_quoted(cargo.env("RUSTDOCFLAGS", FLAGS), LIMIT)
}

/// The programs that cargo documents: those without a library of the same name.
fn documented_programs(metadata: &Value) -> Vec<&str> {
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let targets = packages.filter_map(|package| package["targets"].as_array()).flatten();
    let named = |kind: &'static str| {
        let documented = targets.clone().filter(move |target| target["kind"][0] == kind && target["doc"] == true);
        documented.filter_map(|target| target["name"].as_str())
    };
    named("bin").filter(|program| !named("lib").any(|library| library == program.replace('-', "_"))).collect()
}

/// Only the warnings matter, so JSON saves rendering the pages.
const FLAGS: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --deny=warnings";

const LIMIT: Duration = Duration::from_secs(60 * 60);
