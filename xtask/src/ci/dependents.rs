//! Uses the repository as strangers do, through a git URL: installs the program, and builds programs on single crates.

mod builds;
mod guide;
mod readme;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::ci::dependents::builds::Builds;
use crate::ci::dependents::readme::Example;
use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::process;
use crate::workspace::Workspace;

/// Checks the last commit. What isn't committed isn't seen.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let scratch = Scratch::claim(None, "dependents")?;
    let repository = scratch.path().join(REPOSITORY);
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--bare", "--depth=1"]);
    process::capture(clone.arg(format!("file://{}", workspace.root().display())).arg(&repository))?;
    let _copies = CargosCopies;
    let url = format!("file://{}", repository.display());
    let git =
        |arguments: [&str; 2]| process::capture(Command::new("git").arg("--git-dir").arg(&repository).args(arguments));
    let (commit, manifest) = (git(["rev-parse", "HEAD"])?, git(["show", "HEAD:Cargo.toml"])?);
    let example = Example::of(&git(["show", "HEAD:README.md"])?, &url)?;
    let builds = Builds::prepare(&manifest, programs::target(workspace)?, scratch.path(), commit.trim())?;
    // Without the workspace's configuration, cargo would compile RocksDB again.
    let config = workspace.root().join(".cargo/config.toml");

    let started = Instant::now();
    let installed = scratch.path().join("installed");
    let mut install = builds.cargo("install");
    install.args(["--locked", "--debug", "--git", &url, "--root"]).arg(&installed).arg("blockraft");
    process::run(install.arg("--config").arg(&config), LIMIT)?;
    let said = process::capture(Command::new(installed.join("bin/blockraft")).arg("--version"))?;
    println!("Installed {} in {} s.", said.trim(), started.elapsed().as_secs());

    let started = Instant::now();
    let folder = write_package(workspace, scratch.path(), EXAMPLE, &example)?;
    process::run(builds.cargo("build").current_dir(folder).args(["--offline", "--config"]).arg(&config), LIMIT)?;
    readme::run(&mut Command::new(builds.program(EXAMPLE)), &scratch.path().join("empty"))?;
    println!("Built and ran the README's example in {} s.", started.elapsed().as_secs());

    let started = Instant::now();
    let source = git(["show", "HEAD:crates/blockraft-server/examples/key_value.rs"])?;
    let store = Example { source, dependencies: KEY_VALUE_DEPENDENCIES.replace("URL", &url) };
    let folder = write_package(workspace, scratch.path(), "blockraft-key-value", &store)?;
    process::run(builds.cargo("build").current_dir(folder).args(["--offline", "--config"]).arg(&config), LIMIT)?;
    println!("Built the example key_value in {} s.", started.elapsed().as_secs());

    let started = Instant::now();
    let program = guide::program(&git(["show", "HEAD:docs/rust/state-machine.md"])?, &url)?;
    let folder = write_package(workspace, scratch.path(), "guide", &program)?;
    process::run(&mut guide::build(&folder), LIMIT)?;
    check_absent(&folder, guide::WITHOUT, "the guide's program")?;
    println!("Built the guide's program from scratch, without C++ or libclang, in {} s.", started.elapsed().as_secs());

    for dependent in DEPENDENTS {
        let started = Instant::now();
        dependent.check(workspace, &url, scratch.path(), &builds)?;
        println!("Checked a program on {} in {} s.", dependent.on, started.elapsed().as_secs());
    }
    Ok(())
}

/// A small program that depends on one crate of the repository.
struct Dependent {
    on: &'static str,
    source: &'static str,
    /// Packages that the program must not need.
    without: &'static [&'static str],
}

impl Dependent {
    fn check(&self, workspace: &Workspace, url: &str, scratch: &Path, builds: &Builds) -> Result<()> {
        let Self { on, source, without } = self;
        let program = Example { source: (*source).to_owned(), dependencies: format!("{on} = {{ git = \"{url}\" }}") };
        let folder = write_package(workspace, scratch, &format!("on-{on}"), &program)?;
        let mut check = builds.cargo("check");
        check.current_dir(&folder).arg("--offline");
        process::run(check.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC"), LIMIT)?;
        check_absent(&folder, without, &format!("a program that depends on {on} alone"))
    }
}

fn check_absent(folder: &Path, packages: &[&str], program: &str) -> Result<()> {
    let needed = fs::read_to_string(folder.join("Cargo.lock")).context("cargo left no Cargo.lock")?;
    if let Some(heavy) = first_in(&needed, packages) {
        bail!("{program} needs {heavy}");
    }
    Ok(())
}

/// Writes a package outside of the workspace, and returns its folder.
fn write_package(workspace: &Workspace, scratch: &Path, name: &str, program: &Example) -> Result<PathBuf> {
    let Example { source, dependencies } = program;
    let folder = scratch.join(name);
    fs::create_dir_all(folder.join("src"))?;
    fs::write(folder.join("src/main.rs"), source)?;
    let manifest = format!(
        "[package]\nname = \"{name}\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\n\
         [dependencies]\n{dependencies}\n\n[workspace]\n"
    );
    fs::write(folder.join("Cargo.toml"), manifest)?;
    // Cargo keeps the versions that fit, and these were fetched already.
    fs::copy(workspace.root().join("Cargo.lock"), folder.join("Cargo.lock")).context("can't copy Cargo.lock")?;
    Ok(folder)
}

fn first_in<'a>(lock: &str, packages: &[&'a str]) -> Option<&'a str> {
    packages.iter().find(|package| lock.lines().any(|line| line == format!("name = \"{package}\""))).copied()
}

/// Cargo keeps a copy of each git repository. When the value is dropped, the copies of this check's repository go.
struct CargosCopies;

impl Drop for CargosCopies {
    fn drop(&mut self) {
        let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let Some(home) = home.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo"))) else { return };
        for kind in ["git/db", "git/checkouts"] {
            let copies = fs::read_dir(home.join(kind)).into_iter().flatten().flatten();
            for copy in copies.filter(|copy| copy.file_name().to_string_lossy().starts_with(REPOSITORY)) {
                if let Err(error) = fs::remove_dir_all(copy.path()) {
                    eprintln!("can't remove {}: {error}", copy.path().display());
                }
            }
        }
    }
}

const DEPENDENTS: &[Dependent] = &[
    Dependent {
        on: "blockraft-core",
        source: "fn main() {\n    println!(\"{:?}\", blockraft_core::Config::default());\n}\n",
        without: &["rocksdb", "librocksdb-sys", "quinn", "rustls", "tokio"],
    },
    Dependent {
        on: "blockraft-client",
        source: "fn main() {\n    let config = blockraft_client::ClientConfig::load(\"client\".as_ref());\n    \
                 println!(\"{}\", config.is_ok());\n}\n",
        without: &["rocksdb", "librocksdb-sys"],
    },
];

/// The default features of `tracing-subscriber` need a package that the workspace hasn't fetched.
const KEY_VALUE_DEPENDENCIES: &str = "\
anyhow = '1'
blockraft-log-rocksdb.git = 'URL'
blockraft-raft.git = 'URL'
blockraft-transport-quic.git = 'URL'
tokio = { version = '1', features = ['macros', 'rt-multi-thread', 'sync'] }
tracing-subscriber = { version = '0.3', default-features = false, features = ['fmt'] }";

const EXAMPLE: &str = "blockraft-readme";

/// A name that no other repository has, since cargo's copies are named after it.
const REPOSITORY: &str = "blockraft-of-xtask-dependents";

const LIMIT: Duration = Duration::from_secs(30 * 60);

#[cfg(test)]
mod tests {
    use super::first_in;

    #[test]
    fn a_package_in_the_lock_file_is_found_by_its_whole_name() {
        let lock = "[[package]]\nname = \"quinn-proto\"\nversion = \"0.11.0\"\n";
        assert_eq!(first_in(lock, &["quinn", "quinn-proto"]), Some("quinn-proto"));
        assert_eq!(first_in(lock, &["quinn"]), None);
    }
}
