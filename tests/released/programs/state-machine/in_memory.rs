use blockraft_raft::{App, Error, MemoryStorage, Network, NodeId, RaftNode};

async fn group<A: App + Default>(network: &Network) -> Result<Vec<RaftNode<A>>, Error> {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        let builder = RaftNode::builder(NodeId(id), A::default()).members("1=a:7000,2=b:7000,3=c:7000");
        nodes.push(builder.in_memory(&MemoryStorage::new()).transport(network.clone()).start().await?);
    }
    Ok(nodes)
}
