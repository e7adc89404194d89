//! Writes gigabytes to three durable `RaftNode`s with default settings, and fails if that causes an election.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use blockraft_raft::{App, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use clap::{Args, value_parser};
use rand::distr::{Alphanumeric, SampleString};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::raft::Log;

#[derive(Args)]
pub(crate) struct LargeCommands {
    /// The engine of the Raft log
    #[arg(long)]
    log: Log,
    /// A new directory for the members' data
    #[arg(long)]
    dir: PathBuf,
    /// How much to write, in MiB. Rounded up to the same number of commands for each caller
    #[arg(long, default_value_t = 10_240, value_parser = value_parser!(u32).range(1..))]
    mib: u32,
    /// How many commands are in flight
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(1..=4_096))]
    callers: u32,
}

impl LargeCommands {
    pub(crate) async fn run(self) -> Result<()> {
        fs::create_dir(&self.dir).with_context(|| format!("can't create {}", self.dir.display()))?;
        let network = Network::new();
        let directories = [1, 2, 3].map(|id| self.dir.join(id.to_string()));
        let mut nodes = Vec::new();
        for (id, directory) in (1..).zip(&directories) {
            let builder = RaftNode::builder(NodeId(id), Total(0)).members("1=a:1,2=b:1,3=c:1");
            nodes.push(self.log.start(builder.transport(network.clone()), directory.clone()).await?);
        }
        nodes[0].wait_for(|_| Some(())).await?;
        let leader = nodes.iter().find(|node| node.is_leader()).context("no member leads")?;
        let first_term = leader.current_term();
        let began = Instant::now();

        let each = (u64::from(self.mib) << 20).div_ceil(COMMAND_BYTES * u64::from(self.callers));
        let mut writers: JoinSet<_> = (0..self.callers).map(|_| write(leader.clone(), each)).collect();
        let mut slowest = Duration::ZERO;
        let mut largest = 0;
        while !writers.is_empty() {
            if let Ok(Some(written)) = timeout(Duration::from_millis(200), writers.join_next()).await {
                slowest = slowest.max(written??);
            }
            largest = directories.iter().map(|directory| disk_bytes(directory)).fold(largest, u64::max);
        }
        let time = began.elapsed();
        let elections = leader.current_term().0 - first_term.0;

        let written = each * u64::from(self.callers) * COMMAND_BYTES;
        for node in &nodes {
            let applied = node.read(|total| total.0).await?;
            ensure!(applied == written, "{written} bytes were acknowledged, but a member applied {applied}");
        }
        for node in &nodes {
            node.shutdown().await;
        }
        let largest_mib = largest >> 20;
        println!("{time:.0?}, {elections} elections, slowest write {slowest:.0?}, largest directory {largest_mib} MiB");
        ensure!(elections == 0, "the writes caused an election");
        Ok(())
    }
}

/// Returns the time of the slowest write.
async fn write(node: RaftNode<Total>, count: u64) -> Result<Duration> {
    let command = Alphanumeric.sample_string(&mut rand::rng(), COMMAND_BYTES as usize);
    let mut slowest = Duration::ZERO;
    for _ in 0..count {
        let began = Instant::now();
        node.append_entry(command.clone()).await?;
        slowest = slowest.max(began.elapsed());
    }
    Ok(slowest)
}

fn disk_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| disk_bytes(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.blocks() * 512),
    }
}

/// The bytes of all commands.
struct Total(u64);

impl App for Total {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, command: String) {
        self.0 += command.len() as u64;
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([self.0])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|total| self.0 = total)
    }
}

const COMMAND_BYTES: u64 = 256 << 10;
