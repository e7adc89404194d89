//! A durable key-value store on RocksDB and QUIC. Each process is one member, and answers the lines of its input.
#![expect(clippy::print_stdout, reason = "the answers are the output")]

use std::{collections::BTreeMap, env, io, sync::Arc, thread};

use anyhow::{Context, Result, bail};
use blockraft_log_rocksdb::RocksLog;
use blockraft_raft::{App, Error, ErrorKind, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;

struct Store(BTreeMap<String, Arc<str>>); // A snapshot clones the map, and shares the values.
impl App for Store {
    type Command = (String, String);
    type Reply = Option<Arc<str>>;

    fn apply(&mut self, (key, value): Self::Command) -> Self::Reply {
        self.0.insert(key, value.into())
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone().into_iter().map(|(key, value)| (key, value.to_string())))
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.clear();
        snapshot.items().try_for_each(|pair| pair.map(|pair| drop(self.apply(pair))))
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let [_, id, directory, members] = &env::args().collect::<Vec<_>>()[..] else { bail!(USAGE) };
    let quic = Quic::from_secret(env::var("SECRET").context(USAGE)?)?;
    let builder = RaftNode::builder(NodeId(id.parse().context(USAGE)?), Store(BTreeMap::new())).members(members);
    let node = builder.bootstrap().on_disk(directory, RocksLog::opener()).transport(quic).start().await?;
    let kind = |error: &anyhow::Error| error.downcast_ref().map_or(ErrorKind::Invalid, Error::kind);
    let describe = |error| format!("error: {error} (kind={:?})", kind(&error));
    let (sender, mut lines) = tokio::sync::mpsc::channel(1);
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    while let Some(line) = tokio::select! { line = lines.recv() => line, reason = node.stopped() => bail!(reason) } {
        println!("{}", respond(&node, line?.trim()).await.unwrap_or_else(describe));
    }
    node.shutdown().await;
    Ok(())
}

async fn respond(node: &RaftNode<Store>, line: &str) -> Result<String> {
    Ok(match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["set", key, value] => format!("was {:?}", node.append_entry((key.into(), value.into())).await?),
        ["get", key] => format!("{:?}", node.read(|store| store.0.get(key).cloned()).await?),
        ["add", id, address] => node.add_member(NodeId(id.parse()?), address).await.map(|()| "added".into())?,
        ["remove", id] => node.remove_member(NodeId(id.parse()?)).await.map(|()| "removed".into())?,
        ["stats"] => format!("{:?}", node.stats()),
        _ => bail!("expected `set KEY VALUE`, `get KEY`, `add ID HOST:PORT`, `remove ID` or `stats`"),
    })
}

const USAGE: &str = "expected ID DIRECTORY MEMBERS, and the group's SECRET in the environment. For a group of one:
  echo set a 1 | SECRET=$(openssl rand -hex 32) cargo run --example key_value 1 data 1=127.0.0.1:7001";
