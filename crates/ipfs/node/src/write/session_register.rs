//! The request ids of a session's writes.

use core::pin::pin;
use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use blockraft_node_core::member::write_error::WriteError;
use blockraft_types::{RequestId, RequestSequencer, SessionId, SessionSequenceNumber};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// A session that the node opens at its first use, and again once the session is unusable.
pub(crate) type OwnSession = tokio::sync::Mutex<Option<Arc<PendingSessionWrites>>>;

/// Assigns request ids to a session's writes, and tracks the writes in flight.
#[derive(Debug)]
pub(crate) struct PendingSessionWrites {
    sequencer: Mutex<RequestSequencer>,
    ended: Notify,
    is_usable: AtomicBool,
}

/// A session write in flight. Dropping the value marks the write as finished or abandoned.
#[derive(Debug)]
pub(crate) struct PendingWrite<'a> {
    register: &'a PendingSessionWrites,
    sequence: SessionSequenceNumber,
}

impl PendingSessionWrites {
    pub(crate) fn new(session: SessionId) -> Self {
        Self {
            sequencer: Mutex::new(RequestSequencer::new(session)),
            ended: Notify::new(),
            is_usable: AtomicBool::new(true),
        }
    }

    /// Marks the session as unusable if `error` requires it. That includes an unknown outcome, after which the session
    /// may refuse all further request ids.
    pub(crate) fn note(&self, error: &WriteError) {
        if matches!(error, WriteError::SessionExpired | WriteError::RequestIdTaken { .. } | WriteError::Unknown { .. })
        {
            self.is_usable.store(false, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_usable(&self) -> bool {
        self.is_usable.load(Ordering::Relaxed)
    }

    pub(crate) fn session(&self) -> SessionId {
        self.request_ids().session()
    }

    /// Begins writes with consecutive request ids; waits while too many are in flight.
    pub(crate) async fn begin(&self, writes: usize) -> PendingWrite<'_> {
        loop {
            let mut ended = pin!(self.ended.notified());
            // Register for the notification before checking, so that a write that ends in between isn't missed.
            ended.as_mut().enable();
            let sequence = self.request_ids().begin(writes as u64);
            if let Some(sequence) = sequence {
                return PendingWrite { register: self, sequence };
            }
            ended.await;
        }
    }

    fn request_ids(&self) -> MutexGuard<'_, RequestSequencer> {
        // Every change to the sequencer is a single statement, so a panic can't leave it half updated.
        self.sequencer.lock()
    }
}

impl PendingWrite<'_> {
    pub(crate) fn request_id(&self) -> RequestId {
        self.register.request_ids().request_id(self.sequence)
    }
}

impl Drop for PendingWrite<'_> {
    fn drop(&mut self) {
        self.register.request_ids().end(self.sequence);
        self.register.ended.notify_waiters();
    }
}
