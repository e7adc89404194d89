//! The debug programs of the last release, built once per machine and kept in the user's cache directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::live::scratch::Scratch;
use crate::workspace::Workspace;
use crate::{cache, process, setup};

/// The directory with the [`PROGRAMS`], laid out like `target/debug`.
pub(crate) fn find_or_build(workspace: &Workspace) -> Result<PathBuf> {
    let name = format!("release-{}", LAST_RELEASE.version);
    let _lock = cache::lock(&name)?;
    let directory = cache::dir()?.join(name);
    if !is_complete(&directory)? {
        build(workspace, &directory)?;
    }
    process::capture(Command::new(directory.join("blockraft")).arg("--version"))
        .and_then(|output| check_version(&output))
        .with_context(|| format!("delete {}, so that the release is built again", directory.display()))?;
    Ok(directory)
}

fn is_complete(directory: &Path) -> Result<bool> {
    for program in PROGRAMS {
        if !directory.join(program).try_exists()? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn build(workspace: &Workspace, directory: &Path) -> Result<()> {
    // On the cache's file system, a rename installs each program completely or not at all.
    let scratch = Scratch::claim(directory.parent(), "release")?;
    let sources = extract(workspace.root(), scratch.path())?;
    // This file names the machine's libclang and RocksDB.
    setup::ensure(workspace)?;
    fs::copy(workspace.root().join(".cargo/local.toml"), sources.join(".cargo/local.toml"))?;

    let target = sources.join("target");
    let mut cargo = process::cargo();
    cargo.current_dir(&sources).env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target);
    cargo.args(["build", "--locked", "--workspace"]);
    for program in PROGRAMS {
        cargo.args(program.strip_prefix("examples/").map_or(["--bin", program], |example| ["--example", example]));
    }
    process::run_quoted(&mut cargo, BUILD_TIME_MAX)?;

    fs::create_dir_all(directory.join("examples"))?;
    for program in PROGRAMS {
        fs::rename(target.join("debug").join(program), directory.join(program))
            .with_context(|| format!("can't move {program} to {}", directory.display()))?;
    }
    Ok(())
}

/// Unpacks the release's sources from the history of `checkout` into `scratch`, and returns their directory.
fn extract(checkout: &Path, scratch: &Path) -> Result<PathBuf> {
    let Release { version, commit } = LAST_RELEASE;
    let archive = scratch.join("sources.tar");
    let mut git = Command::new("git");
    // A hook's variable could select another repository.
    git.current_dir(checkout)
        .env_remove("GIT_DIR")
        .args(["archive", "--prefix=sources/", "--output"])
        .arg(&archive)
        .arg(commit);
    process::capture(&mut git).with_context(|| {
        format!("can't read release {version} from git's history; in a shallow clone, run `git fetch --unshallow`")
    })?;
    process::capture(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(scratch))?;
    Ok(scratch.join("sources"))
}

/// An upgrade from any other program would prove nothing about the release.
fn check_version(output: &str) -> Result<()> {
    let expected = format!("blockraft {}", LAST_RELEASE.version);
    ensure!(output.trim() == expected, "the program reports `{}` instead of `{expected}`", output.trim());
    Ok(())
}

struct Release {
    version: &'static str,
    commit: &'static str,
}

const LAST_RELEASE: Release = Release { version: "0.7.0", commit: "fb72db49bbed6454fb0b8d9de89fd5448440e12d" };

/// What `--old`, `--old-program` and `--programs` of `cargo xtask cluster` can run.
const PROGRAMS: [&str; 5] =
    ["blockraft", "blockraft-load", "examples/block_fault_test", "examples/fault_test", "examples/key_value"];

const BUILD_TIME_MAX: Duration = Duration::from_secs(3 * 60 * 60);

#[cfg(test)]
mod tests {
    use super::{Command, LAST_RELEASE, PROGRAMS, check_version, extract, fs, is_complete, process};

    #[test]
    fn a_program_of_another_version_is_refused() {
        let version = LAST_RELEASE.version;
        check_version(&format!("blockraft {version}\n")).unwrap();
        for other in ["blockraft 0.6.0\n", &format!("blockraft {version}-rc.1\n"), ""] {
            assert!(check_version(other).unwrap_err().to_string().contains("instead of"), "{other}");
        }
    }

    #[test]
    fn a_clone_without_the_release_is_told_how_to_fetch_it() {
        let clone = tempfile::tempdir().unwrap();
        process::capture(Command::new("git").env_remove("GIT_DIR").arg("init").arg(clone.path())).unwrap();
        let error = extract(clone.path(), clone.path()).unwrap_err();
        assert!(error.to_string().contains("git fetch --unshallow"), "{error:#}");
    }

    #[test]
    fn the_cache_is_reused_only_if_it_has_every_program() {
        let cache = tempfile::tempdir().unwrap();
        fs::create_dir(cache.path().join("examples")).unwrap();
        for program in PROGRAMS {
            assert!(!is_complete(cache.path()).unwrap(), "{program} is missing");
            fs::write(cache.path().join(program), "").unwrap();
        }
        assert!(is_complete(cache.path()).unwrap());
    }
}
