//! Reads, checks and repairs this node's copy of a block.

use blockraft_blocks::store::Lookup;
use blockraft_blocks::{Block, Multihash, VouchedBlock};
use blockraft_node_core::payloads::ExchangeInput;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use crate::data_plane::group_gate::InputBatch;
use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::waiters::RepairOutcome;

impl BlockReader {
    /// Reads this node's copy of a block; `None` if the copy is missing or damaged.
    pub(crate) fn copy(
        &self,
        multihash: Multihash,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Option<Block>, ReadError>> {
        Box::pin(async move {
            if let Some(block) = self.inline.get(&multihash) {
                return Ok(Some(block));
            }
            match self.disk_stall.wait(deadline, self.blocks.get(multihash)).await? {
                Some(Ok(Lookup::Present(block))) => Ok(Some(block)),
                Some(Ok(Lookup::Damaged)) => {
                    self.scrub.send_modify(|scrub| scrub.found_by_read(multihash));
                    Ok(self.inline.get(&multihash))
                }
                // Check the inlined blocks, which are held in memory until they are stored, once more: the block may
                // have been added there since the first lookup.
                Some(Ok(Lookup::Absent)) => Ok(self.inline.get(&multihash)),
                Some(Err(error)) => Err(ReadError::Storage { what: error.to_string() }),
                None => Err(ReadError::NoCopy { multihash }),
            }
        })
    }

    /// Reads the intact local copies of several blocks with one call to the store, which can then hash them together.
    /// Other blocks are left out; read them with [`copy`](Self::copy) to learn why.
    pub(crate) async fn copies(&self, names: Vec<Multihash>, deadline: Instant) -> Vec<Block> {
        let mut copies = Vec::new();
        let mut stored = Vec::new();
        for name in names {
            match self.inline.get(&name) {
                Some(block) => copies.push(block),
                None => stored.push(name),
            }
        }
        if stored.len() > 1
            && let Ok(Some(Ok(lookups))) = self.disk_stall.wait(deadline, self.blocks.get_many(&stored)).await
        {
            for lookup in lookups {
                if let Lookup::Present(block) = lookup {
                    copies.push(block);
                }
            }
        }
        copies
    }

    /// Whether the local copy can be read and has the right checksum. Always false if the store keeps no checksums.
    pub(crate) async fn reads_copy(&self, multihash: Multihash) -> bool {
        let Some(store) = self.blocks.vouched() else { return false };
        matches!(store.is_intact(multihash).await, Ok(true))
    }

    /// Checks whether this node's copies of the blocks are intact. See
    /// [`Node::has_intact_copies`](crate::Node::has_intact_copies).
    pub(crate) fn has_intact_copies<'a>(&'a self, multihashes: &'a [Multihash]) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Ok(_permit) = self.checks.try_acquire() else { return false };
            let deadline = self.deadline();
            if !self.rows_of(multihashes, deadline).await.is_ok_and(|rows| rows.value.iter().all(Option::is_some)) {
                return false;
            }
            for multihash in multihashes {
                if self.disk_stall.wait(deadline, self.reads_copy(*multihash)).await != Ok(Some(true)) {
                    return false;
                }
            }
            true
        })
    }

    /// Reads the local copy, verifying its checksum instead of its hash. Returns `None` if the store keeps no checksums
    /// or the read fails; use [`copy`](Self::copy) then to learn why.
    pub(crate) fn vouched_copy(&self, multihash: Multihash, deadline: Instant) -> BoxFuture<'_, Option<VouchedBlock>> {
        Box::pin(async move {
            if let Some(block) = self.inline.get_vouched(&multihash) {
                return Some(block);
            }
            self.disk_stall.wait(deadline, self.blocks.vouched()?.get_vouched(multihash)).await.ok()??.ok()?
        })
    }

    /// As [`repair`](Self::repair), but fails early if the disk is stalled.
    pub(super) fn repair_for_read(
        &self,
        multihash: Multihash,
        length: u32,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            let repaired = self.disk_stall.wait(deadline, self.repair(multihash, length, deadline)).await?;
            repaired.unwrap_or(Err(ReadError::NoCopy { multihash }))
        })
    }

    pub(crate) fn repair(
        &self,
        multihash: Multihash,
        length: u32,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<(), ReadError>> {
        Box::pin(async move {
            self.await_repair(multihash, ExchangeInput::Repair { name: multihash, length }.into(), deadline).await
        })
    }

    /// Starts a repair by sending `question` to the data plane, and waits for its result.
    pub(super) async fn await_repair(
        &self,
        multihash: Multihash,
        question: InputBatch,
        deadline: Instant,
    ) -> Result<(), ReadError> {
        let mut waiter = self.waiting.repairs.wait(multihash);
        self.driver.gate(question).map_err(|_| ReadError::Stopping)?;
        match timeout_at(deadline, waiter.response()).await {
            Ok(Some(RepairOutcome::Done)) => Ok(()),
            Ok(Some(RepairOutcome::Failed)) | Err(_) => Err(ReadError::NoCopy { multihash }),
            Ok(None) => Err(ReadError::Stopping),
        }
    }
}
