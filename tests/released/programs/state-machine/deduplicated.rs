use blockraft_raft::{App, Deduplicated, RaftNode, Request};

// The node comes from `RaftNode::builder(id, Deduplicated::new(app))`.
async fn deposit(node: RaftNode<Deduplicated<impl App<Command = u64, Reply = u64>>>) -> anyhow::Result<()> {
    let first = node.append_entry(Request::new("deposit-81f3", 50)).await??;
    let retry = node.append_entry(Request::new("deposit-81f3", 50)).await??;
    assert_eq!(first, retry);

    node.append_entry(50.into()).await??; // no id: executed every time
    Ok(())
}
