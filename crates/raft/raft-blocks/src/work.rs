//! Applies commands, and makes the writes that [`BlockTracker`](crate::tracker::BlockTracker) decides on. Everything here blocks.
//!
//! A put is verified before it enters the log, and again on each other member.

use std::io;
use std::sync::Arc;

use tracing::{info, warn};

use crate::backend::{BlockStoreBackend, PAGE_KEYS, UnreadableBlocks, is_refusal, parse_all};
use crate::holds::Holder;
use crate::key::Key;
use crate::owner::{BlockCommand, FlushStep, ListChange, SealMoment, fault_of};
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::FrozenRowLayers;
use crate::tracker::effect::{Action, RemovalRefusal, StoreWrite};
use crate::tracker::event::{Event, FlushResult, WriteRequest, WriteResult};
use crate::tracker::saving::backpressure;
use crate::tracker::state::pending_writes::QueuePosition;
use crate::tracker::status::TrackerStatus;
use crate::tracker::writes::StoreBacklog;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Verifies and applies `commands`. Returns, for each, whether it changed the block list.
    pub(crate) fn apply(self: &Arc<Self>, commands: impl Iterator<Item = B::Command>) -> io::Result<Vec<bool>> {
        let commands = Vec::from_iter(commands);
        B::verify_all(&commands)?;
        self.follow_protocol(commands.len())?;
        let changes = commands.into_iter().map(B::split);
        let replies =
            changes.map(|(key, effect)| self.owner.apply(&key, BlockCommand::Change(Holder::BlockNode, effect)));
        let replies = replies.collect::<io::Result<Vec<_>>>()?;
        self.keep_up(replies.len()).map(|()| replies)
    }

    /// Starts recording who holds each block, once the first block command under protocol version 2 is about to be
    /// applied. Call it with the number of commands before applying them.
    pub(crate) fn follow_protocol(&self, commands: usize) -> io::Result<()> {
        let has_holds = commands > 0 && blockraft_raft::internal::applied_protocol() >= 2;
        if has_holds { self.owner.change_list(ListChange::RecordHolds) } else { Ok(()) }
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
        let mut status = self.view().status();
        if status.writes_at_once {
            // Remove deleted blocks before writing new ones, since that may free the space that they need.
            self.offload(|replica| replica.remove_all().and_then(|()| replica.store_pending(QueuePosition::LAST)))?;
            status = self.view().status();
        } else if let Some(backlog) = status.backlog {
            self.wait_for_store(backlog, commands)?;
            status = self.view().status();
        }
        self.check_pending_limit(&status)?;
        let pause = backpressure(status.sealed_buffers, commands);
        if !pause.is_zero() {
            drop(self.flushing.try_lock_for(pause));
        }
        self.flush_if_due(SealMoment::BetweenTransactions)
    }

    /// Writes the backlog to the store, and waits for that as long as its length demands. The writes continue afterwards.
    fn wait_for_store(self: &Arc<Self>, backlog: StoreBacklog, commands: usize) -> io::Result<()> {
        let clear = |replica: &Self| replica.store_while(|_| true);
        let Some(request_timeout) = self.thread_timeout() else { return clear(self) };
        let Some(wait_max) = backlog.wait_max(commands, request_timeout) else {
            return self.offload(|replica| replica.store_while(|backlog| backlog == StoreBacklog::TooLong));
        };
        self.offload_for(wait_max, &mut self.backlog_writer.lock(), clear)
    }

    /// Writes pending blocks while there is a backlog that `is_too_long`.
    fn store_while(&self, is_too_long: fn(StoreBacklog) -> bool) -> io::Result<()> {
        while self.view().status().backlog.is_some_and(is_too_long)
            && matches!(self.store_batch(QueuePosition::LAST)?, WriteOutcome::Done { .. })
        {}
        Ok(())
    }

    /// Fails if the pending blocks exceed their size limit.
    pub(crate) fn check_pending_limit(&self, status: &TrackerStatus) -> io::Result<()> {
        let Some(bytes) = status.excessive_bytes else { return Ok(()) };
        let cause = self.view().store_error().map(|error| format!(": {error}")).unwrap_or_default();
        let text = format!("the block store is full, and {bytes} bytes of blocks wait for space{cause}");
        Err(io::Error::new(io::ErrorKind::StorageFull, text))
    }

    /// Wakes the background task if any work is due. If a flush of the store is too urgent to leave to that task, runs
    /// it before returning.
    pub(crate) fn flush_if_due(self: &Arc<Self>, moment: SealMoment) -> io::Result<()> {
        let due = self.owner.limit_rows(moment)?;
        if due.has_waiting_work {
            self.wake.notify_one();
        }
        if due.must_flush { self.offload(Self::flush) } else { Ok(()) }
    }

    /// Writes the blocks that were queued before `position` to the store. Returns false if the store had no space for
    /// them.
    pub(crate) fn store_pending(&self, position: QueuePosition) -> io::Result<bool> {
        loop {
            match self.store_batch(position)? {
                WriteOutcome::Done { .. } => {}
                WriteOutcome::Nothing | WriteOutcome::Postponed(_) => return Ok(true),
                WriteOutcome::NoSpace { .. } => return Ok(false),
            }
        }
    }

    fn store_batch(&self, position: QueuePosition) -> io::Result<WriteOutcome> {
        let outcome = self.change_store(WriteRequest::Pending(position))?;
        let is_news = match outcome {
            WriteOutcome::Done { .. } => self.view().status().is_flush_due,
            WriteOutcome::NoSpace { is_news } => is_news,
            WriteOutcome::Nothing | WriteOutcome::Postponed(_) => false,
        };
        if is_news {
            self.wake.notify_one();
        }
        Ok(outcome)
    }

    pub(crate) fn remove_all(&self) -> io::Result<()> {
        while self.view().status().is_removal_due {
            self.remove_some()?;
        }
        Ok(())
    }

    pub(crate) fn remove_some(&self) -> io::Result<()> {
        self.change_store(WriteRequest::RemoveDeleted)?;
        // A removal stays due if the list has failed, so end the caller's loop.
        self.owner.list_failure.check()
    }

    pub(crate) fn delete_untracked(&self, keys: impl Iterator<Item = Key>) -> io::Result<()> {
        self.identify_if_undecided()?;
        // Collect all keys before deleting any: the iterator may be a listing that holds one of the store's locks.
        for part in Vec::from_iter(keys).chunks(PAGE_KEYS) {
            self.change_store(WriteRequest::RemoveUntracked(part.to_vec()))?;
        }
        Ok(())
    }

    /// Offers the tracker a write, performs the one that it chooses, and reports the result. No other function changes
    /// the store's block files.
    pub(crate) fn change_store(&self, request: WriteRequest<B::Block>) -> io::Result<WriteOutcome> {
        let _writing = self.writes.lock();
        let (ticket, write) = match self.owner.handle(Event::WriteRequested(request))? {
            Some(Action::Write(ticket, write)) => (ticket, write),
            Some(Action::RefuseRemoval(refusal)) => return Err(refused_removal(refusal)),
            Some(Action::PostponeFetched(keys)) => return Ok(WriteOutcome::Postponed(keys)),
            // Callers take turns, so only a panic of the table can have left a write open.
            Some(Action::RefuseSecondWrite) => {
                return Err(io::Error::other("an earlier write to the block store hasn't ended: restart the member"));
            }
            _ => return Ok(WriteOutcome::Nothing),
        };
        let running = self.owner.guard(Event::WriteEnded(ticket, WriteResult::Failed));
        match self.call_store(&write) {
            Ok(unreadable) => {
                let faults = unreadable.iter().map(|(index, error)| (*index, fault_of(error))).collect();
                let action = running.end(Event::WriteEnded(ticket, WriteResult::Done { unreadable: faults }))?;
                if matches!(action, Some(Action::ReportStoreHasSpace)) {
                    info!("block_store_has_room");
                }
                let StoreWrite::PutFetched { keys, .. } = write else {
                    return Ok(WriteOutcome::Done { fetched: 0, unreadable: Vec::new() });
                };
                let unreadable = Vec::from_iter(unreadable.keys().filter_map(|index| keys.get(*index).cloned()));
                Ok(WriteOutcome::Done { fetched: keys.len() - unreadable.len(), unreadable })
            }
            Err(error) if is_refusal(&error) && !matches!(write, StoreWrite::DeleteFiles(..)) => {
                let action = running.end(Event::WriteEnded(ticket, WriteResult::NoSpace(fault_of(&error))))?;
                let is_news = matches!(action, Some(Action::ReportStoreFull));
                if is_news {
                    warn!(%error, "block_store_full");
                }
                Ok(WriteOutcome::NoSpace { is_news })
            }
            Err(error) => Err(error),
        }
    }

    fn call_store(&self, write: &StoreWrite<B::Block>) -> io::Result<UnreadableBlocks> {
        match write {
            StoreWrite::PutPending(blocks) => self.write(self.store.put_logged(blocks), true)?,
            StoreWrite::PutFetched { blocks, .. } => return self.write(self.store.put_fetched(blocks), true),
            StoreWrite::DeleteFiles(_, keys) => self.write(self.store.delete_many(&parse_all::<B>(keys)?), false)?,
        }
        Ok(UnreadableBlocks::new())
    }

    /// Makes all earlier writes to the store durable, and then writes the replicated block list's sealed changes to the
    /// table. The caller must not hold the `writes` lock.
    pub(crate) fn flush(&self) -> io::Result<()> {
        let _one_at_a_time = self.flushing.lock();
        let mut offered = QueuePosition::FIRST;
        let (ticket, rows) = loop {
            match self.owner.begin_flush(offered)? {
                FlushStep::Store(position) => offered = position,
                FlushStep::Flush(ticket, rows) => break (ticket, rows),
            }
            self.store_pending(offered)?;
        };
        let running = self.owner.guard(Event::FlushEnded(ticket, FlushResult::Failed));
        self.flush_store_then_table(rows.as_ref())?;
        running.end_with(ListChange::Flushed(ticket, rows.as_ref()))
    }

    fn flush_store_then_table(&self, rows: Option<&FrozenRowLayers>) -> io::Result<()> {
        if self.is_durable {
            self.write(self.store.flush(), false)?;
        }
        // Wait for any concurrent write before checking for failure: the store may have reported a sync error to that
        // write instead of this flush.
        drop(self.writes.lock());
        self.check_failure()?;
        rows.map_or(Ok(()), |rows| self.view().table().write(rows))
    }
}

pub(crate) enum WriteOutcome {
    /// The tracker had nothing to write.
    Nothing,
    /// These fetched blocks may not be stored yet.
    Postponed(Vec<Key>),
    /// The store has taken the write. It can read `fetched` of a peer's blocks, but not the `unreadable` ones.
    Done { fetched: usize, unreadable: Vec<Key> },
    /// `is_news` unless the store was known to be full.
    NoSpace { is_news: bool },
}

fn refused_removal(refusal: RemovalRefusal) -> io::Error {
    io::Error::other(match refusal {
        RemovalRefusal::AdoptionUnfinished => {
            "an adoption at this member hasn't finished, so untracked blocks may be the only copies: repeat `adopt`, or \
             call `give_up_untracked`"
        }
        RemovalRefusal::NotGivenUp => {
            "this member's store may have blocks that it has never listed, and they may be the only copies: adopt those \
             that you need, and then call `give_up_untracked`"
        }
    })
}
