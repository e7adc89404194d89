//! Compiles the crates that inherit the workspace's `rust-version` with that release of Rust.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::live::programs;
use crate::skipped::Skipped;
use crate::workspace::Workspace;
use crate::{cache, process, tool};

/// Only the compiler is old. An old cargo doesn't know the `include` in `.cargo/config.toml`, which users never read.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let manifest: toml::Value = toml::from_str(&std::fs::read_to_string(workspace.root().join("Cargo.toml"))?)?;
    let version = manifest.get("workspace").and_then(|table| table.get("package")?.get("rust-version")?.as_str());
    let version = version.context("Cargo.toml states no `rust-version`")?;
    let mut cargo = workspace.cargo();
    cargo.args(["check", "--locked"]).env("RUSTC", install(version)?);
    // A directory of its own keeps this step from holding the lock of the other builds.
    let target = programs::target(workspace)?.join("oldest-rust");
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target);
    for member in workspace.members()?.iter().filter(|member| member.rust_version.as_deref() == Some(version)) {
        cargo.args(["--package", &member.name]);
    }
    process::run_quoted(&mut cargo, LIMIT)
}

/// Installs the compiler once per machine, and returns its path.
fn install(version: &str) -> Result<PathBuf> {
    let _lock = cache::lock("oldest-rust")?;
    let prefix = cache::folder()?.join(format!("rust-{version}"));
    let rustc = prefix.join("bin/rustc");
    if !rustc.try_exists()? {
        let reason = format!("micromamba is needed to install Rust {version} from conda-forge");
        ensure!(process::exists("micromamba"), Skipped(reason));
        tool::install_prebuilt("rust", version, &prefix)
            .map_err(|error| Skipped(format!("Rust {version} can't be installed from conda-forge: {error:#}")))?;
    }
    Ok(rustc)
}

/// In CI, the compiler gets only the CPU time that the tests leave.
const LIMIT: Duration = Duration::from_secs(3 * 60 * 60);
