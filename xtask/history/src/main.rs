//! The program that `cargo xtask demo` uses to store files and verify them.

use blockraft_history::commands::HistoryCommand;
use clap::Parser;

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    HistoryCommand::parse().run().await
}
