//! The commands of `cargo xtask` that run real clusters. A package of their own keeps them out of a first build.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool talks to its terminal")]

mod bench;
mod clients;
mod cluster;
mod containers;
mod drill;
mod restarts;
mod s3;

mod examples;
mod proxy;
mod varint;

use std::process::ExitCode;

use clap::Parser;
use xtask::commands;
use xtask::janitor::Janitor;

#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Command {
    #[command(after_help = examples::CLUSTER)]
    Cluster(cluster::Cluster),
    #[command(after_help = examples::BENCH)]
    Bench(Box<bench::Bench>),
    Drill(drill::Drills),
    Restarts(restarts::Restarts),
    Containers(containers::Containers),
    #[command(after_help = examples::CLIENTS)]
    Clients(clients::Clients),
    S3(s3::S3),
    #[command(hide = true)]
    Janitor(Janitor),
}

fn main() -> ExitCode {
    let command = Command::parse();
    commands::in_workspace(|workspace| match command {
        Command::Cluster(cluster) => cluster.run(workspace),
        Command::Bench(bench) => bench.run(workspace),
        Command::Drill(drills) => drills.run(workspace),
        Command::Restarts(restarts) => restarts.run(workspace),
        Command::Containers(containers) => containers.run(workspace),
        Command::Clients(clients) => clients.run(workspace),
        Command::S3(s3) => s3.run(workspace),
        Command::Janitor(janitor) => janitor.run(workspace),
    })
}

#[cfg(test)]
mod tests;
