//! The session for a client's writes, in which a write can be repeated safely.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_types::{Sequence, SessionId, RequestId, RequestSequencer};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The session for new writes, once opened.
#[derive(Debug, Default)]
pub(crate) struct CurrentSession(pub(crate) tokio::sync::Mutex<Option<Arc<Session>>>);

/// A session of the client. New writes wait while too many are unanswered.
#[derive(Debug)]
pub(crate) struct Session {
    turns: Mutex<RequestSequencer>,
    /// Abandoned commands that may still be carried out.
    given_up: Mutex<Vec<AbandonedCommands>>,
    ended: Notify,
}

/// Commands that no caller waits for any more.
#[derive(Debug)]
struct AbandonedCommands {
    last: Sequence,
    names: Vec<Multihash>,
}

/// Commands of a session whose outcomes are awaited. Dropping the value, also by cancellation, abandons the commands:
/// if they are not carried out before a later command, they never will be.
#[derive(Debug)]
pub(crate) struct PendingCommands {
    session: Arc<Session>,
    first: Sequence,
    /// The block of each command.
    names: Vec<Multihash>,
    is_answered: bool,
}

impl Session {
    pub(crate) fn new(id: SessionId) -> Self {
        Self { turns: Mutex::new(RequestSequencer::new(id)), given_up: Mutex::default(), ended: Notify::new() }
    }

    /// Begins a command for each block. Waits while too many commands are unanswered.
    ///
    /// If an abandoned command concerns one of the blocks, also waits for all commands before the abandoned one: only
    /// then does the new turn rule the abandoned command out.
    pub(crate) async fn begin(self: &Arc<Self>, names: Vec<Multihash>) -> PendingCommands {
        loop {
            let mut ended = std::pin::pin!(self.ended.notified());
            // Enabled before the check, so that no end is missed.
            ended.as_mut().enable();
            let first = if self.must_wait(&names) { None } else { self.turns.lock().begin(names.len() as u64) };
            if let Some(first) = first {
                return PendingCommands { session: Arc::clone(self), first, names, is_answered: false };
            }
            ended.await;
        }
    }

    fn must_wait(&self, names: &[Multihash]) -> bool {
        // No command has this number: the turn tells the first unanswered command of all.
        let first_unanswered = self.turns.lock().turn(Sequence(u64::MAX)).first_unanswered;
        let is_ours = |given_up: &AbandonedCommands| given_up.names.iter().any(|name| names.contains(name));
        self.given_up.lock().iter().any(|given_up| first_unanswered <= given_up.last && is_ours(given_up))
    }

    /// Whether an abandoned command may still be carried out.
    pub(crate) fn is_open(&self) -> bool {
        !self.given_up.lock().is_empty()
    }
}

impl PendingCommands {
    /// The turn of the first command, with the first unanswered command as of now.
    pub(crate) fn turn(&self) -> RequestId {
        self.session.turns.lock().turn(self.first)
    }

    /// The commands were answered in `turn`: abandoned commands before its first unanswered command are over.
    pub(crate) fn answered(mut self, turn: RequestId) {
        self.is_answered = true;
        self.session.given_up.lock().retain(|given_up| turn.first_unanswered <= given_up.last);
    }
}

impl Drop for PendingCommands {
    fn drop(&mut self) {
        if !self.is_answered {
            let last = Sequence(self.first.0 + (self.names.len() as u64).saturating_sub(1));
            let names = core::mem::take(&mut self.names);
            self.session.given_up.lock().push(AbandonedCommands { last, names });
        }
        self.session.turns.lock().end(self.first);
        self.session.ended.notify_waiters();
    }
}
