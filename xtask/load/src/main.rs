//! The command line of the load generator and checker; all commands print lines of JSON.
#![expect(clippy::print_stderr, reason = "a command line tool says on its terminal why it failed")]

mod cli;

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;

use crate::cli::Cli;

/// The allocator of `blockraft`, so that the clients perform like those of the program.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::parse();
    match runtime().and_then(|runtime| runtime.block_on(cli.run())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Builds a runtime with a single thread: the cheapest for many tasks that wait for the network. The other cores are
/// left to the measured servers.
fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}
