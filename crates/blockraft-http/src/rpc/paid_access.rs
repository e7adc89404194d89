//! Writes of blocks, at the expense of the caller's token.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_files::{AccessError, BlockAccess, MemoryBudget};
use blockraft_node::{Account, ChargeError, PinOptions, PinSet, WriteError, Written};

use crate::node_access::{NodeAccess, outcomes};
use crate::rpc::failure::Failure;

/// The blocks of a cluster, for a call that stores some.
#[derive(Clone)]
pub(crate) struct PaidAccess {
    pub(crate) access: NodeAccess,
    pub(crate) pins: PinSet,
    /// `None` without an owner and a quota.
    pub(crate) account: Option<Arc<Account>>,
}

impl PaidAccess {
    pub(crate) async fn put(&self, block: Block) -> Result<(), Failure> {
        for written in self.put_each(vec![block]).await? {
            written?;
        }
        Ok(())
    }

    /// As [`PinSet::try_put_leaf`]. A quota needs the outcome of an ordinary put.
    pub(crate) async fn try_put_leaf(
        &self,
        block: &Block,
        root: &Cid,
        options: &PinOptions,
    ) -> Result<bool, WriteError> {
        Ok(self.account.is_none() && self.pins.try_put_leaf(block.clone(), root, options).await?)
    }

    /// As [`Account::pay_for_roots`].
    pub(crate) async fn pay_for_roots(&self, roots: &[Cid]) -> Result<(), ChargeError> {
        match &self.account {
            Some(account) => account.pay_for_roots(roots).await,
            None => Ok(()),
        }
    }

    async fn put_each(&self, blocks: Vec<Block>) -> Result<Vec<Result<Written, WriteError>>, ChargeError> {
        match &self.account {
            Some(account) => account.put_many(blocks).await,
            None => Ok(self.access.node.put_many_once(blocks).await),
        }
    }
}

#[async_trait]
impl BlockAccess for PaidAccess {
    fn memory_budget(&self) -> MemoryBudget {
        self.access.memory_budget()
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, AccessError> {
        outcomes(self.put_each(blocks).await.map_err(|source| AccessError::new("putting blocks", source))?)
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, AccessError> {
        self.access.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, AccessError> {
        self.access.has_blocks(names).await
    }
}
