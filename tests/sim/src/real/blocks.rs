//! A real node's block store: the simulated disk with delays and failures, and a check of every write and delete.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{
    Block, BlockStore, DeleteOutcome, Lookup, Multihash, Page, PutOutcome, ReadError, VouchedBlock, VouchedStore,
    WriteError,
};
use blockraft_node_core::payloads::effect::WriteSpaceAllowance;
use tokio::time::sleep;

use crate::coverage::CoveragePoint;
use crate::fault::Fault;
use crate::invariant::Invariant;
use crate::real::observer::Observer;

#[derive(Debug)]
pub(super) struct CheckedStore(pub(super) Arc<Observer>);

impl CheckedStore {
    /// Makes `change` durable halfway through the disk's delay, so a crash meanwhile may or may not lose it.
    async fn sync<T>(&self, change: impl FnOnce() -> Result<T, WriteError>) -> Result<T, WriteError> {
        let half = self.0.boot.delay(|parameters| parameters.store_write) / 2;
        self.0.state.lock().store_writes += 1;
        sleep(half).await;
        let result = if self.0.state.lock().store_fails {
            let source = Arc::new(std::io::Error::other("injected failure"));
            Err(WriteError::Failed { attempt: "write".to_owned(), source })
        } else {
            change()
        };
        sleep(half).await;
        self.0.state.lock().store_writes -= 1;
        result
    }

    fn write(&self, block: VouchedBlock, space: WriteSpaceAllowance) -> Result<PutOutcome, WriteError> {
        let Observer { boot, blocks, state, .. } = &*self.0;
        let block = block.verify().inspect_err(|error| {
            boot.env(|env| {
                env.violation(Invariant::RightBytes, format!("node {} stores: {error}", boot.node_index + 1));
            });
        })?;
        let outcome = blocks.length(block.multihash()).map_or(PutOutcome::Created, |_| PutOutcome::AlreadyPresent);
        blocks.write(&block, space).map(|()| outcome).map_err(|_| {
            state.lock().was_full = true;
            boot.env(|env| {
                env.meet(CoveragePoint::StoreFull);
                env.strike(Fault::StoreFull);
            });
            WriteError::Full { free_bytes: 0, reserve_bytes: 0 }
        })
    }

    /// Reads during the start take no time, so that no crash separates the start from its check.
    async fn seek(&self) {
        if self.0.replica.get().is_some() {
            sleep(self.0.boot.delay(|parameters| parameters.store_read)).await;
        }
    }
}

#[async_trait]
impl BlockStore for CheckedStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        self.put_vouched(&Vec::from_iter(blocks.iter().cloned().map(VouchedBlock::from))).await
    }

    async fn put_reserved(&self, block: Block) -> Result<PutOutcome, WriteError> {
        self.put_vouched_reserved(block.into()).await
    }

    async fn get_many(&self, names: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        self.seek().await;
        if self.0.boot.env(|env| env.fails_link_read(names)) == Some(true) {
            let source = Arc::new(std::io::Error::other("injected failure"));
            return Err(ReadError::Failed { attempt: "read".to_owned(), source });
        }
        let found = self.0.blocks.get_many(names).await?;
        if found.iter().any(|lookup| matches!(lookup, Lookup::Damaged)) {
            self.0.boot.env(|env| env.meet(CoveragePoint::ReadDamaged));
        }
        Ok(found)
    }

    async fn stat_many(&self, names: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.seek().await;
        self.0.blocks.stat_many(names).await
    }

    async fn delete_many(&self, names: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        let Observer { boot, replica, state, .. } = &*self.0;
        let replica = replica.get().ok_or(WriteError::Closed)?;
        let lacked = state.lock().lacked.clone();
        let ask = |name| boot.env(|env| (name, replica.is_superseded(env, name, lacked.clone())));
        let asked: Vec<_> = names.iter().filter_map(ask).collect();
        let remove = |(name, is_superseded)| boot.env(|env| replica.remove(env, name, is_superseded));
        self.sync(|| Ok(asked.into_iter().filter_map(remove).collect())).await
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        self.seek().await;
        self.0.blocks.list(after, limit).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.0.blocks.count().await
    }

    async fn flush(&self) -> Result<(), WriteError> {
        Ok(())
    }

    async fn close(&self) -> Result<(), WriteError> {
        Ok(())
    }

    /// Every third node has a store without checksums, and so hashes what it receives.
    fn vouched(&self) -> Option<&dyn VouchedStore> {
        (self.0.boot.node_index % 3 != 2).then_some(self)
    }
}

#[async_trait]
impl VouchedStore for CheckedStore {
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError> {
        self.sync(|| blocks.iter().map(|block| self.write(block.clone(), WriteSpaceAllowance::Common)).collect()).await
    }

    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError> {
        self.sync(|| self.write(block, WriteSpaceAllowance::Reserve)).await
    }

    async fn get_vouched(&self, name: Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        Ok(if let Lookup::Present(block) = self.get(name).await? { Some(block.into()) } else { None })
    }
}
