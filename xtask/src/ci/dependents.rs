//! Uses the repository as strangers do, through a git URL: installs the program, and compiles programs on single crates.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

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
    // Compiled dependencies are shared with the workspace, where their versions and features are the same.
    let target = programs::target(workspace)?;

    let started = Instant::now();
    let installed = scratch.path().join("installed");
    let mut install = workspace.cargo();
    install.args(["install", "--locked", "--debug", "--git", &url, "--root"]).arg(&installed).arg("blockraft");
    // `install --git` ignores the configuration of the current folder, and would compile RocksDB again.
    install.arg("--config").arg(workspace.root().join(".cargo/config.toml"));
    // The workspace optimises some of its crates for their tests. This program only has to start.
    for member in workspace.members()?.iter().filter(|member| member.folder.starts_with("crates")) {
        install.arg("--config").arg(format!("profile.dev.package.{}.opt-level=0", member.name));
    }
    process::run(install.env("CARGO_TARGET_DIR", &target), LIMIT)?;
    let said = process::capture(Command::new(installed.join("bin/blockraft")).arg("--version"))?;
    println!("Installed {} in {} s.", said.trim(), started.elapsed().as_secs());

    for dependent in DEPENDENTS {
        let started = Instant::now();
        dependent.check(workspace, &url, scratch.path(), &target)?;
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
    fn check(&self, workspace: &Workspace, url: &str, scratch: &Path, target: &Path) -> Result<()> {
        let Self { on, source, without } = self;
        let folder = scratch.join(format!("on-{on}"));
        fs::create_dir_all(folder.join("src"))?;
        fs::write(folder.join("src/main.rs"), source)?;
        let manifest = format!(
            "[package]\nname = \"on-{on}\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\n\
             [dependencies]\n{on} = {{ git = \"{url}\" }}\n\n[workspace]\n"
        );
        fs::write(folder.join("Cargo.toml"), manifest)?;
        // Cargo keeps the versions that fit, and these were fetched already.
        let lock = folder.join("Cargo.lock");
        fs::copy(workspace.root().join("Cargo.lock"), &lock).context("can't copy Cargo.lock")?;
        let mut check = process::cargo();
        check.current_dir(&folder).args(["check", "--offline"]).env("CARGO_TARGET_DIR", target);
        process::run(check.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC"), LIMIT)?;
        let needed = fs::read_to_string(&lock).context("cargo left no Cargo.lock")?;
        if let Some(heavy) = first_in(&needed, without) {
            bail!("a program that depends on {on} alone needs {heavy}");
        }
        Ok(())
    }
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
