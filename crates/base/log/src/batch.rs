//! A batch of changes that the Raft core asks to make durable atomically.

use blockraft_types::{Entry, GroupId, HardState, LogIndex, PersistTicket};

/// The changes of one group, written all together or not at all: hard state, truncation and entries.
///
/// The truncation takes effect before the entries.
#[derive(Debug, PartialEq, Eq)]
pub struct LogWriteBatch {
    /// Identifies the group, and is exchanged for a receipt once the batch is durable.
    pub ticket: PersistTicket,
    /// The new hard state, if changed.
    pub hard_state: Option<HardState>,
    /// Entries from this index on are dropped before `entries` are appended. An index beyond the end of the log drops
    /// nothing.
    pub truncate_from: Option<LogIndex>,
    /// Entries that follow the end of the log (after the truncation) without a gap.
    pub entries: Vec<Entry>,
}

impl LogWriteBatch {
    /// A batch without changes, to be filled in.
    pub const fn new(ticket: PersistTicket) -> Self {
        Self { ticket, hard_state: None, truncate_from: None, entries: Vec::new() }
    }

    /// The group of the batch.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.ticket.group()
    }
}
