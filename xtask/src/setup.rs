//! `cargo xtask setup`: finds or installs everything that a build needs.
//!
//! If an installation fails, the error names the exact command. Beyond the toolchain, a build needs a C++ compiler,
//! libclang (for the Rust side of RocksDB's C interface) and RocksDB itself. That library is prepared once per machine,
//! shared by all checkouts and profiles, and named in the untracked `.cargo/local.toml`. A plain `cargo build` works
//! without the setup too, but compiles RocksDB again for each profile.

mod compiler;
mod libclang;
mod local_config;
mod rocksdb;
mod toolchain;

use anyhow::Result;
use clap::Args;

use crate::setup::local_config::LocalConfig;
use crate::setup::rocksdb::Purpose;
use crate::workspace::Workspace;

/// Find or install the build prerequisites, and compile RocksDB once for this machine
#[derive(Debug, Args)]
pub struct Setup {}

impl Setup {
    pub fn run(self, workspace: &Workspace) -> Result<()> {
        let config = prepare(workspace, Purpose::Production)?;
        println!("This machine is ready. {} says:", config.path().display());
        for line in config.render().lines().filter(|line| !line.starts_with('#')) {
            println!("  {line}");
        }
        println!("Next: `cargo xtask test`, `cargo xtask demo`, or plain cargo commands.");
        Ok(())
    }
}

/// Prepares the machine for a build; on a ready machine, the call takes milliseconds. Every command that builds calls
/// this function first.
pub fn ensure(workspace: &Workspace) -> Result<()> {
    prepare(workspace, Purpose::Tests).map(drop)
}

/// Like [`ensure`], for programs that are shipped or measured: RocksDB is compiled from its sources.
pub(crate) fn ensure_for_production(workspace: &Workspace) -> Result<()> {
    prepare(workspace, Purpose::Production).map(drop)
}

fn prepare(workspace: &Workspace, purpose: Purpose) -> Result<LocalConfig> {
    toolchain::check(workspace)?;
    let compiler = compiler::find()?;
    let mut config = LocalConfig::of(workspace);
    config.extend(libclang::find_or_install(&config)?);
    config.extend(rocksdb::find_or_build(workspace, &config, &compiler, purpose)?);
    config.write()?;
    Ok(config)
}
