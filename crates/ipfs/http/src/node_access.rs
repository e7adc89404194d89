//! Access to the node's blocks, for files and DAGs.

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_files::internal::MemoryBudget;
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::{Consistency, Node, Outcome, WriteError, Written};

/// Access to the blocks of a cluster through a node.
#[derive(Clone, Debug)]
pub struct NodeAccess {
    /// The node.
    pub node: Node,
    /// The read consistency for checking whether a block is present.
    pub consistency: Consistency,
}

#[async_trait]
impl BlockAccess for NodeAccess {
    fn memory_budget(&self) -> MemoryBudget {
        self.node.memory_budget().clone()
    }

    fn read_ahead(&self, names: &[Multihash]) -> Option<Box<dyn Send>> {
        self.node.read_ahead(names)
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        outcomes(self.node.put_many_once(blocks).await)
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let failed = |source| BlockAccessError::new("getting blocks", source);
        // Most reads of a web site need one block, and a single read is cheaper than a batch.
        if let [name] = names {
            return Ok(vec![self.node.get(*name, self.consistency).await.map_err(failed)?.value]);
        }
        let found = self.node.get_many(names.to_vec(), self.consistency).await.map_err(failed)?;
        found.value.into_iter().map(|found| found.map_err(failed)).collect()
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        let found = self.node.has_many(names, self.consistency).await;
        found.map(|response| response.value).map_err(|source| BlockAccessError::new("looking for blocks", source))
    }
}

/// The outcomes of puts, or the first error.
fn outcomes(written: Vec<Result<Written, WriteError>>) -> Result<Vec<PutOutcome>, BlockAccessError> {
    let outcome = |written: Result<Written, WriteError>| {
        let written = written.map_err(|source| BlockAccessError::new("putting blocks", source))?;
        Ok(if written.outcome == Outcome::Created { PutOutcome::Created } else { PutOutcome::AlreadyPresent })
    };
    written.into_iter().map(outcome).collect()
}
