//! `cargo xtask sim --raft`: runs the simulations of `RaftNode`, of many groups and of the replicated block store with chosen seeds.
//!
//! The simulations are unit tests, which read their seeds from `BLOCKRAFT_SEEDS`.

use core::ops::Range;
use std::hash::{BuildHasher, RandomState};
use std::num::ParseIntError;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;

use crate::process;
use crate::workspace::Workspace;

/// Simulate Raft groups, hosts of many groups and replicated block stores under faults and load, one run of each per seed
#[derive(Debug, Parser)]
#[command(name = "cargo xtask sim --raft", no_binary_name = true)]
pub(crate) struct RaftSim {
    /// Number of seeds to run
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,

    /// The first seed, or `random`
    #[arg(long, default_value_t = 0, value_parser = first_seed)]
    from: u64,

    /// Run only the given seed
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
}

impl RaftSim {
    pub(crate) fn run(&self, workspace: &Workspace) -> Result<()> {
        let Range { start, end } = self.range()?;
        let command = format!("cargo xtask sim --raft --from {start} --seeds {}", end - start);
        eprintln!("running: {command}");
        let mut cargo = workspace.cargo();
        cargo.env("BLOCKRAFT_SEEDS", format!("{start}..{end}"));
        // With the whole workspace, the binaries are those of `cargo xtask test`.
        cargo.args(["test", "--locked", "--workspace", "--lib", "--no-fail-fast", "--", "--exact"]).args(TESTS);
        let mut output = String::new();
        process::run_watched(&mut cargo, TIME_MAX, |line| output.push_str(line))
            .with_context(|| format!("`{command}` failed"))?;
        TESTS.into_iter().try_for_each(|test| {
            ensure!(output.contains(&format!("{test} ...")), "the test `{test}` did not run");
            Ok(())
        })
    }

    fn range(&self) -> Result<Range<u64>> {
        let (first, count) = self.seed.map_or((self.from, self.seeds), |seed| (seed, 1));
        Ok(first..first.checked_add(count).context("the last seed is too large")?)
    }
}

/// Parses `--from`. Random seeds have at most nine digits, so that they are easy to copy.
fn first_seed(text: &str) -> Result<u64, ParseIntError> {
    if text == "random" { Ok(RandomState::new().hash_one(()) % 1_000_000_000) } else { text.parse() }
}

const TESTS: [&str; 6] = [
    "tests::simulation::no_fault_breaks_a_reference_leaks_a_chunk_or_repeats_a_call",
    "tests::simulation::groups_survive_faults_while_they_are_created_moved_and_deleted",
    "tests::service::generated_workloads_get_their_service",
    "simulation::tests::chosen_seeds_violate_no_invariant",
    "tests::faults::no_fault_loses_an_acknowledged_put_or_leaves_a_store_incomplete",
    "tests::faults::no_fault_leaves_a_name_without_its_blocks",
];

const TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::RaftSim;

    #[test]
    fn the_arguments_choose_the_seeds() {
        let range = |arguments: &str| RaftSim::try_parse_from(arguments.split(' ')).ok()?.range().ok();
        assert_eq!(range("--from 7 --seeds 3"), Some(7..10));
        assert_eq!(range("--seed 7"), Some(7..8));
        let random = [(); 3].map(|()| range("--from random --seeds 3").unwrap());
        assert!(random.iter().all(|seeds| seeds.end - seeds.start == 3));
        assert!(random.iter().any(|seeds| *seeds != random[0]));
        for refused in ["--seeds 0", "--from soon", "--seed 7 --seeds 3", "--from 18446744073709551615"] {
            assert_eq!(range(refused), None, "{refused}");
        }
    }
}
