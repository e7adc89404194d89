//! Client sessions (Raft thesis, section 6.3): their identifiers, and the request ids of their commands.
//!
//! A command repeated with the same request id is executed once, however often the log contains the command. Every
//! repetition returns the outcome of the first execution.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::position::LogIndex;

/// The id of a client session: the place in the log of the command that opened it.
///
/// Ids are therefore never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId {
    /// The index of the log entry with the command that opened the session.
    pub opened: LogIndex,
    /// The position, among the commands of that log entry, of the command that opened the session, counted from 0.
    pub number: u32,
}

/// The number of a command in its session.
///
/// Numbers only grow; gaps are allowed.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionSequenceNumber(pub u64);

/// The identity of a command in a session, the same for all repetitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The session.
    pub session: SessionId,
    /// The number of the command.
    pub sequence: SessionSequenceNumber,
    /// The session's oldest command whose outcome the client still awaits; at most `sequence`. The client has received
    /// or abandoned all earlier outcomes, so earlier commands will no longer be executed.
    pub first_unanswered: SessionSequenceNumber,
}

impl SessionSequenceNumber {
    /// Adds `further` to this sequence number.
    ///
    /// Saturates: no real client reaches the maximum, and a `u64::MAX` from a hostile client must not wrap.
    #[must_use]
    pub const fn plus(self, further: u64) -> Self {
        Self(self.0.saturating_add(further))
    }

    /// The number of commands from `earlier` up to, but excluding, this command; zero if `earlier` is not lower.
    #[must_use]
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl RequestId {
    /// The request id of the command that comes `further` commands later in the same batch.
    #[must_use]
    pub const fn plus(self, further: u64) -> Self {
        Self { sequence: self.sequence.plus(further), ..self }
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.opened, self.number)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session {self}")
    }
}

impl fmt::Display for SessionSequenceNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for SessionSequenceNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

/// The maximum number of sequence numbers from a session's oldest command that still awaits a response to its newest
/// command. A replica keeps at most this many outcomes per session.
pub const PENDING_COMMANDS_MAX: u64 = 4_096;
