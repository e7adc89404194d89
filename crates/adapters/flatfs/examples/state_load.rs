//! Measures how the cost of a command grows with the number of keys in a [`StateLogic`]'s state.
//!
//! `state_load DIRECTORY FEW_KEYS MANY_KEYS COMMANDS` fills two groups of one member each, with `Flatfs`, `FileLog` and a redb table,
//! in a temporary directory below `DIRECTORY`. Each command reads a random key and overwrites another. The groups take turns for
//! three rounds, with `COMMANDS` commands from 64 clients, and a twentieth as many from one. Each time includes the table's saves,
//! and a final one.
#![expect(clippy::print_stdout, reason = "the measurements are the output")]

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, Instant};
use std::{env, ops::Range, path::Path};

use anyhow::{Result, bail, ensure};
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{Network, NodeId, RaftNode};
use blockraft_raft_blocks::{AttachedBlock, BlocksWithState, CidBlocks, StateLogic, StateNode, Transaction};
use blockraft_table_redb::RedbTable;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [directory, few, many, commands] = &arguments[..] else { bail!(USAGE) };
    let sizes: [u64; 2] = [few.parse()?, many.parse()?];
    let commands: u64 = commands.parse()?;
    ensure!(!sizes.contains(&0) && commands >= CLIENTS, USAGE);
    let directory = tempfile::tempdir_in(directory)?;
    let small = Member::filled(&directory.path().join("few"), sizes[0]).await?;
    let large = Member::filled(&directory.path().join("many"), sizes[1]).await?;

    for (clients, each) in [(1, commands / 20), (CLIENTS, commands / CLIENTS)] {
        let mut small_time = Duration::ZERO;
        let mut large_time = Duration::ZERO;
        for round in 0..ROUNDS {
            small_time += small.measure(round, clients, each).await?;
            large_time += large.measure(round, clients, each).await?;
        }
        let ratio = large_time.div_duration_f64(small_time);
        println!("clients: {clients}, a command costs {ratio:.2} times as much with {many} keys as with {few}");
    }
    small.node.shutdown().await;
    large.node.shutdown().await;
    Ok(())
}

struct Member {
    node: RaftNode<BlocksWithState<Keys, Flatfs>>,
    keys: u64,
}

impl Member {
    async fn filled(directory: &Path, keys: u64) -> Result<Self> {
        let store = Flatfs::open(directory.join("store"))?;
        let table = RedbTable::open(directory.join("raft/blocks.redb"))?;
        let node = RaftNode::builder(NodeId(1), CidBlocks::on_disk(store, table)?.with_state::<Keys>())
            .members("1=member:7000")
            .bootstrap()
            .on_disk(directory.join("raft"), FileLog::opener())
            .transport(Network::new())
            .start()
            .await?;
        for first in (0..keys).step_by(FILL_KEYS) {
            node.execute(Command::Fill(first..keys.min(first + FILL_KEYS as u64))).await?;
        }
        node.snapshot().await?;
        let stored = node.read_blocking(|app| app.state().scan("").count() as u64).await?;
        ensure!(stored == keys, "{stored} of {keys} keys are stored");
        Ok(Self { node, keys })
    }

    /// Each client waits for one command at a time.
    async fn measure(&self, round: u64, clients: u64, each: u64) -> Result<Duration> {
        let client = |client: u64| {
            let node = self.node.clone();
            let keys = self.keys;
            tokio::spawn(async move {
                for step in 0..each {
                    let random = hash((round, clients, client, step));
                    let command = Command::Update { read: random % keys, write: hash(random) % keys };
                    ensure!(node.execute(command).await?, "a key is missing");
                }
                Ok(())
            })
        };
        let begun = Instant::now();
        try_join_all((0..clients).map(client)).await?.into_iter().collect::<Result<()>>()?;
        let saving = Instant::now();
        self.node.snapshot().await?;
        let save = saving.elapsed();
        let time = begun.elapsed();
        let latency = time.div_f64(each as f64);
        let rate = (clients * each) as f64 / time.as_secs_f64();
        let keys = self.keys;
        println!("  {keys} keys: mean latency {latency:.2?}, {rate:.0} commands/s, last save {save:.2?} of {time:.2?}");
        Ok(time)
    }
}

struct Keys;

#[derive(Serialize, Deserialize)]
enum Command {
    Fill(Range<u64>),
    Update { read: u64, write: u64 },
}

impl StateLogic for Keys {
    type Command = Command;
    /// Whether the command found what it read.
    type Reply = bool;

    fn apply(transaction: &mut Transaction<'_>, command: Command, _: Vec<AttachedBlock>) -> bool {
        match command {
            Command::Fill(numbers) => numbers.for_each(|number| transaction.insert(key(number), value(number))),
            Command::Update { read, write } => {
                let Some(found) = transaction.get(key(read)) else { return false };
                transaction.insert(key(write), found);
            }
        }
        true
    }
}

/// 32 bytes, in a random order.
fn key(number: u64) -> String {
    format!("{:016x}{number:016x}", hash(number))
}

/// As long as a CID.
fn value(number: u64) -> String {
    format!("{number:036}")
}

fn hash(input: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(input)
}

const CLIENTS: u64 = 64;
const ROUNDS: u64 = 3;
const FILL_KEYS: usize = 1_000;
const USAGE: &str = "expected `DIRECTORY FEW_KEYS MANY_KEYS COMMANDS`, with at least one key and 64 commands";
