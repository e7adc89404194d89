//! Applies commands, and makes the writes that [`BlockTracker`](crate::tracker::BlockTracker) decides on. Everything here blocks.
//!
//! A put is verified before it enters the log, and again on each other member.

use std::io;
use std::sync::Arc;

use tracing::{info, warn};

use crate::backend::{BlockStoreBackend, PAGE_KEYS, is_refusal, parse_all};
use crate::key::Key;
use crate::replica::{BlockStoreReplica, needs_restart};

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Verifies and applies `commands`. Returns, for each, whether it changed the block list.
    pub(crate) fn apply(self: &Arc<Self>, commands: impl Iterator<Item = B::Command>) -> io::Result<Vec<bool>> {
        let commands = Vec::from_iter(commands);
        B::verify_all(&commands)?;
        self.follow_protocol(commands.len())?;
        let changes = commands.into_iter().map(B::split);
        let replies =
            changes.map(|(key, effect)| self.tracker.write().apply(&key, effect)).collect::<io::Result<Vec<_>>>()?;
        self.keep_up(replies.len()).map(|()| replies)
    }

    /// Starts recording who holds each block, once the first block command under protocol version 2 is about to be
    /// applied. Call it with the number of commands before applying them.
    pub(crate) fn follow_protocol(&self, commands: usize) -> io::Result<()> {
        let has_holds = commands > 0 && blockraft_raft::internal::applied_protocol() >= 2;
        if has_holds { self.tracker.write().record_holds() } else { Ok(()) }
    }

    /// Applies one command, and panics on failure, because [`App::apply`](blockraft_raft::App::apply) can't return an
    /// error.
    #[expect(clippy::panic, reason = "returning the error as a reply would make the replicas diverge")]
    pub(crate) fn apply_one(self: &Arc<Self>, command: B::Command) -> bool {
        self.apply([command].into_iter()).unwrap_or_else(|error| panic!("{}", needs_restart(error))) == [true]
    }

    /// Performs the store writes and backpressure that follow applying `commands` commands. The writes are left to the
    /// background task if there is one and it keeps up.
    pub(crate) fn keep_up(self: &Arc<Self>, commands: usize) -> io::Result<()> {
        self.check_failure()?;
        if self.tracker.read().writes_at_once() {
            // Remove deleted blocks before writing new ones, since that may free the space that they need.
            self.offload(|replica| replica.remove_all().and_then(|()| replica.store_pending(u64::MAX)))?;
        } else if self.tracker.read().has_backlog() {
            self.offload(|replica| {
                while replica.tracker.read().has_backlog() && replica.store_batch(u64::MAX)? == StoreBatchOutcome::Batch
                {
                }
                Ok(())
            })?;
        }
        self.tracker.read().check_pending_limit()?;
        let pause = self.tracker.read().pause_for(commands);
        if !pause.is_zero() {
            drop(self.flushing.try_lock_for(pause));
        }
        self.flush_if_due(false)
    }

    /// Wakes the background task if any work is due. If a flush of the store is too urgent to leave to that task, runs
    /// it before returning.
    pub(crate) fn flush_if_due(self: &Arc<Self>, is_restoring: bool) -> io::Result<()> {
        let mut tracker = self.tracker.write();
        tracker.limit_rows(is_restoring)?;
        let must_flush = tracker.must_flush();
        if tracker.has_waiting_work() {
            self.wake.notify_one();
        }
        drop(tracker);
        if must_flush { self.offload(Self::flush) } else { Ok(()) }
    }

    /// Writes the blocks that were queued before `mark` to the store. Returns false if the store had no space for them.
    pub(crate) fn store_pending(&self, mark: u64) -> io::Result<bool> {
        loop {
            match self.store_batch(mark)? {
                StoreBatchOutcome::Batch => {}
                StoreBatchOutcome::Nothing => return Ok(true),
                StoreBatchOutcome::Refused => return Ok(false),
            }
        }
    }

    fn store_batch(&self, mark: u64) -> io::Result<StoreBatchOutcome> {
        let _writing = self.writes.lock();
        let Some(batch) = self.tracker.read().next_batch(mark) else { return Ok(StoreBatchOutcome::Nothing) };
        match self.write(self.store.put_logged(&batch.blocks), true) {
            Ok(()) => {
                let mut tracker = self.tracker.write();
                if tracker.stored(&batch) {
                    info!("block_store_has_room");
                }
                if tracker.is_flush_due() {
                    self.wake.notify_one();
                }
                Ok(StoreBatchOutcome::Batch)
            }
            Err(error) if is_refusal(&error) => {
                if self.tracker.write().refused(&batch, &error) {
                    warn!(%error, "block_store_full");
                    self.wake.notify_one();
                }
                Ok(StoreBatchOutcome::Refused)
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) fn remove_all(&self) -> io::Result<()> {
        while self.tracker.read().is_removal_due() {
            self.remove_some()?;
        }
        Ok(())
    }

    pub(crate) fn remove_some(&self) -> io::Result<()> {
        let _writing = self.writes.lock();
        let keys = self.tracker.write().begin_removal()?;
        self.remove(&keys)
    }

    pub(crate) fn delete_untracked(&self, keys: impl Iterator<Item = Key>) -> io::Result<()> {
        self.identify_if_undecided()?;
        // Collect all keys before deleting any: the iterator may be a listing that holds one of the store's locks.
        for part in Vec::from_iter(keys).chunks(PAGE_KEYS) {
            let _writing = self.writes.lock();
            let keys = self.tracker.write().begin_removal_of(part)?;
            self.remove(&keys)?;
        }
        Ok(())
    }

    fn remove(&self, keys: &[Key]) -> io::Result<()> {
        let delete = |ids: Vec<B::Id>| self.write(self.store.delete_many(&ids), false);
        let deleted = if keys.is_empty() { Ok(()) } else { parse_all::<B>(keys).and_then(delete) };
        self.tracker.write().removed(if deleted.is_ok() { keys } else { &[] })?;
        deleted
    }

    /// Makes all earlier writes to the store durable, and then writes the replicated block list's sealed changes to the
    /// table. The caller must not hold the `writes` lock.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let _one_at_a_time = self.flushing.lock();
        let mut tried = 0;
        let flush = loop {
            let mut tracker = self.tracker.write();
            if tracker.sealed_mark() <= tried || tracker.list().rows.sealed_buffers() == 0 {
                break tracker.begin_flush();
            }
            tried = tracker.sealed_mark();
            drop(tracker);
            self.store_pending(tried)?;
        };
        if self.is_durable {
            self.write(self.store.flush(), false)?;
        }
        // Wait for any concurrent write before checking for failure: the store may have reported a sync error to that
        // write instead of this flush.
        drop(self.writes.lock());
        self.check_failure()?;
        if let Some(rows) = &flush.rows {
            let write = self.tracker.read().list().rows.writer();
            write(rows)?;
        }
        self.tracker.write().flushed(&flush);
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StoreBatchOutcome {
    Batch,
    Nothing,
    Refused,
}
