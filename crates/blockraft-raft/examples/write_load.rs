//! A durable key-value member with built-in clients, which `cargo xtask bench --only raft-node` compares with etcd.
#![expect(clippy::print_stdout, reason = "the responses are the output")]

use std::time::{Duration, Instant};
use std::{collections::BTreeMap, env, io, sync::Arc};

use anyhow::{Context, Result, bail};
use blockraft_log_redb::RedbLog;
use blockraft_raft::{App, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;
use tokio::task::JoinSet;
use xxhash_rust::xxh3::xxh3_128;

#[tokio::main]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let [_, id, directory, members] = &env::args().collect::<Vec<_>>()[..] else { bail!(USAGE) };
    let quic = Quic::from_secret(env::var("SECRET").context(USAGE)?)?;
    let builder = RaftNode::builder(NodeId(id.parse().context(USAGE)?), Store::default()).members(members);
    let node = builder.on_disk(directory, RedbLog::opener()).transport(quic).start().await?;

    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        match line?.split(' ').collect::<Vec<_>>()[..] {
            ["load", clients, value_bytes, seconds] => {
                let (begun, time) = (Instant::now(), Duration::from_secs(seconds.parse::<u32>()?.into()));
                let value = "x".repeat(value_bytes.parse()?);
                let client = |number| write_until(node.clone(), number, value.clone(), begun + time);
                let clients: JoinSet<_> = (0..clients.parse()?).map(client).collect();
                let writes = clients.join_all().await.into_iter().sum::<Result<u32>>()?;
                println!("{writes} {}", f64::from(writes) / begun.elapsed().as_secs_f64());
            }
            ["count"] => println!("{}", node.read(|store| store.0.len()).await?),
            ["stats"] => println!("{:?}", node.stats()),
            _ => bail!("expected `load CLIENTS VALUE_BYTES SECONDS`, `count` or `stats`"),
        }
    }
    node.shutdown().await;
    Ok(())
}

/// Writes new keys in random order, one at a time, and returns their number.
async fn write_until(node: RaftNode<Store>, client: u32, value: String, end: Instant) -> Result<u32> {
    let mut writes = 0;
    while Instant::now() < end {
        let hash = xxh3_128([client, writes].map(u32::to_le_bytes).as_flattened());
        node.append_entry((format!("{hash:034x}"), value.clone())).await?;
        writes += 1;
    }
    Ok(writes)
}

#[derive(Default)]
struct Store(BTreeMap<String, Arc<str>>);

impl App for Store {
    type Command = (String, String);
    type Reply = ();

    fn apply(&mut self, (key, value): Self::Command) {
        self.0.insert(key, value.into());
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone().into_iter().map(|(key, value)| (key, value.to_string())))
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.clear();
        snapshot.items().try_for_each(|pair| pair.map(|pair| self.apply(pair)))
    }
}

const USAGE: &str = "expected ID DIRECTORY MEMBERS, and the group's SECRET in the environment";
