//! The session for a client's writes, in which a write can be repeated safely.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_types::{RequestId, RequestSequencer, SessionId, SessionSequenceNumber};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The session for new writes, once opened.
#[derive(Debug, Default)]
pub(crate) struct CurrentSession(pub(crate) tokio::sync::Mutex<Option<Arc<Session>>>);

/// A session of the client. New writes wait while too many writes have no response yet.
#[derive(Debug)]
pub(crate) struct Session {
    sequencer: Mutex<RequestSequencer>,
    /// Abandoned commands that may still be carried out.
    abandoned: Mutex<Vec<AbandonedCommands>>,
    ended: Notify,
}

/// Commands that no caller waits for any more.
#[derive(Debug)]
struct AbandonedCommands {
    last: SessionSequenceNumber,
    names: Vec<Multihash>,
}

/// Session commands whose outcomes a caller is waiting for. Dropping this value, for example on cancellation, abandons
/// the commands: unless they are applied before a later command, they never will be.
#[derive(Debug)]
pub(crate) struct PendingCommands {
    session: Arc<Session>,
    first: SessionSequenceNumber,
    /// For each command, the multihash of the block that it writes.
    names: Vec<Multihash>,
    has_response: bool,
}

impl Session {
    pub(crate) fn new(id: SessionId) -> Self {
        Self { sequencer: Mutex::new(RequestSequencer::new(id)), abandoned: Mutex::default(), ended: Notify::new() }
    }

    /// Starts a command for each block. Waits while too many commands have no response yet.
    ///
    /// If an abandoned command concerns one of the blocks, also waits for all commands before the abandoned one: only
    /// then does the new request id prevent the abandoned command from being applied later.
    pub(crate) async fn begin(self: &Arc<Self>, names: Vec<Multihash>) -> PendingCommands {
        loop {
            let mut ended = std::pin::pin!(self.ended.notified());
            // Register for notifications before checking the condition, so that none is missed.
            ended.as_mut().enable();
            let first = if self.must_wait(&names) { None } else { self.sequencer.lock().begin(names.len() as u64) };
            if let Some(first) = first {
                return PendingCommands { session: Arc::clone(self), first, names, has_response: false };
            }
            ended.await;
        }
    }

    fn must_wait(&self, names: &[Multihash]) -> bool {
        // Find the session's oldest command without a response, by building a request id for a sequence number that no
        // command has.
        let first_unanswered = self.sequencer.lock().request_id(SessionSequenceNumber(u64::MAX)).first_unanswered;
        let is_ours = |abandoned: &AbandonedCommands| abandoned.names.iter().any(|name| names.contains(name));
        self.abandoned.lock().iter().any(|abandoned| first_unanswered <= abandoned.last && is_ours(abandoned))
    }

    /// Whether the cluster may still apply a command of this session that no caller waits for any more.
    pub(crate) fn is_open(&self) -> bool {
        !self.abandoned.lock().is_empty()
    }
}

impl PendingCommands {
    /// The request id of the first command. It also contains the sequence number of the session's oldest command that
    /// has no response yet.
    pub(crate) fn request_id(&self) -> RequestId {
        self.session.sequencer.lock().request_id(self.first)
    }

    /// Records the response to the commands sent with `request_id`. Abandoned commands below its `first_unanswered` can
    /// no longer be applied.
    pub(crate) fn mark_responded(mut self, request_id: RequestId) {
        self.has_response = true;
        self.session.abandoned.lock().retain(|abandoned| request_id.first_unanswered <= abandoned.last);
    }
}

impl Drop for PendingCommands {
    fn drop(&mut self) {
        if !self.has_response {
            let last = SessionSequenceNumber(self.first.0 + (self.names.len() as u64).saturating_sub(1));
            let names = core::mem::take(&mut self.names);
            self.session.abandoned.lock().push(AbandonedCommands { last, names });
        }
        self.session.sequencer.lock().end(self.first);
        self.session.ended.notify_waiters();
    }
}
