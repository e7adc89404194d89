//! A member of a replicated block store, or a store without Raft, for `cargo xtask bench --only block-store`.
//!
//! It serves puts and gets with [`blockraft_load::framed`]. Like a user's program, it has the default settings and the
//! system's allocator. It responds to each line of its input with a line:
//!
//! | request | response |
//! |---|---|
//! | `ping` | nothing |
//! | `check` | the number and the bytes of the puts that it acknowledged, after reading each of them back |
//! | `count` | the number of replicated blocks, once its store has them all |
//! | `leads` | whether it is the leader |
//! | `snapshot` | nothing, once the log can be compacted |
//! | `add ID ADDRESS` | nothing, once the new member has all blocks and votes |
//!
//! A store without Raft knows only the first two. The subcommand `large-commands` runs a whole group in one process instead.
#![expect(clippy::print_stdout, reason = "the responses are the output")]

mod large_commands;
mod raft;
mod system;

use std::io;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use blockraft_blocks::Multihash;
use blockraft_load::framed::{self, Service};
use bytes::Bytes;
use clap::{Parser, Subcommand};
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::large_commands::LargeCommands;
use crate::system::{Options, System};

#[derive(Parser)]
#[command(args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    options: Option<Options>,
}

#[derive(Subcommand)]
enum Command {
    /// Write commands of 256 KiB to three durable members in this process, and fail if that causes an election
    LargeCommands(LargeCommands),
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { command, options } = Arguments::parse();
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(io::stderr).init();
    match command {
        Some(Command::LargeCommands(load)) => load.run().await,
        None => serve(options.context("expected the options of a member")?).await,
    }
}

async fn serve(options: Options) -> Result<()> {
    let listen = options.listen;
    let member = Arc::new(Member { system: System::start(options).await?, acknowledged: Mutex::default() });
    let server = tokio::spawn(framed::serve(TcpListener::bind(listen).await?, Arc::clone(&member)));

    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        if server.is_finished() {
            return server.await?;
        }
        let response = match (line?.as_str(), &member.system) {
            ("ping", _) => String::new(),
            ("check", _) => member.check().await?,
            ("count", System::CidBlocks(node)) => {
                node.wait_for(|blocks| (blocks.missing_blocks()? == 0).then(|| blocks.count().to_string())).await?
            }
            ("count", System::Durable(node)) => {
                node.wait_for(|blocks| (blocks.missing_blocks()? == 0).then(|| blocks.count().to_string())).await?
            }
            ("count", System::Blocks(node)) => {
                node.wait_for(|blocks| (blocks.missing_blocks()? == 0).then(|| blocks.count().to_string())).await?
            }
            (request, System::CidBlocks(node)) => raft::operate(node, request).await?,
            (request, System::Durable(node)) => raft::operate(node, request).await?,
            (request, System::Blocks(node)) => raft::operate(node, request).await?,
            (request, _) => bail!("`{request}` needs Raft"),
        };
        println!("{response}");
    }
    Ok(())
}

struct Member {
    system: System,
    /// The multihash and the length of each acknowledged put.
    acknowledged: Mutex<Vec<(Multihash, usize)>>,
}

impl Member {
    async fn check(&self) -> Result<String> {
        let puts = self.acknowledged.lock().clone();
        let reads = stream::iter(&puts).map(|&(multihash, length)| async move {
            let bytes = self.system.get(multihash).await?;
            let bytes = bytes.with_context(|| format!("the acknowledged block {multihash} is absent"))?;
            ensure!(bytes.len() == length, "the acknowledged block {multihash} has another length");
            Ok(())
        });
        reads.buffer_unordered(READS_MAX).try_collect::<()>().await?;
        Ok(format!("{} {}", puts.len(), puts.iter().map(|(_, length)| length).sum::<usize>()))
    }
}

impl Service for Member {
    async fn put(&self, multihash: Multihash, bytes: Bytes) -> Result<()> {
        let length = bytes.len();
        self.system.put(multihash, bytes).await.inspect_err(|error| tracing::warn!("a put failed: {error:#}"))?;
        self.acknowledged.lock().push((multihash, length));
        Ok(())
    }

    async fn get(&self, multihash: Multihash) -> Result<Option<Bytes>> {
        self.system.get(multihash).await.inspect_err(|error| tracing::warn!("a get failed: {error:#}"))
    }
}

const READS_MAX: usize = 64;
