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
    /// The first sequence number of each batch that has begun and not yet ended.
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

    /// Reserves sequence numbers for a batch of `commands` commands (at least one), and returns the first number.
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

    /// Returns the request id of the first command of the pending batch that starts at `first`.
    ///
    /// The batch may be sent repeatedly; call this function each time so that the id reports which responses have
    /// arrived since.
    #[must_use]
    pub fn request_id(&self, first: SessionSequenceNumber) -> RequestId {
        RequestId { session: self.session, sequence: first, first_unanswered: self.first_pending().min(first) }
    }

    /// Marks the batch that starts at `first` as finished, because its outcomes have arrived or are no longer wanted.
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
