//! Measures groups of three `DurableMember`s, each in its own process, over QUIC on loopback.
//!
//! Like a user's program, it has only the crate `blockraft`, the default settings and the system's allocator. The clients
//! are tasks of the leader's process. Every result is verified. It needs Linux.
#![expect(clippy::print_stdout, reason = "the tables and the members' responses are the output")]

mod blobs;
mod calls;
mod group;
mod inputs;
mod keys;
mod logic;
mod member;
mod request;
mod table;
mod usage;
mod work;

use std::env;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};

use crate::blobs::BlobsBench;
use crate::calls::CallsBench;
use crate::group::Site;
use crate::keys::KeysBench;
use crate::member::MemberOptions;

/// Measure three durable members of a replicated block store, and print Markdown tables
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, global = true)]
    dir: Option<PathBuf>,
    /// The seed of all blocks and keys [default: a random one]
    #[arg(long, global = true)]
    seed: Option<u64>,
}

#[derive(Subcommand)]
enum Command {
    Calls(CallsBench),
    Keys(KeysBench),
    Blobs(BlobsBench),
    #[command(hide = true)]
    Member(MemberOptions),
}

fn main() -> Result<()> {
    let Arguments { command, dir, seed } = Arguments::parse();
    let seed = seed.unwrap_or_else(rand::random);
    let site = || -> Result<Site> {
        let parent = dir.unwrap_or_else(env::temp_dir);
        let directory = tempfile::tempdir_in(&parent).with_context(|| format!("can't use {}", parent.display()))?;
        println!("Seed {seed}. The clients are tasks of the leader's process.\n");
        Ok(Site { directory, seed })
    };
    match command {
        Command::Calls(bench) => bench.run(&site()?),
        Command::Keys(bench) => bench.run(&site()?),
        Command::Blobs(bench) => bench.run(&site()?),
        Command::Member(options) => member::serve(options, seed),
    }
}
