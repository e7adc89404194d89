//! Uses the repository as other projects do: installs the program from a git URL, and builds programs on our crates.

mod builds;
mod embedding;
pub(crate) mod example;
pub(crate) mod readme;
pub(crate) mod released;
mod repository;

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::ci::dependents::builds::Builds;
use crate::ci::dependents::example::{Example, GIT, build_without_cpp, check_absent};
use crate::ci::dependents::readme::Readme;
use crate::ci::dependents::repository::Repository;
use crate::live::programs;
use crate::live::scratch::Scratch;
use crate::process;
use crate::workspace::Workspace;

/// Checks the last commit. What isn't committed isn't seen.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let scratch = Scratch::claim(None, "dependents")?;
    let repository = Repository::clone_of(workspace, scratch.path())?;
    let url = repository.url.as_str();
    Readme::default().check(workspace, &repository, scratch.path())?;

    for name in ["state-machine", "block-store"] {
        let started = Instant::now();
        let guide = Example::of(&repository.read(&format!("docs/rust/{name}.md"))?, GIT, &repository.dependency())?;
        let package = guide.write(workspace, scratch.path(), name)?;
        build_without_cpp(scratch.path(), name)?;
        check_absent(&package, &["blockraft-node", "blockraft-protocol", "libp2p"], name)?;
        println!("Built the program of {name}.md, without C++ or libclang, in {} s.", started.elapsed().as_secs());
    }

    let manifest = repository.read("Cargo.toml")?;
    let commit = repository.commit()?;
    let builds = Builds::prepare(&manifest, programs::target(workspace)?, scratch.path(), &commit)?;
    // Without the workspace's configuration, cargo would compile RocksDB again.
    let config = workspace.root().join(".cargo/config.toml");

    let started = Instant::now();
    let installed = scratch.path().join("installed");
    let mut install = builds.cargo("install");
    install.args(["--locked", "--debug", "--git", url, "--root"]).arg(&installed).arg("blockraft-cli");
    process::run(install.arg("--config").arg(&config), LIMIT)?;
    let said = process::capture(Command::new(installed.join("bin/blockraft")).arg("--version"))?;
    println!("Installed {} in {} s.", said.trim(), started.elapsed().as_secs());

    let started = Instant::now();
    let example = Example::of(&repository.read("docs/rust/embedding.md")?, embedding::PATH, &repository.dependency())?;
    let dir = example.write(workspace, scratch.path(), EXAMPLE)?;
    process::run(builds.cargo("build").current_dir(dir).args(["--offline", "--config"]).arg(&config), LIMIT)?;
    embedding::run(&mut Command::new(builds.program(EXAMPLE)), &scratch.path().join("empty"))?;
    println!("Built and ran the program that embeds a node in {} s.", started.elapsed().as_secs());

    let started = Instant::now();
    let source = repository.read("crates/blockraft-server/examples/key_value.rs")?;
    let store = Example { source, dependencies: KEY_VALUE_DEPENDENCIES.replace("URL", url) };
    let dir = store.write(workspace, scratch.path(), "blockraft-key-value")?;
    process::run(builds.cargo("build").current_dir(dir).args(["--offline", "--config"]).arg(&config), LIMIT)?;
    println!("Built the example key_value in {} s.", started.elapsed().as_secs());

    for dependent in DEPENDENTS {
        let started = Instant::now();
        dependent.check(workspace, url, scratch.path(), &builds)?;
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
        let dir = program.write(workspace, scratch, &format!("on-{on}"))?;
        let mut check = builds.cargo("check");
        check.current_dir(&dir).arg("--offline");
        process::run(check.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC"), LIMIT)?;
        check_absent(&dir, without, &format!("a program that depends on {on} alone"))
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

const EXAMPLE: &str = "blockraft-embedding";

const LIMIT: Duration = Duration::from_secs(30 * 60);
