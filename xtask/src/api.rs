//! `cargo xtask api`: compares the public Rust items with those of the last release, by cargo-semver-checks.

mod comparison;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::Value;

use crate::api::comparison::Comparison;
use crate::live::programs;
use crate::process;
use crate::setup;
use crate::tool::Tool;
use crate::workspace::Workspace;

/// Check that the published libraries break no program that was written for the last release
#[derive(Debug, Args)]
pub(crate) struct Api {
    /// Check only these crates
    #[arg(long = "package", short, value_name = "CRATE")]
    packages: Vec<String>,

    /// The commit to compare with
    #[arg(long, value_name = "COMMIT", default_value = "da2c7b6")]
    against: String,
}

impl Api {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let git =
            |arguments: &[&str]| process::capture(Command::new("git").current_dir(workspace.root()).args(arguments));
        let commit = git(&["rev-parse", "--verify", &format!("{}^{{commit}}", self.against)])
            .with_context(|| format!("this clone lacks {}; try `git fetch --unshallow`", self.against))?;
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
        // In a shared target folder, cargo would take the crates of one checkout for those of the other.
        let old = document(workspace, &release, &release.join("target"), &names)?;
        let current = |names: &[String]| document(workspace, workspace.root(), &work.join("current"), names);
        let new = current(&names)?;
        let other = |name: &str| match new.get(name) {
            Some(items) => Ok(items.clone()),
            None => current(&[name.to_owned()])?.remove(name).context("a crate wasn't documented"),
        };
        let mut broken = Vec::new();
        for (name, old) in old {
            for Comparison { about, old, new } in comparison::all(&name, old, &new[&name], other)? {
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

/// Rustdoc's JSON for each package. The tool itself would compile the dependencies once per crate, in unlocked versions.
fn document(
    workspace: &Workspace,
    checkout: &Path,
    target: &Path,
    names: &[String],
) -> Result<BTreeMap<String, Value>> {
    let mut cargo = workspace.cargo();
    cargo.args(["doc", "--locked", "--no-deps", "--lib", "--manifest-path"]).arg(checkout.join("Cargo.toml"));
    cargo.args(names.iter().map(|name| format!("--package={name}")));
    cargo.env("CARGO_TARGET_DIR", target).env("RUSTC_BOOTSTRAP", "1").env("RUSTDOCFLAGS", AS_JSON);
    process::run(&mut cargo, LIMIT)?;
    let read = |name: &String| {
        let path = target.join(format!("doc/{}.json", name.replace('-', "_")));
        let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
        Ok((name.clone(), serde_json::from_str(&text)?))
    };
    names.iter().map(read).collect()
}

/// The version has to read the JSON of the pinned toolchain.
const SEMVER_CHECKS: Tool = Tool { name: "cargo-semver-checks", version: "0.51.0" };

const AS_JSON: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

const LIMIT: Duration = Duration::from_secs(45 * 60);
