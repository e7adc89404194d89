use std::{env, fs};

use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_raft::{NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, CidBlocks, StoreResult};
use blockraft_table_redb::RedbTable;
use blockraft_transport_quic::Quic;

#[tokio::main]
async fn main() -> StoreResult<()> {
    tracing_subscriber::fmt::init();
    let id: u64 = env::args().nth(1).ok_or("name this member: 1, 2 or 3")?.parse()?;
    let store = Flatfs::open(format!("store-{id}"))?;
    let list = RedbTable::open(format!("raft-{id}/blocks.redb"))?;
    let node = RaftNode::builder(NodeId(id), CidBlocks::on_disk(store, list)?)
        .members("1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003")
        .on_disk(format!("raft-{id}"), FileLog::opener())
        .transport(Quic::from_secret(fs::read("cluster.secret")?)?)
        .start()
        .await?;

    node.wait_for(|_| Some(())).await?; // waits for the other members, without a time limit
    let cid = node.put("hello world").await?;
    println!("{cid}: {:?}", node.get(&cid).await?);
    Err(node.stopped().await.into()) // serves the other members until a failure
}
