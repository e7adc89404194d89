//! Builds from a git URL, which share third-party crates with the workspace, and never share our own.
//!
//! `cargo install --git` gives the crates of a checkout the same file names at every commit, even the workspace's
//! names, and assumes that files in cargo's home never change. So a used build directory would supply stale crates. The
//! path of a workspace wrapper is part of those names, and here each commit has another wrapper.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process;

/// The settings of these builds. When the value is dropped, our crates of these builds leave the shared directory.
#[derive(Debug)]
pub(crate) struct Builds {
    shared: PathBuf,
    before: BTreeSet<PathBuf>,
    scratch: PathBuf,
    wrapper: PathBuf,
}

impl Builds {
    /// `manifest` is the text of the workspace's `Cargo.toml`, and `shared` the workspace's target directory.
    pub(crate) fn prepare(manifest: &str, shared: PathBuf, scratch: &Path, commit: &str) -> Result<Self> {
        let wrapper = process::script(scratch.join(format!("rustc-at-{commit}")), "exec")?;
        fs::write(scratch.join(PROFILE), profile(manifest)?)?;
        Ok(Self { before: ours(&shared), shared, scratch: scratch.to_owned(), wrapper })
    }

    pub(crate) fn cargo(&self, subcommand: &str) -> Command {
        let mut cargo = process::cargo();
        cargo.args([subcommand, "--config"]).arg(self.scratch.join(PROFILE));
        cargo.env("CARGO_BUILD_BUILD_DIR", &self.shared).env("CARGO_TARGET_DIR", self.scratch.join("target"));
        cargo.env("RUSTC_WORKSPACE_WRAPPER", &self.wrapper).env("CARGO_INCREMENTAL", "0");
        cargo
    }

    /// The path of a built program.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.scratch.join("target/debug").join(name)
    }
}

impl Drop for Builds {
    fn drop(&mut self) {
        for path in ours(&self.shared).difference(&self.before) {
            if let Err(error) = fs::remove_dir_all(path) {
                eprintln!("can't remove {}: {error}", path.display());
            }
        }
    }
}

/// The builds of our crates. Cargo keeps each one in `debug/build/PACKAGE/HASH`.
fn ours(shared: &Path) -> BTreeSet<PathBuf> {
    let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    entries(shared.join("debug/build"))
        .filter(|package| package.file_name().to_string_lossy().contains("blockraft"))
        .flat_map(|package| entries(package.path()))
        .map(|build| build.path())
        .collect()
}

/// The workspace's debug profile, since cargo shares only crates with equal settings. Crates that are compiled again
/// anyway aren't optimised, and get no debug information.
fn profile(manifest: &str) -> Result<String> {
    let manifest: toml::Table = toml::from_str(manifest).context("can't understand Cargo.toml")?;
    let dev = manifest.get("profile").and_then(|profiles| profiles.get("dev"));
    let mut dev = dev.context("Cargo.toml has no [profile.dev]")?.clone();
    if let Some(debug) = dev.get_mut("debug") {
        *debug = false.into();
    }
    for (name, settings) in dev.get_mut("package").and_then(toml::Value::as_table_mut).into_iter().flatten() {
        if (name.starts_with("blockraft") || WITH_OTHER_FEATURES.contains(&name.as_str()))
            && let Some(level) = settings.get_mut("opt-level")
        {
            *level = 0.into();
        }
    }
    Ok(format!("profile.dev = {dev}\n"))
}

/// Optimised crates that tests use with more features, of their own or of a dependency.
const WITH_OTHER_FEATURES: [&str; 6] = ["quinn", "quinn-proto", "ring", "sha2", "sha3", "tokio"];

const PROFILE: &str = "profile.toml";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::Builds;
    use crate::process::capture;

    const MANIFEST: &str = "[package]\nname = 'blockraft'\nedition = '2024'\n[dependencies]\nword.path = 'word'\n\
                            [workspace]\n[profile.dev]\ndebug = false\npackage.'*'.debug = false\n";

    #[test]
    fn a_used_build_directory_supplies_no_crate_of_an_older_commit() {
        let dir = tempfile::tempdir().unwrap();
        let scratch = dir.path();
        let repository = dir.path().join("repository");
        let write = |path: &str, text: &str| {
            fs::create_dir_all(repository.join(path).parent().unwrap()).unwrap();
            fs::write(repository.join(path), text).unwrap();
        };
        write("Cargo.toml", MANIFEST);
        write("src/main.rs", "fn main() { print!(\"{}\", word::WORD); }");
        write("word/Cargo.toml", "[package]\nname = 'word'\nedition = '2024'\n");
        let commit = |word: &str| {
            write("word/src/lib.rs", &format!("pub const WORD: &str = {word:?};"));
            let script = "unset GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE; git init && git add . && \
                          git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false commit -m word";
            capture(Command::new("sh").current_dir(&repository).args(["-c", script])).unwrap();
        };
        let own_builds = scratch.join("shared/debug/build/blockraft");
        fs::create_dir_all(own_builds.join("earlier")).unwrap();
        let install = |commit: &str| {
            let builds = Builds::prepare(MANIFEST, scratch.join("shared"), scratch, commit).unwrap();
            let mut cargo = builds.cargo("install");
            cargo.args(["--debug", "--force", "blockraft", "--git"]).arg(format!("file://{}", repository.display()));
            capture(cargo.arg("--root").arg(scratch).env("CARGO_HOME", scratch.join("home"))).unwrap();
            assert!(fs::read_dir(&own_builds).unwrap().count() > 1);
            capture(&mut Command::new(scratch.join("bin/blockraft"))).unwrap()
        };
        commit("old");
        assert_eq!(install("1"), "old");
        let remaining = Vec::from_iter(fs::read_dir(&own_builds).unwrap().map(|build| build.unwrap().file_name()));
        assert_eq!(remaining, ["earlier"]);
        commit("new");
        assert_eq!(install("1"), "old", "the control: with the same wrapper, cargo takes the stale crate");
        assert_eq!(install("2"), "new");
    }
}
