//! `cargo xtask test`: sets up the machine and runs every test.
//!
//! With cargo-nextest, tests of all binaries run side by side, each under the time limit of `.config/nextest.toml`.

use std::num::NonZeroUsize;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;

use crate::workspace::Workspace;
use crate::{process, setup};

/// Set up the machine if necessary, then run every test
#[derive(Debug, Args)]
pub(crate) struct Test {
    /// The timeout for building and running, in minutes; none by default
    #[arg(long)]
    minutes: Option<u64>,

    /// How many tests run at once on each core
    #[arg(long, value_name = "N", default_value = "2")]
    overlap: NonZeroUsize,

    /// Neither build nor test the program and the simulator
    #[arg(long)]
    quick: bool,

    /// Arguments for `cargo test` in place of `--workspace`, for instance `-- -p blockraft-core`
    #[arg(last = true)]
    arguments: Vec<String>,
}

impl Test {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let has_nextest = process::capture(workspace.cargo().args(["nextest", "--version"])).is_ok();
        if !has_nextest {
            eprintln!("With cargo-nextest installed, the tests end sooner, and each has a time limit.");
        }
        let threads = thread::available_parallelism()?.saturating_mul(self.overlap).to_string();
        let limit = self.minutes.map_or(Duration::MAX, |minutes| Duration::from_secs(minutes.saturating_mul(60)));
        let (started, mut result) = (Instant::now(), Ok(()));
        for arguments in self.commands(has_nextest) {
            let mut cargo = workspace.cargo();
            let unset = THREADS.into_iter().filter(|name| std::env::var_os(name).is_none());
            cargo.args(arguments).envs(unset.map(|name| (name, &threads)));
            result = result.and(process::run(&mut cargo, limit.saturating_sub(started.elapsed())));
        }
        if self.quick && self.arguments.is_empty() {
            println!("Left out: the tests of blockraft and blockraft-sim.");
        }
        result.context("not every test passed")?;
        println!("\nThe tests passed, in {} s with their build.", started.elapsed().as_secs());
        Ok(())
    }

    /// The arguments of each call of cargo.
    fn commands(&self, has_nextest: bool) -> Vec<Vec<&str>> {
        let mut plain = vec!["test", "--locked"];
        if !self.arguments.is_empty() {
            plain.extend(self.arguments.iter().map(String::as_str));
            return vec![plain];
        }
        let mut packages = vec!["--workspace", "--no-fail-fast"];
        if self.quick {
            packages.extend(["--exclude=blockraft", "--exclude=blockraft-sim"]);
        }
        plain.extend(&packages);
        if !has_nextest {
            return vec![plain];
        }
        // Nextest runs no doctests. Its summary comes last, where readers of a long log begin.
        plain.extend(["--doc", "--", "--quiet"]);
        vec![plain, [vec!["nextest", "run", "--locked"], packages].concat()]
    }
}

const THREADS: [&str; 2] = ["RUST_TEST_THREADS", "NEXTEST_TEST_THREADS"];
