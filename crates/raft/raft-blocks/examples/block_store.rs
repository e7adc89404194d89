//! Three members in one process replicate a block store. Put your own store in place of the map.
use std::{collections::HashMap, error::Error};

use blockraft_raft::{MemoryStorage, Network, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidBlocks, CidStore, StoreResult};

#[derive(Default)]
struct Store(tokio::sync::Mutex<HashMap<Cid, Bytes>>);

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.lock().await.extend(blocks.iter().cloned());
        Ok(())
    }
    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.0.lock().await.get(cid).cloned())
    }
    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.0.lock().await.contains_key(cid))
    }
    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        let mut blocks = self.0.lock().await;
        cids.iter().for_each(|cid| drop(blocks.remove(cid)));
        Ok(())
    }
    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }
}

#[tokio::main]
#[expect(clippy::print_stdout, reason = "an example shows its result")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (network, mut nodes) = (Network::new(), Vec::new());
    for id in 1..=3 {
        let builder = RaftNode::builder(NodeId(id), CidBlocks::volatile(Store::default()));
        let builder = builder.members("1=a:7000,2=b:7000,3=c:7000").transport(network.clone());
        nodes.push(builder.in_memory(&MemoryStorage::new()).start().await?);
    }
    let cid = nodes[0].put("hello world").await?;
    nodes[0].shutdown().await;
    println!("{:?}", nodes[2].get(&cid).await?);
    Ok(())
}
