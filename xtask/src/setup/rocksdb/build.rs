//! Builds `librocksdb-sys` alone, with the versions of the workspace's lock file.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::process;
use crate::setup::local_config::LocalConfig;
use crate::setup::rocksdb::grouped_sources;
use crate::setup::rocksdb::progress::{self, Total};

/// The inputs of the build.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Build<'a> {
    /// The package's directory.
    pub(crate) work: &'a Path,
    /// The version of the crate `rocksdb`.
    pub(crate) version: &'a str,
    /// The lock file that names all other versions.
    pub(crate) lock: &'a Path,
    pub(crate) config: &'a LocalConfig,
    /// Further flags for the C++ compiler.
    pub(crate) flags: &'a str,
}

/// How the C++ sources are handed to the compiler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sources {
    /// Many in one file, so that headers are read a few times instead of hundreds of times; `jobs` compilers run at
    /// once.
    Grouped { jobs: usize },
    /// One by one, as in the crate's own build.
    Single { jobs: usize },
}

impl Build<'_> {
    /// Builds the library and returns its directory.
    pub(crate) fn run(self, sources: Sources) -> Result<PathBuf> {
        let Self { work, version, lock, .. } = self;
        // The remains of an earlier attempt.
        if work.exists() {
            fs::remove_dir_all(work).with_context(|| format!("can't clear {}", work.display()))?;
        }
        fs::create_dir_all(work)?;
        fs::write(work.join("lib.rs"), "")?;
        fs::write(work.join("Cargo.toml"), manifest(version, Patch::None))?;
        fs::copy(lock, work.join("Cargo.lock"))?;
        let crate_dir = dir_of_crate(work)?;
        let (total, jobs) = match sources {
            Sources::Grouped { jobs } => {
                let total = grouped_sources::copy(&crate_dir, &work.join(PATCHED))?;
                fs::write(work.join("Cargo.toml"), manifest(version, Patch::Grouped))?;
                (total, jobs)
            }
            Sources::Single { jobs } => (grouped_sources::count(&crate_dir)?, jobs),
        };
        println!("Building RocksDB's library, once for this machine.");
        self.compile(jobs, total)
    }

    fn compile(self, jobs: usize, total: Total) -> Result<PathBuf> {
        let log = self.work.join("build.log");
        let mut cargo = process::cargo();
        cargo
            .current_dir(self.work)
            .args(["build", "--release", "--package", "librocksdb-sys", "--message-format=json"])
            .arg(format!("--jobs={jobs}"))
            .env("CARGO_TARGET_DIR", self.work.join("target"))
            .env("CXXFLAGS", self.flags)
            .env_remove("ROCKSDB_LIB_DIR")
            .env_remove("ROCKSDB_STATIC")
            .stderr(fs::File::create(&log)?)
            .stdout(Stdio::piped());
        for (name, value) in self.config.variables() {
            cargo.env(name, value);
        }
        let mut child = cargo.spawn().context("can't start cargo")?;
        let output = child.stdout.take().expect("standard output was piped above");
        let reader = thread::spawn(move || std::io::read_to_string(output));
        let (ended, end) = mpsc::channel();
        thread::spawn(move || ended.send(process::wait(child, LIMIT)));
        let status = progress::watch(self.work, total, &end)?;
        let messages = reader.join().ok().context("lost the output of cargo")??;
        if !status.success() {
            bail!("RocksDB did not build: {status}. The end of {}:\n{}", log.display(), tail(&log));
        }
        out_dir(&messages).context("cargo did not say where it built librocksdb-sys")
    }
}

/// The sources to build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Patch {
    /// The crate's own sources.
    None,
    /// The grouped copy beside the manifest.
    Grouped,
}

/// Optimisation level 2 is RocksDB's own choice, and builds faster than level 3.
fn manifest(version: &str, patch: Patch) -> String {
    let patch = match patch {
        Patch::Grouped => format!("\n[patch.crates-io]\nlibrocksdb-sys = {{ path = \"{PATCHED}\" }}\n"),
        Patch::None => String::new(),
    };
    format!(
        "[package]\nname = \"rocksdb-once\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\n[lib]\npath = \"lib.rs\"\n\n\
         [dependencies]\n\
         rocksdb = {{ version = \"={version}\", default-features = false, features = [\"bindgen-runtime\"] }}\n\
         {patch}\n[profile.release.package.librocksdb-sys]\nopt-level = 2\n\n[workspace]\n"
    )
}

/// The directory of the crate's sources, fetched by cargo if need be.
fn dir_of_crate(work: &Path) -> Result<PathBuf> {
    // The dependencies of other platforms may never have been fetched.
    let said = process::capture(Command::new("rustc").arg("-vV"))?;
    let host = said.lines().find_map(|line| line.strip_prefix("host: ")).context("rustc doesn't name its platform")?;
    let mut cargo = process::cargo();
    cargo.current_dir(work).args(["metadata", "--format-version=1", "--filter-platform", host]);
    let text = process::capture(&mut cargo)?;
    let metadata: serde_json::Value = serde_json::from_str(&text).context("can't understand `cargo metadata`")?;
    let packages = metadata["packages"].as_array().context("`cargo metadata` names no packages")?;
    let manifest = packages
        .iter()
        .find(|package| package["name"] == "librocksdb-sys")
        .and_then(|package| package["manifest_path"].as_str())
        .context("`cargo metadata` doesn't name librocksdb-sys")?;
    Path::new(manifest).parent().map(Path::to_owned).context("a manifest lies in no folder")
}

/// The output directory of the build script of `librocksdb-sys`, from cargo's JSON messages.
fn out_dir(messages: &str) -> Option<PathBuf> {
    messages.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok()).find_map(|message| {
        let executed = message["reason"] == "build-script-executed"
            && message["package_id"].as_str().is_some_and(|id| id.contains("librocksdb-sys"));
        executed.then(|| PathBuf::from(message["out_dir"].as_str().unwrap_or_default()))
    })
}

fn tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(30)..].join("\n")
}

/// The copy of the crate with grouped sources, beside the package's manifest. Cargo names it in package ids.
const PATCHED: &str = "librocksdb-sys";

const LIMIT: Duration = Duration::from_secs(60 * 60);

#[cfg(test)]
mod tests {
    use super::{Patch, manifest, out_dir};

    #[test]
    fn only_grouped_sources_need_a_copy_of_the_crate() {
        assert!(manifest("0.25.0", Patch::Grouped).contains("[patch.crates-io]"));
        assert!(!manifest("0.25.0", Patch::None).contains("[patch.crates-io]"));
    }

    #[test]
    fn the_output_directory_is_the_one_of_the_right_package() {
        let messages = concat!(
            r#"{"reason":"build-script-executed","package_id":"registry+x#libc@0.2","out_dir":"/wrong"}"#,
            "\nnot json\n",
            r#"{"reason":"build-script-executed","package_id":"registry+x#librocksdb-sys@0.19.0","out_dir":"/right"}"#,
        );
        assert_eq!(out_dir(messages).unwrap().to_str(), Some("/right"));
        assert_eq!(out_dir("{}"), None);
    }
}
