//! `cargo xtask test`: sets up the machine, runs every test and prints the totals.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;

use crate::setup;
use crate::suites;
use crate::workspace::Workspace;

/// Set up the machine if need be, then run every test
#[derive(Debug, Args)]
pub(crate) struct Test {
    /// Minutes after which building and running is ended as hanging
    #[arg(long, default_value_t = 40)]
    minutes: u64,

    /// How many test binaries run at once; with 1, output appears without delay
    #[arg(long, value_name = "N", default_value_t = suites::OVERLAP)]
    overlap: NonZeroUsize,

    /// Leave out the longest test binaries, and name them
    #[arg(long)]
    quick: bool,

    /// Arguments for `cargo test` in place of `--workspace`, for instance `-- -p blockraft-core`
    #[arg(last = true)]
    arguments: Vec<String>,
}

impl Test {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        let mut cargo = suites::cargo_test(workspace)?;
        if self.arguments.is_empty() {
            cargo.arg("--workspace");
        } else {
            cargo.args(&self.arguments);
        }
        let (started, limit) = (Instant::now(), Duration::from_secs(self.minutes.saturating_mul(60)));
        let (mut tally, mut found) = (Tally::default(), Vec::new());
        let doctests = suites::collect(&mut cargo, limit, &mut found, |line| tally.take(line));
        found.retain(|suite| !(self.quick && NOT_QUICK.contains(&suite.name().as_str())));
        found.sort_by_key(|suite| LONGEST.iter().position(|name| *name == suite.name()).unwrap_or(LONGEST.len()));
        let others =
            suites::run(&found, self.overlap, limit.saturating_sub(started.elapsed()), |line| tally.take(line));
        println!("\n{tally}, {} s", started.elapsed().as_secs());
        if self.quick {
            println!("Left out: {}.", NOT_QUICK.join(", "));
        }
        others.and(doctests).context("not every test passed")
    }
}

/// Sums of the `test result:` lines.
#[derive(Debug, Default)]
struct Tally {
    suites: u32,
    passed: u32,
    failed: u32,
}

impl Tally {
    fn take(&mut self, line: &str) {
        let Some(result) = line.strip_prefix("test result: ") else { return };
        let mut words = result.split([' ', ';', '.']).filter(|word| !word.is_empty());
        let mut before = words.next().unwrap_or_default();
        for word in words {
            match word {
                "passed" => self.passed += before.parse().unwrap_or(0),
                "failed" => self.failed += before.parse().unwrap_or(0),
                _ => {}
            }
            before = word;
        }
        self.suites += 1;
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} tests passed, {} failed, in {} suites", self.passed, self.failed, self.suites)
    }
}

/// The suites that `--quick` leaves out.
const NOT_QUICK: [&str; 2] = ["blockraft/cli", "blockraft-sim/blockraft_sim"];

/// These suites start first, so that none runs alone at the end.
const LONGEST: [&str; 8] = [
    "blockraft/cli",
    "blockraft-tests/cluster",
    "blockraft-sim/blockraft_sim",
    "blockraft-catalog/blockraft_catalog",
    "blockraft-transport-quic/blockraft_transport_quic",
    "blockraft-node/blockraft_node",
    "blockraft-sim/core",
    "xtask/xtask",
];

#[cfg(test)]
mod tests {
    use super::Tally;

    #[test]
    fn results_are_summed_over_suites() {
        let mut tally = Tally::default();
        tally.take("test result: ok. 12 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.01s");
        tally.take("test a::b ... ok");
        tally.take("test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1s");
        assert_eq!(tally.to_string(), "15 tests passed, 2 failed, in 2 suites");
    }
}
