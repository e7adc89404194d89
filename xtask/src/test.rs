//! `cargo xtask test`: sets up the machine, and runs the library suite, the rest of the tests, or all of them.
//!
//! With cargo-nextest, tests of all binaries run side by side, each under the time limit of `.config/nextest.toml`.

mod functions;
pub(crate) mod library;
mod rest;
mod runner;
pub(crate) mod timings;

use std::num::NonZeroUsize;
use std::panic::resume_unwind;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;

use crate::test::library::LibrarySuite;
use crate::test::runner::Runner;
use crate::workspace::Workspace;
use crate::{process, setup};

/// Set up the machine if necessary, then test the Raft library, or both products with `--full`
#[derive(Debug, Args)]
pub(crate) struct Test {
    /// Run every test at its full size, and the doctests
    #[arg(long)]
    full: bool,

    /// Run the tests and doctests that the library suite leaves out, and fail if a test is in neither part
    #[arg(long, conflicts_with_all = ["full", "arguments"])]
    rest: bool,

    /// The timeout for building and running, in minutes; none by default
    #[arg(long)]
    minutes: Option<u64>,

    /// How many tests run at once on each core
    #[arg(long, value_name = "N", default_value = "2")]
    overlap: NonZeroUsize,

    /// Arguments for `cargo test` in place of a suite, for instance `-- -p blockraft-core`
    #[arg(last = true)]
    arguments: Vec<String>,
}

impl Test {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let threads = thread::available_parallelism()?.saturating_mul(self.overlap).to_string();
        let mut defaults = vec![("RUST_TEST_THREADS", threads.as_str()), ("NEXTEST_TEST_THREADS", threads.as_str())];
        let profile = match (self.full, self.rest) {
            (true, _) => "full",
            (_, true) => "rest",
            (false, false) => "default",
        };
        defaults.push(("NEXTEST_PROFILE", profile));
        defaults.extend(self.full.then_some(("FULL_SIZE_TESTS", "1")));
        defaults.retain(|(name, _)| std::env::var_os(name).is_none());

        let runner = if self.rest { Runner::find(workspace).with_nextest()? } else { Runner::find(workspace) };
        if !runner.has_nextest() {
            eprintln!("With cargo-nextest installed, the tests end sooner, and each has a time limit.");
        }
        let limit = self.minutes.map_or(Duration::MAX, |minutes| Duration::from_secs(minutes.saturating_mul(60)));
        let started = Instant::now();
        let run = |mut command: Command| process::run(command.envs(defaults.iter().copied()), limit);
        let tests = self.tests(workspace, &runner)?;
        // Nextest runs no doctests. Rustdoc compiles them on one core, so they run beside the other tests.
        let needs_doctests = (self.full || self.rest) && self.arguments.is_empty() && runner.has_nextest();
        let result = thread::scope(|scope| {
            let doctests = scope.spawn(|| if needs_doctests { run(doctests(workspace)) } else { Ok(()) });
            run(tests).and(doctests.join().unwrap_or_else(|panic| resume_unwind(panic)))
        });
        timings::keep(workspace, profile)?;
        result.context("not every test passed")?;
        if self.rest {
            rest::check(workspace, &runner)?;
        }
        println!("\nThe tests passed, in {} s with their build.", started.elapsed().as_secs());
        if !self.full && !self.rest && self.arguments.is_empty() {
            println!("{}", library::left_out());
        }
        Ok(())
    }

    fn tests(&self, workspace: &Workspace, runner: &Runner<'_>) -> Result<Command> {
        if !self.arguments.is_empty() {
            let mut cargo = workspace.cargo();
            cargo.args(["test", "--locked"]).args(&self.arguments);
            return Ok(cargo);
        }
        let selection = match (self.full, self.rest) {
            (true, _) => vec!["--workspace".to_owned()],
            (_, true) => LibrarySuite::find(workspace)?.complement(),
            (false, false) => LibrarySuite::find(workspace)?.selection(),
        };
        Ok(runner.run(&selection))
    }
}

fn doctests(workspace: &Workspace) -> Command {
    let mut cargo = workspace.cargo();
    cargo.args(["test", "--locked", "--no-fail-fast", "--workspace", "--doc", "--", "--quiet"]);
    cargo
}
