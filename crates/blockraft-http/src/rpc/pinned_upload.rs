//! An upload that ends with pins. Its import is opened only when a second block comes.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_files::{AccessError, BlockAccess, Keeping, MemoryBudget};
use blockraft_node::{PinError, PinOptions, PinSet};
use futures::{TryFutureExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::rpc::failure::Failure;
use crate::rpc::paid_access::PaidAccess;

/// Holds a lone first block back, and reports the block as created. All blocks are stored only after
/// [`finish`](Self::finish).
pub(crate) struct PinnedUpload {
    access: PaidAccess,
    first: Mutex<First>,
    keeping: OnceCell<Result<Keeping<PinSet>, Arc<PinError>>>,
}

/// The state of the first block.
enum First {
    Awaited,
    Held(Block),
    PassedOn,
}

impl PinnedUpload {
    pub(crate) fn new(access: PaidAccess) -> Self {
        if let Some(account) = &access.account {
            account.expect_pin();
        }
        Self { access, first: Mutex::new(First::Awaited), keeping: OnceCell::new() }
    }

    /// Pins the roots of a successful upload, and ends the import in any case.
    pub(crate) async fn finish<T>(
        self,
        read: Result<(T, Vec<Cid>), Failure>,
        options: &PinOptions,
    ) -> Result<T, Failure> {
        let pinned = match read {
            Ok((value, roots)) => self.pin(roots, options).await.map(|()| value),
            Err(failure) => Err(failure),
        };
        match self.keeping.into_inner() {
            Some(Ok(keeping)) => keeping.end().await,
            Some(Err(error)) => return Arc::into_inner(error).map_or(pinned, |error| Err(error.into())),
            None => {}
        }
        pinned
    }

    async fn pin(&self, roots: Vec<Cid>, options: &PinOptions) -> Result<(), Failure> {
        let first = std::mem::replace(&mut *self.first.lock(), First::PassedOn);
        if let First::Held(block) = first {
            let failed = |source| AccessError::new("putting blocks", source);
            if let [root] = roots.as_slice()
                && self.access.try_put_leaf(&block, root, options).await.map_err(failed)?
            {
                return Ok(());
            }
            self.put_blocks(vec![block]).await?;
        }
        let keeping = self.keeping().await?;
        self.access.pay_for_roots(&roots).await?;
        Ok(keeping.pin(roots, options).try_collect().await?)
    }

    async fn keeping(&self) -> Result<&Keeping<PinSet>, AccessError> {
        let keeping = self.keeping.get_or_init(|| Keeping::begin(self.access.pins.clone()).map_err(Arc::new)).await;
        keeping.as_ref().map_err(|error| AccessError { attempt: "opening an import", source: Arc::clone(error) as _ })
    }
}

#[async_trait]
impl BlockAccess for PinnedUpload {
    fn memory_budget(&self) -> MemoryBudget {
        self.access.memory_budget()
    }

    async fn put_blocks(&self, mut blocks: Vec<Block>) -> Result<Vec<PutOutcome>, AccessError> {
        let count = blocks.len();
        {
            let mut first = self.first.lock();
            match (std::mem::replace(&mut *first, First::PassedOn), blocks.as_slice()) {
                (First::Awaited, [block]) => {
                    *first = First::Held(block.clone());
                    return Ok(vec![PutOutcome::Created]);
                }
                (First::Held(block), _) => blocks.push(block),
                (First::Awaited | First::PassedOn, _) => {}
            }
        }
        self.keeping().await?;
        let mut outcomes = self.access.put_blocks(blocks).await?;
        outcomes.truncate(count);
        Ok(outcomes)
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, AccessError> {
        self.keeping().await?;
        self.access.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, AccessError> {
        self.keeping().await?;
        self.access.has_blocks(names).await
    }
}
