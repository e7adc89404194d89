use blockraft_raft::{App, Error, NodeId, RaftNode};

async fn replace<A: App>(healthy: &RaftNode<A>) -> Result<(), Error> {
    healthy.remove_member(NodeId(2)).await?;
    healthy.add_member(NodeId(4), "d:7000").await
}
