//! `cargo xtask api`: compares the public Rust items with those of the last release, by cargo-semver-checks.

mod exports;
mod merge;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::Value;

use crate::api::exports::Exports;
use crate::live::programs;
use crate::tool::Tool;
use crate::workspace::Workspace;
use crate::{process, rustdoc, setup};

/// Check that the published crates have no breaking change since the last release, and that new types can grow
///
/// Runs cargo-semver-checks, which is installed on first use. Re-exports between our crates are followed. The tool
/// doesn't detect changed types of arguments, results or fields; the programs in tests/released cover many of those.
#[derive(Debug, Default, Args)]
pub(crate) struct Api {
    /// All crates are checked together, since their APIs contain each other's types
    #[arg(long = "package", short, value_name = "CRATE", hide = true)]
    packages: Vec<String>,

    /// Compare with this commit instead of the last release, whose API is stored in tests/released
    #[arg(long, value_name = "COMMIT")]
    against: Option<String>,

    /// Store the API of the last release again, after a release or a change of the toolchain
    #[arg(long, conflicts_with_all = ["packages", "against"])]
    save: bool,
}

impl Api {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let work = programs::target(workspace)?.join("api");
        fs::create_dir_all(&work)?;
        if self.save {
            return store(workspace, &of_commit(workspace, LAST_RELEASE, &work)?);
        }
        let (release, old) = match &self.against {
            Some(commit) => (commit.as_str(), of_commit(workspace, commit, &work)?),
            None => (LAST_RELEASE, stored(workspace)?),
        };
        let new = merged(workspace.root(), &rustdoc::of_workspace(workspace)?)?;
        ensure!(old["format_version"] == new["format_version"], "the toolchain's JSON format has changed\n  {SAVE}");
        if !self.packages.is_empty() {
            println!("One run covers all crates, and not only {}.", self.packages.join(", "));
        }
        let mut errors = own_findings(&Exports::of(&old), &Exports::of(&new));
        errors.extend(semver_checks(&old, &new, &work).err().map(|error| format!("{error:#}")));
        ensure!(errors.is_empty(), "the comparison with {release} failed:\n{}", errors.join("\n"));
        let count = new["index"]["0"]["inner"]["module"]["items"].as_array().map_or(0, Vec::len);
        println!("No break since {release} was found in {count} crates, and all new types can grow.");
        Ok(())
    }
}

/// Installs cargo-semver-checks, and returns its path.
pub(crate) fn install_tool() -> Result<PathBuf> {
    SEMVER_CHECKS.find_or_install()
}

fn own_findings(old: &Exports<'_>, new: &Exports<'_>) -> Vec<String> {
    let lost = new.lost_reexports(old).into_iter().map(|path| format!("{path} is no longer re-exported"));
    let exhaustive = new.new_exhaustive_types(old).into_iter().map(|path| {
        format!(
            "{path} is new, and could never get another variant or field\n  Fix: add `#[non_exhaustive]`, or say why \
             not in `#[expect(clippy::exhaustive_enums, reason = \"…\")]` (for a struct, `exhaustive_structs`)."
        )
    });
    lost.chain(exhaustive).collect()
}

fn semver_checks(old: &Value, new: &Value, work: &Path) -> Result<()> {
    fs::write(work.join("old.json"), old.to_string())?;
    fs::write(work.join("new.json"), new.to_string())?;
    let mut check = Command::new(install_tool()?);
    // Judged by version numbers, a step from 0.1 to 0.2 would allow every break.
    check.current_dir(work).args(["semver-checks", "--release-type=minor"]);
    process::run_quoted(check.args(["--baseline-rustdoc=old.json", "--current-rustdoc=new.json"]), LIMIT)
}

fn of_commit(workspace: &Workspace, commit: &str, work: &Path) -> Result<Value> {
    let git = |arguments: &[&str]| process::capture(Command::new("git").current_dir(workspace.root()).args(arguments));
    let commit = git(&["rev-parse", "--verify", &format!("{commit}^{{commit}}")])
        .with_context(|| format!("this clone lacks {commit}; try `git fetch --unshallow`"))?;
    let (checkout, archive) = (work.join(commit.trim()), work.join("release.tar"));
    fs::create_dir_all(&checkout)?;
    git(&["archive", &format!("--output={}", archive.display()), commit.trim()])?;
    process::capture(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&checkout))?;
    merged(&checkout, &rustdoc::of_checkout(workspace, &checkout)?)
}

/// The API of all packages of `checkout` that may go to a registry, from rustdoc's files in `directory`.
fn merged(checkout: &Path, directory: &Path) -> Result<Value> {
    let mut cargo = process::cargo();
    let text = process::capture(cargo.current_dir(checkout).args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let packages = metadata["packages"].as_array().context("`cargo metadata` names no packages")?;
    let published = packages.iter().filter(|package| package["publish"].is_null());
    let read = |name: &str| {
        let path = directory.join(format!("{}.json", name.replace('-', "_")));
        let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
        Ok(serde_json::from_str(&text)?)
    };
    merge::merge(&published.filter_map(|package| package["name"].as_str()).map(read).collect::<Result<Vec<_>>>()?)
}

/// With the stored API, the check needs neither the git history nor a build of the release.
fn stored(workspace: &Workspace) -> Result<Value> {
    let path = stored_path(workspace).with_extension("json.gz");
    let text = process::capture(Command::new("gzip").args(["--decompress", "--stdout"]).arg(path));
    Ok(serde_json::from_str(&text.with_context(|| format!("can't read the API of {LAST_RELEASE}\n  {SAVE}"))?)?)
}

fn store(workspace: &Workspace, api: &Value) -> Result<()> {
    let path = stored_path(workspace);
    fs::write(&path, api.to_string())?;
    process::capture(Command::new("gzip").args(["--best", "--no-name", "--force"]).arg(&path))?;
    println!("Wrote {}.gz. Commit it, and delete the file of the release before.", path.display());
    Ok(())
}

fn stored_path(workspace: &Workspace) -> PathBuf {
    workspace.root().join(format!("tests/released/{LAST_RELEASE}-api.json"))
}

/// Release 0.6.0.
const LAST_RELEASE: &str = "eb1c6fc1";

const SAVE: &str = "Fix: run `cargo xtask api --save`.";

/// The version has to read the JSON of the pinned toolchain.
const SEMVER_CHECKS: Tool = Tool { name: "cargo-semver-checks", version: "0.51.0" };

/// In CI, the tool gets only the CPU time that the tests leave.
const LIMIT: Duration = Duration::from_secs(3 * 60 * 60);

#[cfg(test)]
mod tests;
