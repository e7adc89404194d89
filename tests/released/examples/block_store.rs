//! Three members in one process replicate a block store. Put your own `BlockStore` in place of `MemoryStore`.
use blockraft_raft::{MemoryStorage, Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{Block, Blocks, Command, HashCode, MemoryStore};

#[tokio::main]
async fn main() -> Result<(), blockraft_raft::Error> {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for id in 1..=3 {
        let builder = RaftNode::builder(NodeId(id), Blocks::new(MemoryStore::new()));
        let builder = builder.members("1=a:7000,2=b:7000,3=c:7000").config(RaftConfig::default());
        nodes.push(builder.in_memory(&MemoryStorage::new()).transport(network.clone()).start().await?);
    }
    let block = Block::hash(HashCode::Sha2_256, "hello");
    assert!(nodes[0].append_entry(Command::Put(block.clone())).await?);
    assert!(nodes[1].append_entry(Command::Delete(*block.multihash())).await?);
    println!("leader: {}, {:?}", nodes[2].is_leader(), nodes[2].stats());
    Ok(())
}
