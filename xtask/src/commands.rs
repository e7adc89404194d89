//! The table of commands.

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::ci::dependents::readme;
use crate::e2e::E2eCommand;
use crate::workspace::Workspace;
use crate::{ci, demo, deps, dist, janitor, manifests, publish, setup, sim, test, tidy};

/// Build, test and benchmark blockraft
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Declares a command: its name on the command line, and the type with its arguments and `run`.
macro_rules! commands {
    ($($(#[$attribute:meta])* $name:ident($arguments:ty),)+) => {
        #[derive(Debug, Subcommand)]
        enum Command {
            $($(#[$attribute])* $name($arguments),)+
        }

        impl Command {
            fn run(self, workspace: &Workspace) -> anyhow::Result<()> {
                match self {
                    $(Self::$name(arguments) => arguments.run(workspace),)+
                }
            }
        }
    };
}

commands! {
    Setup(setup::Setup),
    Test(test::Test),
    Demo(demo::Demo),
    /// Run real processes under faults, and check the responses that clients got
    Cluster(E2eCommand),
    /// Run the disaster recovery procedures of the manual
    Drill(E2eCommand),
    /// Restart three nodes behind nginx and HAProxy, and check that no request fails
    Restarts(E2eCommand),
    /// Build the image, run the manual's Compose commands on Docker, and inject faults during writes
    Containers(E2eCommand),
    Sim(sim::Sim),
    /// Measure speed and memory, also during maintenance, over slow links and under many transfers
    Bench(E2eCommand),
    Dist(dist::Dist),
    Publish(publish::Publish),
    Manifests(manifests::Manifests),
    /// Test a cluster with Kubo and other IPFS clients
    Clients(E2eCommand),
    /// Check buckets and backups against a real S3 server
    S3(E2eCommand),
    Ci(ci::Ci),
    Readme(readme::Readme),
    Tidy(tidy::Tidy),
    Deps(deps::Deps),
    #[command(hide = true)]
    Janitor(janitor::Janitor),
}

/// Runs the command that the arguments of this process name.
pub fn run() -> ExitCode {
    let door = Cli::parse();
    in_workspace(|workspace| door.command.run(workspace))
}

/// Runs `command`, and prints its error.
pub fn in_workspace(command: impl FnOnce(&Workspace) -> anyhow::Result<()>) -> ExitCode {
    match Workspace::find().and_then(|workspace| command(&workspace)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

const AFTER_HELP: &str = "\
Daily work:
  cargo xtask test -- -p blockraft-core   Test one crate
  cargo xtask tidy                        Check the conventions
  cargo xtask test                        Test the Raft library; --full runs all tests
  cargo xtask ci --quick                  Run the fast checks before a commit
  cargo xtask ci                          Run what CI runs

Simulation:
  cargo xtask sim --seeds 10000                Run many seeds; --bucket adds a faulty bucket to each
  cargo xtask sim --catch-up 10240             Join a cluster that holds 10 GiB, with a power cut at 90 %
  cargo xtask sim --seeded-bugs --seconds 60   Check that the simulator detects the bugs in tests/mutations

`cargo xtask COMMAND --help` describes a command. Commands that start clusters use a temporary directory.
It is deleted on exit, even after a signal, except for files that the command reports as kept.";
