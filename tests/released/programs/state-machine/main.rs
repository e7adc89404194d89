use std::collections::BTreeMap;
use std::{env, fs, io};

use blockraft_log_file::FileLog;
use blockraft_raft::{App, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;

#[derive(Default)]
struct Store(BTreeMap<String, String>);

#[derive(serde::Serialize, serde::Deserialize)]
enum Command {
    Set(String, String),
    Delete(String),
}

impl App for Store {
    type Command = Command;
    type Reply = Option<String>; // the previous value

    fn apply(&mut self, command: Command) -> Option<String> {
        match command {
            Command::Set(key, value) => self.0.insert(key, value),
            Command::Delete(key) => self.0.remove(&key),
        }
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.items().collect::<io::Result<_>>()?;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt::init();
    let id = env::args().nth(1).ok_or("name this member: 1, 2 or 3")?.parse()?;
    let node = RaftNode::builder(NodeId(id), Store::default())
        .members("1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003")
        .on_disk(format!("data-{id}"), FileLog::opener())
        .transport(Quic::from_secret(fs::read("cluster.secret")?)?)
        .start()
        .await?;

    node.append_entry(Command::Set(format!("member {id}"), "was here".into())).await?;
    println!("{:?}", node.read(|store| store.0.clone()).await?);
    Err(node.stopped().await.into()) // serves the other members until a failure
}
