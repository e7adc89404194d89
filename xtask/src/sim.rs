//! `cargo xtask sim`: runs whole nodes in one thread with virtual time, seed after seed.
//!
//! The simulator is a separate program, `blockraft-sim`, with the same arguments. For `--seeded-bugs` and `--bug` it is
//! built with listed mutations that can be switched on, in a separate target directory.

pub(crate) mod raft;

use std::time::Duration;

use anyhow::Result;
use clap::{Args, Parser};

use crate::live::programs;
use crate::mutated_build;
use crate::process;
use crate::setup;
use crate::sim::raft::RaftSim;
use crate::workspace::Workspace;

/// Simulate clusters under faults in virtual time, one run per seed; a failure prints the command that repeats it
#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Sim {
    /// Arguments for the simulator of the IPFS node; with --raft, for the simulations of the Raft library
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

impl Sim {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        setup::ensure(workspace)?;
        if self.arguments.iter().any(|argument| argument == "--raft") {
            return RaftSim::parse_from(self.arguments.iter().filter(|argument| *argument != "--raft")).run(workspace);
        }
        let plants = self.arguments.iter().any(|argument| argument == "--seeded-bugs" || argument == "--bug");
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--locked", "--workspace", "--bin=blockraft-sim"]);
        let target =
            if plants { mutated_build::build_with(&mut cargo, workspace)? } else { programs::target(workspace)? };
        process::run(&mut cargo, BUILD_TIME_MAX)?;
        let mut simulator = std::process::Command::new(target.join("debug/blockraft-sim"));
        process::run(simulator.args(&self.arguments), RUN_TIME_MAX)
    }
}

const BUILD_TIME_MAX: Duration = Duration::from_secs(30 * 60);

/// A campaign may take a day.
const RUN_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
