//! The hidden command that cargo starts in place of a test binary.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use clap::Args;

use crate::suites::suite::Suite;
use crate::workspace::Workspace;

/// Report how a test binary is to be started
#[derive(Debug, Args)]
pub(crate) struct Runner {
    program: PathBuf,
    arguments: Vec<OsString>,
}

impl Runner {
    pub(crate) fn run(self, _: &Workspace) -> Result<()> {
        let Self { program, arguments } = self;
        // Rustdoc deletes a doctest's binary afterwards, so doctests run at once.
        if !program.parent().is_some_and(|folder| folder.ends_with("deps") || folder.ends_with("examples")) {
            // The variable gives each doctest its own process, as without a runner.
            let error = Command::new(&program).args(arguments).env("RUSTDOC_DOCTEST_BIN_PATH", &program).exec();
            return Err(error).with_context(|| format!("can't start {}", program.display()));
        }
        let package = env::var("CARGO_PKG_NAME").context("only cargo starts this command")?;
        let (environment, folder) = (env::vars_os().collect(), env::current_dir()?);
        println!("{MARK}{}", serde_json::to_string(&Suite { package, program, arguments, environment, folder })?);
        Ok(())
    }
}

/// Precedes a report on standard output.
pub(crate) const MARK: &str = "xtask-suite: ";
