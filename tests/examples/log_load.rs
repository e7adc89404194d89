//! Writes gigabytes to three durable `RaftNode`s with default settings, and fails if that causes an election.
#![expect(clippy::print_stdout, reason = "the figures are the output")]

use std::error::Error;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs, io};

use blockraft_log_redb::RedbLog;
use blockraft_log_rocksdb::RocksLog;
use blockraft_raft::{App, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use rand::distr::{Alphanumeric, SampleString};
use tokio::task::JoinSet;
use tokio::time::timeout;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_max_level(tracing_subscriber::filter::LevelFilter::WARN).init();
    let [_, engine, directory, gibibytes, callers] = &env::args().collect::<Vec<_>>()[..] else { Err(USAGE)? };
    let (gibibytes, callers): (u32, u32) = (gibibytes.parse()?, callers.parse()?);
    fs::create_dir(directory).map_err(|error| format!("can't create {directory}: {error}"))?;
    let (network, mut nodes) = (Network::new(), Vec::new());
    for id in 1..=3 {
        let builder = RaftNode::builder(NodeId(id), Total(0)).members("1=a:1,2=b:1,3=c:1").transport(network.clone());
        let directory = Path::new(directory).join(id.to_string());
        let builder = match engine.as_str() {
            "redb" => builder.on_disk(directory, RedbLog::opener()),
            "rocksdb" => builder.on_disk(directory, RocksLog::opener()),
            _ => Err(USAGE)?,
        };
        nodes.push(builder.start().await?);
    }
    nodes[0].wait_for(|_| Some(())).await?;
    let leader = nodes.iter().find(|node| node.is_leader()).ok_or("no member leads")?;
    let (began, first_term) = (Instant::now(), leader.current_term());

    let each = gibibytes.saturating_mul((1 << 30) / COMMAND_BYTES) / callers.max(1);
    let mut writers: JoinSet<_> = (0..callers).map(|_| write(leader.clone(), each)).collect();
    let (mut slowest, mut largest) = (Duration::ZERO, 0);
    while !writers.is_empty() {
        if let Ok(Some(written)) = timeout(Duration::from_millis(200), writers.join_next()).await {
            slowest = slowest.max(written??);
        }
        largest = (1..=3).map(|id| disk_bytes(&Path::new(directory).join(id.to_string()))).fold(largest, u64::max);
    }
    let (time, elections) = (began.elapsed(), leader.current_term().0 - first_term.0);
    for node in &nodes {
        let total = node.read(|total| total.0).await?;
        assert_eq!(total, u64::from(each) * u64::from(callers) * u64::from(COMMAND_BYTES));
    }
    for node in &nodes {
        node.shutdown().await;
    }
    println!("{time:.0?}, {elections} elections, slowest write {slowest:.0?}, largest directory {} MiB", largest >> 20);
    if elections == 0 { Ok(()) } else { Err("the writes caused an election".into()) }
}

/// Returns the time of the slowest write.
async fn write(node: RaftNode<Total>, count: u32) -> Result<Duration, blockraft_raft::Error> {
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

const COMMAND_BYTES: u32 = 256 << 10;

const USAGE: &str = "expected `redb` or `rocksdb`, a new directory, the GiB to write, and the number of callers";
