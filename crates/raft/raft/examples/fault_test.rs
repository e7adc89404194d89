//! A template for `cargo xtask cluster --raft-program`. Replace the log or the transport with your own.
//!
//! `docs/rust/fault-tests.md` describes the protocol on standard input and output. These are its requests:
//!
//! | request | call | response |
//! |---|---|---|
//! | `set KEY VALUE` | `append_entry` | the previous value: `was None` or `was Some("VALUE")` |
//! | `get KEY` | `read` | `None` or `Some("VALUE")` |
//! | `add ID HOST:PORT` | `add_member` | `added` |
//! | `remove ID` | `remove_member` | `removed` |
//! | `stats` | `stats` | any line, which contains `state: Leader` only on the leader |
//!
//! Keys and values have only letters, digits and hyphens.
#![expect(clippy::print_stdout, reason = "the responses are the output")]

use std::{collections::BTreeMap, env, io, thread};

use anyhow::{Context, Error, Result, bail};
use blockraft_log_redb::RedbLog;
use blockraft_raft::{App, NodeId, RaftConfig, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;

#[tokio::main]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let [_, id, directory, members] = &env::args().collect::<Vec<_>>()[..] else { bail!(USAGE) };
    let builder = RaftNode::builder(NodeId(id.parse().context(USAGE)?), Store::default())
        .members(members)
        .bootstrap()
        // With a short log, faults also hit snapshots and compactions.
        .config(RaftConfig::default().with_max_log_entries(100))
        .on_disk(directory, RedbLog::opener())
        .transport(Quic::from_secret(env::var("SECRET").context(USAGE)?)?);
    let node = builder.start().await?;

    let (sender, mut lines) = tokio::sync::mpsc::channel(1);
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    while let Some(line) = tokio::select! { line = lines.recv() => line, reason = node.stopped() => bail!(reason) } {
        println!("{}", respond(&node, &line?).await.unwrap_or_else(|error| describe(&error)));
    }
    node.shutdown().await;
    Ok(())
}

async fn respond(node: &RaftNode<Store>, line: &str) -> Result<String> {
    Ok(match line.split(' ').collect::<Vec<_>>()[..] {
        ["set", key, value] => format!("was {:?}", node.append_entry((key.into(), value.into())).await?),
        ["get", key] => format!("{:?}", node.read(|store| store.0.get(key).cloned()).await?),
        ["add", id, address] => node.add_member(NodeId(id.parse()?), address).await.map(|()| "added".into())?,
        ["remove", id] => node.remove_member(NodeId(id.parse()?)).await.map(|()| "removed".into())?,
        ["stats"] => format!("state: {:?}", node.stats().state),
        _ => bail!("expected `set KEY VALUE`, `get KEY`, `add ID HOST:PORT`, `remove ID` or `stats`"),
    })
}

/// The kind tells the checker whether a failed write may have taken effect.
fn describe(error: &Error) -> String {
    match error.downcast_ref::<blockraft_raft::Error>() {
        Some(error) => format!("error: {error} (kind={:?})", error.kind()),
        None => format!("error: {error}"),
    }
}

#[derive(Default)]
struct Store(BTreeMap<String, String>);

impl App for Store {
    type Command = (String, String);
    type Reply = Option<String>;

    fn apply(&mut self, (key, value): Self::Command) -> Self::Reply {
        self.0.insert(key, value)
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.items().collect::<io::Result<_>>()?;
        Ok(())
    }
}

const USAGE: &str = "expected ID DIRECTORY MEMBERS, and the group's SECRET in the environment";
