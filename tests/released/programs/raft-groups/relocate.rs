use blockraft_raft::{App, Error, NodeId, RaftNode};

async fn relocate<A: App>(node: &RaftNode<A>) -> Result<(), Error> {
    for (id, address) in [(4, "d:7000"), (5, "e:7000"), (6, "f:7000")] {
        node.add_learner(NodeId(id), address).await?;
    }
    node.set_voters([4, 5, 6].map(NodeId)).await // 1, 2 and 3 are learners until you remove them
}
