//! Assigns the request ids of a session on the client.

use alloc::collections::BTreeSet;

use crate::session::{PENDING_COMMANDS_MAX, RequestId, SessionId, SessionSequenceNumber};

/// Numbers the commands of a session and tracks those that still wait for a response.
///
/// # Examples
/// ```
/// use blockraft_types::{LogIndex, SessionSequenceNumber, SessionId, RequestSequencer};
///
/// let mut turns = RequestSequencer::new(SessionId { opened: LogIndex(7), number: 0 });
/// let first = turns.begin(1).unwrap();
/// let second = turns.begin(1).unwrap();
/// turns.end(second);
/// assert_eq!(turns.request_id(first).first_unanswered, first);
/// turns.end(first);
/// let third = turns.begin(1).unwrap();
/// assert_eq!(turns.request_id(third).first_unanswered, third);
/// ```
#[derive(Clone, Debug)]
pub struct RequestSequencer {
    session: SessionId,
    next: SessionSequenceNumber,
    /// The first number of each open batch.
    open: BTreeSet<SessionSequenceNumber>,
}

impl RequestSequencer {
    /// Creates the sequencer of a newly opened session.
    #[must_use]
    pub const fn new(session: SessionId) -> Self {
        Self { session, next: SessionSequenceNumber(1), open: BTreeSet::new() }
    }

    /// The session.
    #[must_use]
    pub const fn session(&self) -> SessionId {
        self.session
    }

    /// Begins a batch of `commands`, at least one, and returns the number of the first.
    ///
    /// Returns `None` if more than [`PENDING_COMMANDS_MAX`] numbers would lie between the first pending command and the
    /// end of the batch. A batch longer than that limit can therefore never begin.
    #[must_use]
    pub fn begin(&mut self, commands: u64) -> Option<SessionSequenceNumber> {
        let end = self.next.plus(commands.max(1));
        if end.since(self.first_pending()) > PENDING_COMMANDS_MAX {
            return None;
        }
        let first = core::mem::replace(&mut self.next, end);
        self.open.insert(first);
        Some(first)
    }

    /// The request id of the first command of an open batch, for sending now.
    ///
    /// The batch may be sent repeatedly; call this function each time so that the id reports which responses have
    /// arrived since.
    #[must_use]
    pub fn request_id(&self, first: SessionSequenceNumber) -> RequestId {
        RequestId { session: self.session, sequence: first, first_unanswered: self.first_pending().min(first) }
    }

    /// Ends a batch: the outcomes are known or not wanted any more.
    ///
    /// Once a later command of the session is executed, any command of this batch that hasn't been executed yet never
    /// will be.
    pub fn end(&mut self, first: SessionSequenceNumber) {
        self.open.remove(&first);
    }

    fn first_pending(&self) -> SessionSequenceNumber {
        self.open.first().copied().unwrap_or(self.next)
    }
}
