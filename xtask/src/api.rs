//! `cargo xtask api`: compares the public Rust items with those of the last release, by cargo-semver-checks.

mod comparison;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::Value;

use crate::api::comparison::Comparison;
use crate::live::programs;
use crate::process::{self, script};
use crate::rustdoc;
use crate::setup;
use crate::skipped::Skipped;
use crate::tool::Tool;
use crate::workspace::Workspace;

/// Check that the published crates have no breaking change since the last release
///
/// Runs cargo-semver-checks, which is installed on first use. An item that moved to another crate is followed if its
/// old path re-exports it by name. The tool doesn't detect changed types of arguments, results or fields, and doesn't
/// check items that the release already re-exported from another crate.
#[derive(Debug, Args)]
pub(crate) struct Api {
    /// Check only these crates
    #[arg(long = "package", short, value_name = "CRATE")]
    packages: Vec<String>,

    /// The commit to compare with
    #[arg(long, value_name = "COMMIT", default_value = LAST_RELEASE)]
    against: String,
}

impl Api {
    /// All published crates against the last release.
    pub(crate) fn whole() -> Self {
        Self { packages: Vec::new(), against: LAST_RELEASE.to_owned() }
    }

    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let git =
            |arguments: &[&str]| process::capture(Command::new("git").current_dir(workspace.root()).args(arguments));
        let commit = git(&["rev-parse", "--verify", &format!("{}^{{commit}}", self.against)])
            .with_context(|| Skipped(format!("this clone lacks {}; try `git fetch --unshallow`", self.against)))?;
        let work = programs::target(workspace)?.join("api");
        let release = work.join(commit.trim());
        fs::create_dir_all(&release)?;
        let archive = work.join("release.tar");
        git(&["archive", &format!("--output={}", archive.display()), commit.trim()])?;
        process::capture(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&release))?;

        let published = published(&release)?;
        for name in &self.packages {
            ensure!(published.contains(name), "{} has no library {name}, only {}", self.against, published.join(", "));
        }
        let names = if self.packages.is_empty() { published } else { self.packages };
        let tool = SEMVER_CHECKS.find_or_install()?;
        let (old, new) = (release.join("target"), work.join("current"));
        let mut cargo = rustdoc::of_libraries(workspace)?;
        cargo.arg("--manifest-path").arg(release.join("Cargo.toml"));
        cargo.arg("--config").arg(profile(workspace, &work)?);
        // Without a wrapper of the release's own, cargo could take the crates of one checkout for those of the other.
        cargo.env("RUSTC_WORKSPACE_WRAPPER", script(release.join("rustc-wrapper"), "exec")?);
        document(workspace, cargo, &old)?;
        document(workspace, rustdoc::of_libraries(workspace)?, &new)?;
        let current = |name: &str| read(&new, name);
        let mut broken = Vec::new();
        for name in &names {
            for Comparison { about, old, new } in comparison::all(name, read(&old, name)?, &current(name)?, current)? {
                println!("\n== {about}");
                fs::write(work.join("old.json"), old.to_string())?;
                fs::write(work.join("new.json"), new.to_string())?;
                let mut check = Command::new(&tool);
                // Judged by version numbers, a step from 0.1 to 0.2 would allow every break.
                check.current_dir(&work).args(["semver-checks", "--release-type=minor"]);
                check.args(["--baseline-rustdoc=old.json", "--current-rustdoc=new.json"]);
                broken.extend(process::run(&mut check, LIMIT).err().map(|_| about));
            }
        }
        ensure!(broken.is_empty(), "the comparison with {} failed for: {}", self.against, broken.join("; "));
        println!("\nNo break since {} was found in: {}.", self.against, names.join(", "));
        Ok(())
    }
}

/// The packages of a checkout that may go to a registry. Each has a library.
fn published(checkout: &Path) -> Result<Vec<String>> {
    let mut cargo = process::cargo();
    let text = process::capture(cargo.current_dir(checkout).args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let packages = metadata["packages"].as_array().context("`cargo metadata` names no packages")?;
    let published = packages.iter().filter(|package| package["publish"].is_null());
    Ok(published.filter_map(|package| package["name"].as_str().map(str::to_owned)).collect())
}

/// Writes rustdoc's JSON below `target`. The tool itself would compile the dependencies once per crate, in unlocked
/// versions.
fn document(workspace: &Workspace, mut cargo: Command, target: &Path) -> Result<()> {
    let shared = programs::target(workspace)?;
    // Set for cargo, the variable would make build scripts run again.
    cargo.env("RUSTDOC", script(shared.join("api/rustdoc"), "RUSTC_BOOTSTRAP=1 exec rustdoc")?);
    cargo.env("CARGO_BUILD_BUILD_DIR", shared).env("CARGO_TARGET_DIR", target).env("RUSTDOCFLAGS", AS_JSON);
    process::run(&mut cargo, LIMIT)
}

fn read(target: &Path, package: &str) -> Result<Value> {
    let path = target.join(format!("doc/{}.json", package.replace('-', "_")));
    let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
    Ok(serde_json::from_str(&text)?)
}

/// Writes the current profiles into a file for `--config`, since cargo shares only dependencies with equal settings.
fn profile(workspace: &Workspace, work: &Path) -> Result<PathBuf> {
    let mut manifest: toml::Table = toml::from_str(&fs::read_to_string(workspace.root().join("Cargo.toml"))?)?;
    manifest.retain(|key, _| key == "profile");
    let path = work.join("profile.toml");
    fs::write(&path, manifest.to_string())?;
    Ok(path)
}

/// Release 0.4.0.
const LAST_RELEASE: &str = "6716dd11";

/// The version has to read the JSON of the pinned toolchain.
const SEMVER_CHECKS: Tool = Tool { name: "cargo-semver-checks", version: "0.51.0" };

const AS_JSON: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

const LIMIT: Duration = Duration::from_secs(45 * 60);
