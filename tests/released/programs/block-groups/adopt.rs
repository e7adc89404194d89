use blockraft_flatfs::Flatfs;
use blockraft_raft::RaftNode;
use blockraft_raft_blocks::{BlockNode, CidBlocks, StoreResult};

async fn adopt(node: &RaftNode<CidBlocks<Flatfs>>, store: &Flatfs) -> StoreResult<()> {
    node.ignore_codecs().await?;
    let adopted = node.adopt(store.cids()).await?;
    println!("{} new blocks, {} without an intact copy", adopted.added, adopted.lost);
    Ok(())
}
