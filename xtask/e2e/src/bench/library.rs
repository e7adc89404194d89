//! Runs the package `library-bench`, which builds without RocksDB and the IPFS node.

use std::ffi::OsString;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use xtask::process;
use xtask::workspace::Workspace;

/// Measure the calls, the state and the blobs of three `DurableMember`s
#[derive(Debug, Args)]
pub(crate) struct Library {
    /// `calls`, `keys` or `blobs`, and its options. `help calls` lists those of `calls`
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

impl Library {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let mut cargo = workspace.cargo();
        cargo.args(["run", "--locked", "--profile=dist", "-p", "library-bench", "--"]).args(self.arguments);
        process::run(&mut cargo, LIMIT)
    }
}

/// The time limit for building and measuring.
const LIMIT: Duration = Duration::from_secs(2 * 60 * 60);
