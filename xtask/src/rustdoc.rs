//! Runs rustdoc on the crates that clippy has checked. Its JSON output serves both the steps `doc` and `api`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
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
    let mut cargo = command(workspace)?;
    cargo.args(documented_programs(&metadata).into_iter().flat_map(|name| ["--bin", name]));
    let directory = run(workspace, cargo, &current_target(workspace)?, "--deny=warnings")?;
    CHECKED.get_or_init(|| directory);
    Ok(())
}

/// The directory with a JSON file for each library. Reuses the output of [`check`], and tolerates warnings.
pub(crate) fn of_workspace(workspace: &Workspace) -> Result<PathBuf> {
    match CHECKED.get() {
        Some(directory) => Ok(directory.clone()),
        None => run(workspace, command(workspace)?, &current_target(workspace)?, "--cap-lints=allow"),
    }
}

/// Like [`of_workspace`], for the sources of another commit. The compiled dependencies are shared.
pub(crate) fn of_checkout(workspace: &Workspace, checkout: &Path) -> Result<PathBuf> {
    // Cargo shares only dependencies with equal settings.
    let mut manifest: toml::Table = toml::from_str(&fs::read_to_string(workspace.root().join("Cargo.toml"))?)?;
    manifest.retain(|key, _| key == "profile");
    let profiles = checkout.join("profiles.toml");
    fs::write(&profiles, manifest.to_string())?;
    let mut cargo = command(workspace)?;
    cargo.arg("--manifest-path").arg(checkout.join("Cargo.toml")).arg("--config").arg(profiles);
    // Without a wrapper of its own, cargo could take the crates of one checkout for those of the other.
    cargo.env("RUSTC_WORKSPACE_WRAPPER", script(checkout.join("rustc-wrapper"), "exec")?);
    run(workspace, cargo, &checkout.join("target"), "--cap-lints=allow")
}

fn command(workspace: &Workspace) -> Result<Command> {
    let mut cargo = workspace.cargo();
    cargo.args(["doc", "--no-deps", "--locked", "--keep-going", "--workspace", "--lib"]);
    // The variables of `cargo clippy -- -D warnings`. With others, cargo would check our crates once more.
    let sysroot = process::capture(workspace.rustc().args(["--print", "sysroot"]))?;
    if let Ok(driver) = Path::new(sysroot.trim()).join("bin/clippy-driver").canonicalize() {
        cargo.env("RUSTC_WORKSPACE_WRAPPER", driver);
        cargo.env("CLIPPY_ARGS", "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__");
    }
    Ok(cargo)
}

fn run(workspace: &Workspace, mut cargo: Command, target: &Path, lint_level: &str) -> Result<PathBuf> {
    let shared = programs::target(workspace)?;
    fs::create_dir_all(shared.join("api"))?;
    // Set for cargo, the variable would make build scripts run again.
    cargo.env("RUSTDOC", script(shared.join("api/rustdoc"), "RUSTC_BOOTSTRAP=1 exec rustdoc")?);
    cargo.env("CARGO_BUILD_BUILD_DIR", shared).env("CARGO_TARGET_DIR", target);
    process::run_quoted(cargo.env("RUSTDOCFLAGS", format!("{AS_JSON} {lint_level}")), LIMIT)?;
    Ok(target.join("doc"))
}

fn current_target(workspace: &Workspace) -> Result<PathBuf> {
    Ok(programs::target(workspace)?.join("api/current"))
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

/// The output directory of a successful [`check`] in this process.
static CHECKED: OnceLock<PathBuf> = OnceLock::new();

pub(crate) const AS_JSON: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items";

const LIMIT: Duration = Duration::from_secs(60 * 60);
