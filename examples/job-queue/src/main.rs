//! Runs one member of the job queue.

use std::fs;
use std::io::{IsTerminal, stderr};

use anyhow::{Context, Result};
use blockraft_raft::Deduplicated;
use clap::Parser;
use job_queue::queue::Queue;
use job_queue::server::{self, Options};
use job_queue::{api, expiry};

#[tokio::main]
async fn main() -> Result<()> {
    let options = Options::parse();
    tracing_subscriber::fmt().with_writer(stderr).with_ansi(stderr().is_terminal()).init();

    fs::create_dir_all(&options.data).context("creating --data")?;
    let database = redb::Database::create(options.data.join("jobs.redb")).context("opening the database")?;
    let queue = Queue::new(database)?;

    let node = server::start(&options, Deduplicated::new(queue)).await?;
    tokio::spawn(expiry::run(node.clone()));
    server::serve(&options, node, api::routes()).await
}
