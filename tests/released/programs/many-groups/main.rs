use std::{env, fs, io};

use blockraft_groups::{Host, HostId};
use blockraft_log_file::FileLog;
use blockraft_raft::{App, NodeId, RaftNode, Snapshot, SnapshotReader};
use blockraft_transport_quic::Quic;

#[derive(Default)]
struct Counter(u64);

impl App for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, step: u64) -> u64 {
        self.0 += step;
        self.0
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([self.0])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|count| self.0 = count)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let id: u64 = env::args().nth(1).ok_or("name this host: 1, 2 or 3")?.parse()?;
    let address = |id| format!("127.0.0.1:700{id}");
    let quic = Quic::from_secret(fs::read("cluster.secret")?)?;
    let host = Host::start(HostId(id), address(id), format!("data-{id}"), quic).await?;
    for other in 1..=3 {
        host.add_host(HostId(other), address(other))?;
    }

    let mut shards = Vec::new();
    for shard in 0..12 {
        let group = host.group(&format!("shard-{shard}"), NodeId(id)).await?;
        let builder = RaftNode::builder(NodeId(id), Counter::default())
            .members("1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003")
            .leader_priority(i32::from(shard % 3 + 1 == id))
            .on_disk(group.directory(), FileLog::opener());
        shards.push(group.start(builder).await?);
    }
    println!("shard 7 counts {}", shards[7].append_entry(1).await?);
    Err(shards[7].stopped().await.into())
}
