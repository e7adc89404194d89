//! The entry point for all tasks of this repository: `cargo xtask <command>`.
//!
//! A command is a file with arguments and `run`, plus a line in the table below. CI runs only such commands, so a
//! change that passes locally passes in CI. Commands that build call [`setup::ensure`] first, at a cost of milliseconds
//! on a ready machine.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool talks to its terminal")]

mod api;
mod arrows;
mod bench;
mod ci;
mod clients;
mod cluster;
mod demo;
mod dist;
mod janitor;
mod lines;
mod s3;
mod setup;
mod sim;
mod test;
mod tidy;

mod advice;
mod apt;
mod cache;
mod graph;
mod live;
mod mistakes;
mod planting;
mod process;
mod seeded;
mod source;
mod suites;
mod tool;
mod workspace;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::workspace::Workspace;

/// All tasks of this repository, by name.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Door {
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
    Cluster(cluster::Cluster),
    Sim(sim::Sim),
    Bench(Box<bench::Bench>),
    Upkeep(bench::upkeep::Upkeep),
    Lines(lines::Lines),
    Dist(dist::Dist),
    Clients(clients::Clients),
    S3(s3::S3),
    Ci(ci::Ci),
    Api(api::Api),
    Tidy(tidy::Tidy),
    Arrows(arrows::Arrows),
    #[command(hide = true)]
    Janitor(janitor::Janitor),
    #[command(hide = true)]
    Runner(suites::runner::Runner),
}

fn main() -> ExitCode {
    let door = Door::parse();
    match Workspace::find().and_then(|workspace| door.command.run(&workspace)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
