//! Stages the blocks of an MFS commit that is being built: new blocks stay in memory, and other blocks are read from
//! this node's store.
//!
//! Staging never waits for a peer or a bucket, and gives each change a budget. So no change holds up the others.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_catalog::DagNodeId;
use blockraft_files::{BlockAccess, BlockAccessError};
use parking_lot::Mutex;
use thiserror::Error;

use crate::node::Node;
use crate::pins::linking::links_of;

/// A `BlockAccess` that keeps new blocks in memory instead of storing them.
pub(crate) struct InMemoryBlockStaging<'a> {
    node: &'a Node,
    new: Mutex<BTreeMap<Multihash, Block>>,
    /// The numbers of blocks and bytes that were read or put since the budget was last reset.
    spent: Mutex<(usize, usize)>,
}

/// The new blocks of a DAG, and their links.
#[derive(Default)]
pub(crate) struct StagedDag {
    pub(crate) blocks: Vec<Block>,
    pub(crate) links: Vec<(DagNodeId, Vec<DagNodeId>)>,
}

#[derive(Debug, Error)]
#[error("the MFS change is too large for one command")]
struct StagingBudgetExceeded;

impl<'a> InMemoryBlockStaging<'a> {
    pub(crate) fn new(node: &'a Node) -> Self {
        Self { node, new: Mutex::default(), spent: Mutex::default() }
    }

    pub(crate) fn renew_budget(&self) {
        *self.spent.lock() = (0, 0);
    }

    /// Whether so many new blocks or bytes are staged that no further MFS change should be added to this commit.
    pub(crate) fn is_full(&self) -> bool {
        let new = self.new.lock();
        new.len() >= BLOCKS_MAX || new.values().map(|block| block.bytes().len()).sum::<usize>() >= BYTES_MAX
    }

    /// Collects the new blocks that are reachable from `root`; `None` if their links can't be decoded.
    pub(crate) fn below(&self, root: &Cid) -> Option<StagedDag> {
        let new = self.new.lock();
        let mut staged = StagedDag::default();
        let mut ahead = vec![DagNodeId::of(root)?];
        let mut met = BTreeSet::new();
        while let Some(dag_node) = ahead.pop() {
            let Some(block) = new.get(&dag_node.multihash).filter(|_| met.insert(dag_node)) else { continue };
            staged.blocks.push(block.clone());
            if !dag_node.is_raw() {
                let links = links_of(dag_node, block.bytes()).ok()?.as_slice().to_vec();
                ahead.extend(&links);
                staged.links.push((dag_node, links));
            }
        }
        Some(staged)
    }

    /// Collects the links of the stored DAG `content`, skipping sub-DAGs that are already pinned. Returns `None` if a
    /// block is absent, or the budget is exceeded.
    pub(crate) async fn unheld_links(&self, content: &Cid) -> Option<Vec<(DagNodeId, Vec<DagNodeId>)>> {
        let shared = &self.node.shared;
        let mut ahead = vec![DagNodeId::of(content)?];
        let mut found = Vec::new();
        while let Some(dag_node) = ahead.pop() {
            self.spend(0).ok().filter(|()| shared.reader.sees(&dag_node.multihash))?;
            if !dag_node.is_raw() && !shared.rows.is_held_whole(&dag_node).ok()?.value {
                if shared.writer.recent_leaves.contains(&dag_node) {
                    self.spend(0).ok()?;
                    found.push((dag_node, Vec::new()));
                    continue;
                }
                let block = self.get(dag_node.multihash).await.ok()??;
                let links = links_of(dag_node, block.bytes()).ok()?.as_slice().to_vec();
                ahead.extend(&links);
                found.push((dag_node, links));
            }
        }
        Some(found)
    }

    async fn get(&self, name: Multihash) -> Result<Option<Block>, BlockAccessError> {
        let reader = &self.node.shared.reader;
        let new = self.new.lock().get(&name).cloned();
        let failed = |source| BlockAccessError::new("getting blocks", source);
        let block = if new.is_some() { new } else { reader.copy(name, reader.deadline()).await.map_err(failed)? };
        self.spend(block.as_ref().map_or(0, |block| block.bytes().len()))?;
        Ok(block)
    }

    /// Charges one block of `length` bytes to the budget, and fails if that exceeds it.
    fn spend(&self, length: usize) -> Result<(), BlockAccessError> {
        let (blocks, bytes) = &mut *self.spent.lock();
        (*blocks, *bytes) = (*blocks + 1, *bytes + length);
        if *blocks > BLOCKS_MAX || *bytes > BYTES_MAX {
            return Err(BlockAccessError::new("staging blocks", StagingBudgetExceeded));
        }
        Ok(())
    }
}

#[async_trait]
impl BlockAccess for InMemoryBlockStaging<'_> {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let put = |block: Block| {
            self.spend(block.bytes().len())?;
            self.new.lock().insert(*block.multihash(), block);
            Ok(PutOutcome::Created)
        };
        blocks.into_iter().map(put).collect()
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let mut blocks = Vec::new();
        for name in names {
            blocks.push(self.get(*name).await?);
        }
        Ok(blocks)
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(self.get_blocks(names).await?.iter().map(Option::is_some).collect())
    }
}

/// The maximum numbers of blocks and bytes that one change may read or put. The same limits apply to the new
/// directories of a commit.
const BLOCKS_MAX: usize = 160;
const BYTES_MAX: usize = 4 << 20;
