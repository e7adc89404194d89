//! The rules of an upload: when it opens an import, whose quota is charged, and what a failure leaves behind.
//!
//! An owner's upload keeps an import open, and its quota charges are tagged with a number that is derived from the
//! import's id. The upload ends in one of three ways:
//!
//! - It succeeds. Either pinning the blocks has removed their charges, or the node makes the charges final by charging
//!   the blocks again without a number. The node responds only if the import was still open afterwards.
//! - It fails. The node waits for its puts, discards the charges with its number, and ends the import.
//! - The node stops, or the discard fails. The import expires, and the leader discards the charges.
//!
//! A fetch, and an upload of one unpinned block, need no import. Their charges are tagged with a random even number,
//! and only the node that made them discards them.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_catalog::Outcome;
use blockraft_files::internal::MemoryBudget;
use blockraft_files::{BlockAccess, BlockAccessError, PinningImport};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::PinOptions;
use futures::TryStreamExt;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::account::{QuotaAccount, QuotaChargeOutcome};
use crate::gc::import::ImportError;
use crate::pins::dag::PinError;
use crate::pins::pin_set::PinSet;
use crate::read_response::Written;
use crate::runtime;
use crate::task_handle::TaskHandle;

/// Stores the blocks of one request. Only for the node's front ends.
///
/// A single first block may be held back, because one block needs no import. Report blocks as stored only after
/// [`finish`](Self::finish), or after [`pin`](Self::pin) for their root. An unpinned upload without an owner holds nothing
/// back, and needs neither call.
///
/// An owner pays only for uploads that have finished. Dropping the value refunds the upload in the background, and if the
/// node stops first, the leader does so when the import expires.
#[derive(Debug)]
pub struct Upload {
    pins: PinSet,
    /// The quota account that is charged; `None` if there is neither an owner nor a quota, and once the upload has
    /// ended.
    account: Option<Arc<QuotaAccount>>,
    kind: UploadKind,
    first: Mutex<FirstBlockState>,
    keeping: OnceCell<PinningImport<PinSet>>,
}

/// What protects the blocks of an upload from GC after the upload ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadKind {
    /// Pins protect all blocks of the upload.
    Pinned,
    /// Pins protect the blocks, but may fail or leave some out. An owner is charged for those blocks as unpinned
    /// uploads.
    PartlyPinned,
    /// Nothing protects the blocks.
    Unpinned,
}

/// Whether the upload's first block is being held back, in case it turns out to be the only one.
#[derive(Debug)]
enum FirstBlockState {
    Awaited,
    Held(Block),
    PassedOn,
}

impl Upload {
    /// An upload that sets its pins in `pins`, and charges `account`. Several uploads may share an account.
    #[must_use]
    pub fn new(pins: PinSet, account: Option<Arc<QuotaAccount>>, kind: UploadKind) -> Self {
        let owner = account.as_ref().and_then(|account| account.owner()).cloned();
        let first = match kind {
            UploadKind::Pinned => FirstBlockState::Awaited,
            UploadKind::Unpinned if owner.is_some() => FirstBlockState::Awaited,
            UploadKind::Unpinned | UploadKind::PartlyPinned => FirstBlockState::PassedOn,
        };
        // Each upload gets its own owner account, because such an account tracks the charges of a single upload.
        let account = owner.map(|owner| QuotaAccount::of_owner(&pins.node, owner)).or(account);
        Self { pins, account, kind, first: Mutex::new(first), keeping: OnceCell::new() }
    }

    /// The pin set in which the upload's roots are pinned.
    #[doc(hidden)]
    #[must_use]
    pub const fn pin_set(&self) -> &PinSet {
        &self.pins
    }

    /// Opens the import now, instead of with the first blocks.
    ///
    /// # Errors
    /// The cluster can't be reached, or has too many imports.
    pub async fn open_import(&self) -> Result<(), BlockAccessError> {
        self.keeping().await.map(|_| ())
    }

    /// Pins the upload's roots. Call this after the last put.
    ///
    /// # Errors
    /// The outer error if blocks weren't stored, and the inner one if a pin failed.
    pub async fn pin(&self, roots: Vec<Cid>, options: &PinOptions) -> Result<Result<(), PinError>, BlockAccessError> {
        if let Some(block) = self.take_held() {
            // Try the fast path, which puts and pins a single leaf together. It doesn't apply with a quota, because
            // charging needs the outcome of an ordinary put.
            if let ([root], None) = (roots.as_slice(), &self.account)
                && self.pins.try_put_leaf(block.clone(), root, options).await.map_err(not_put)?
            {
                return Ok(Ok(()));
            }
            self.put_in_import(vec![block]).await?;
        }
        let keeping = self.keeping().await?;
        if let Some(account) = &self.account {
            account.pay_for_roots(&roots).await.map_err(not_put)?;
        }
        Ok(keeping.pin(roots, options).try_collect::<()>().await)
    }

    /// Ends the upload and its import. If `result` is `Ok`, the quota charges become final; otherwise they are
    /// refunded.
    ///
    /// # Errors
    /// The error of `result`, or a failure to store or acknowledge blocks.
    pub async fn finish<T, E: From<BlockAccessError>>(mut self, result: Result<T, E>) -> Result<T, E> {
        let result = match result {
            Ok(value) => Box::pin(self.acknowledge()).await.map(|()| value).map_err(E::from),
            Err(error) => Err(error),
        };
        if result.is_ok() {
            self.account = None;
        }
        if let Some(task) = self.end() {
            let _node_is_stopping = task.await;
        }
        result
    }

    async fn acknowledge(&self) -> Result<(), BlockAccessError> {
        // Store the held-back block, if the upload had only that one. A single block can't be left partly uploaded, so
        // it needs no import, and its quota charge is final at once.
        if let Some(block) = self.take_held() {
            self.put(vec![block]).await?;
        }
        let (Some(account), Some(keeping)) = (&self.account, self.keeping.get()) else { return Ok(()) };
        if self.kind == UploadKind::Pinned {
            return Ok(());
        }
        let attempt = "finishing the upload";
        match account.settle(keeping.import().id, QuotaChargeOutcome::Acknowledge).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(BlockAccessError::new(attempt, ImportError::Expired)),
            Err(error) => Err(BlockAccessError::new(attempt, error)),
        }
    }

    /// Spawns a task that refunds the owner's charges, unless the upload has succeeded, and then ends the import.
    fn end(&mut self) -> Option<TaskHandle<()>> {
        let account = self.account.take().filter(|account| account.owner().is_some());
        let keeping = self.keeping.take();
        if (account.is_none() && keeping.is_none()) || !runtime::can_spawn() {
            return None;
        }
        Some(runtime::spawn(async move {
            match (account, &keeping) {
                (Some(account), Some(keeping)) => {
                    let is_refunded =
                        matches!(account.settle(keeping.import().id, QuotaChargeOutcome::Discard).await, Ok(true));
                    if !is_refunded {
                        keeping.import().let_expire();
                    }
                }
                (Some(account), None) => account.refund().await,
                (None, _) => {}
            }
            if let Some(keeping) = keeping {
                keeping.end().await;
            }
        }))
    }

    fn take_held(&self) -> Option<Block> {
        match core::mem::replace(&mut *self.first.lock(), FirstBlockState::PassedOn) {
            FirstBlockState::Held(block) => Some(block),
            FirstBlockState::Awaited | FirstBlockState::PassedOn => None,
        }
    }

    /// Prepares for a read during the upload: opens the import, so that blocks that the read finds survive until they
    /// are pinned, and stores any held-back block, so that the read finds it.
    async fn prepare_read(&self) -> Result<(), BlockAccessError> {
        if self.kind != UploadKind::Unpinned {
            self.keeping().await?;
        }
        let is_held = matches!(*self.first.lock(), FirstBlockState::Held(_));
        if is_held && let Some(block) = self.take_held() {
            self.put_in_import(vec![block]).await?;
        }
        Ok(())
    }

    /// Puts blocks, first opening the import if one is needed. The import protects the blocks until they are pinned,
    /// and marks an owner's upload as running.
    async fn put_in_import(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        if self.kind != UploadKind::Unpinned || self.account.as_ref().is_some_and(|account| account.owner().is_some()) {
            self.keeping().await?;
        }
        self.put(blocks).await
    }

    async fn put(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let written = match &self.account {
            Some(account) => account.put_or_explain(blocks).await.map_err(not_put)?,
            None => self.pins.node.put_many_once(blocks).await,
        };
        let outcome = |written: Result<Written, WriteError>| {
            let is_new = written.map_err(not_put)?.outcome == Outcome::Created;
            Ok(if is_new { PutOutcome::Created } else { PutOutcome::AlreadyPresent })
        };
        written.into_iter().map(outcome).collect()
    }

    async fn keeping(&self) -> Result<&PinningImport<PinSet>, BlockAccessError> {
        let opened = self.keeping.get_or_try_init(|| async {
            let keeping = PinningImport::begin(self.pins.clone()).await?;
            if let Some(account) = &self.account {
                account.tie_to(keeping.import().id);
            }
            Ok::<_, PinError>(keeping)
        });
        opened.await.map_err(|error| BlockAccessError::new("opening an import", error))
    }
}

#[async_trait]
impl BlockAccess for Upload {
    fn memory_budget(&self) -> MemoryBudget {
        self.pins.node.memory_budget().clone()
    }

    async fn put_blocks(&self, mut blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let count = blocks.len();
        {
            let mut first = self.first.lock();
            match (core::mem::replace(&mut *first, FirstBlockState::PassedOn), blocks.as_slice()) {
                (FirstBlockState::Awaited, [block]) => {
                    *first = FirstBlockState::Held(block.clone());
                    return Ok(vec![PutOutcome::Created]);
                }
                (FirstBlockState::Held(block), _) => blocks.push(block),
                (FirstBlockState::Awaited | FirstBlockState::PassedOn, _) => {}
            }
        }
        let mut outcomes = self.put_in_import(blocks).await?;
        outcomes.truncate(count);
        Ok(outcomes)
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        self.prepare_read().await?;
        let failed = |source| BlockAccessError::new("getting blocks", source);
        let found = self.pins.node.get_many(names.to_vec(), Consistency::default()).await.map_err(failed)?;
        found.value.into_iter().map(|found| found.map_err(failed)).collect()
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.prepare_read().await?;
        let found = self.pins.node.has_many(names, Consistency::default()).await;
        found.map(|response| response.value).map_err(|source| BlockAccessError::new("looking for blocks", source))
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.end();
    }
}

fn not_put(source: impl std::error::Error + Send + Sync + 'static) -> BlockAccessError {
    BlockAccessError::new("putting blocks", source)
}

#[cfg(test)]
mod tests;
