//! The writer thread: all waiting writes become a single batch with one sync.

use std::sync::mpsc::{Receiver, SyncSender};
use std::sync::{Arc, Weak};

use blockraft_blocks::WriteError;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::database::{BlockDatabase, WriteOperation, WriteOutcome};

/// A request to the writer thread.
pub(crate) enum WriterRequest {
    Write {
        writes: Vec<WriteOperation>,
        permit: OwnedSemaphorePermit,
        reply: oneshot::Sender<Result<Vec<WriteOutcome>, WriteError>>,
    },
    Flush {
        reply: oneshot::Sender<Result<(), WriteError>>,
    },
}

/// Runs the thread `blocks-rocksdb-write`, until all request senders are dropped or the database is closed.
///
/// Signals the reclaimer thread on `deleted` when enough bytes were deleted that it should check for garbage.
pub(crate) fn run(database: &Weak<BlockDatabase>, received: &Receiver<WriterRequest>, deleted: &SyncSender<()>) {
    let mut poisoned_by = None;
    while let Ok(first) = received.recv() {
        let Some(database) = database.upgrade() else { return };
        let mut writes = Vec::new();
        let mut waiting = Vec::new();
        let mut flushing = Vec::new();
        for request in std::iter::once(first).chain(received.try_iter()) {
            match request {
                WriterRequest::Write { writes: more, permit, reply } => {
                    waiting.push((more.len(), permit, reply));
                    writes.extend(more);
                }
                WriterRequest::Flush { reply } => flushing.push(reply),
            }
        }
        let written = guarded(&mut poisoned_by, "write blocks", || database.write(&writes));
        if database.may_have_garbage() {
            // Wake the reclaimer thread. If the channel is full, a wake-up is already pending.
            let _full = deleted.try_send(());
        }
        let mut outcomes = written.as_ref().map(|written| written.iter().copied()).map_err(Clone::clone);
        for (count, _permit, reply) in waiting {
            // Ignore a failed send: it means that the caller has stopped waiting for the result.
            let _ = reply.send(match &mut outcomes {
                Ok(outcomes) => Ok(outcomes.by_ref().take(count).collect()),
                Err(error) => Err(error.clone()),
            });
        }
        if !flushing.is_empty() {
            let flushed = guarded(&mut poisoned_by, "flush blocks", || database.flush());
            for reply in flushing {
                let _ = reply.send(flushed.clone());
            }
        }
    }
}

/// Runs `work` unless the store is poisoned. If `work` fails, poisons the store by recording `attempt` in
/// `poisoned_by`.
fn guarded<T>(
    poisoned_by: &mut Option<&'static str>,
    attempt: &'static str,
    work: impl FnOnce() -> Result<T, rocksdb::Error>,
) -> Result<T, WriteError> {
    if let Some(attempt) = poisoned_by {
        return Err(WriteError::Poisoned { attempt: (*attempt).to_owned() });
    }
    work().map_err(|error| {
        *poisoned_by = Some(attempt);
        WriteError::Failed { attempt: attempt.to_owned(), source: Arc::new(error) }
    })
}
