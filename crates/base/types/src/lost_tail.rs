//! The record of entries lost from the end of a log.

use serde::{Deserialize, Serialize};

use crate::position::{LogIndex, Term};

/// The loss of durable entries from the end of a log, while term and vote remain: the disk ignored a sync, or a file
/// was truncated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LostLogTail {
    /// The latest term that the member had seen when it noticed that its log had lost entries. Any message that the
    /// member sent about those entries had this term or an earlier one.
    pub term: Term,
    /// A lower bound for the last index of the log before the loss.
    pub index: LogIndex,
}

impl LostLogTail {
    /// Whether a log with an entry of `term` has recovered all lost entries that are still needed.
    ///
    /// This is the case if `term` is later than every term in which the member sent messages about the lost entries.
    /// The module `recovery` of `blockraft-core` explains why.
    #[must_use]
    pub const fn is_recovered_by(self, term: Term) -> bool {
        self.term.0 < term.0
    }
}
