//! The empty folder, which programs expect every Kubo to have, and which is the root of untouched mutable folders.

use std::sync::LazyLock;

use blockraft_blocks::{Block, Cid, HashCode};
use blockraft_files::{AccessError, BlockAccess};
use blockraft_node::{Consistency, Node};

use crate::node_access::NodeAccess;

/// Stores the empty folder if `root` names it and the block is absent.
///
/// A block that only reads knew of could be neither pinned nor linked to.
pub(crate) async fn supply(node: &Node, root: &Cid) -> Result<(), AccessError> {
    if root.multihash() != Some(BLOCK.multihash()) {
        return Ok(());
    }
    // A gateway without a leader serves the blocks that it has.
    if node.current_leader().is_none()
        && node.has(*BLOCK.multihash(), Consistency::Local).await.is_ok_and(|has| has.value)
    {
        return Ok(());
    }
    let access = NodeAccess { node: node.clone(), consistency: Consistency::default() };
    if access.has_blocks(&[*BLOCK.multihash()]).await? != [true] {
        access.put_blocks(vec![BLOCK.clone()]).await?;
    }
    Ok(())
}

static BLOCK: LazyLock<Block> = LazyLock::new(|| Block::hash(HashCode::Sha2_256, &b"\x0a\x02\x08\x01"[..]));
