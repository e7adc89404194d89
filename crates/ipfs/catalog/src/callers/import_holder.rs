//! The kind of process that keeps an import open, which is encoded in the import id.

use blockraft_types::{ImportId, LogIndex, RequestId};
use serde::{Deserialize, Serialize};

/// The process that keeps an import open. Nodes choose the import's lease according to its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ImportHolder {
    /// A client. Also used for every import that was opened with [`Command::OpenImport`](crate::Command::OpenImport).
    Client,
    /// A node, for an upload that can't outlive the node's process.
    Node,
}

impl ImportHolder {
    /// Returns the kind of process that keeps `import` open, as encoded in its id.
    #[must_use]
    pub const fn of(import: ImportId) -> Self {
        if import.number >= FIRST_NUMBER && import.number % 2 == 1 { Self::Node } else { Self::Client }
    }

    /// Returns the id for an import opened by command number `command_number` of the log entry `opened`.
    ///
    /// A retry must get the same id, but a session records only a command's entry, not its index within the entry. The
    /// import's number is therefore derived from the request id, if there is one.
    #[must_use]
    pub fn import(self, opened: LogIndex, command_number: u32, request_id: Option<&RequestId>) -> ImportId {
        let serial = request_id.map_or(u64::from(command_number), |RequestId { session, sequence, .. }| {
            let session = (session.opened.0 << 12) ^ u64::from(session.number);
            (session.wrapping_mul(SCATTER) >> 32).wrapping_add(sequence.0)
        });
        let serial = (serial % SERIALS) as u32;
        ImportId { opened, number: FIRST_NUMBER + 2 * serial + u32::from(self == Self::Node) }
    }
}

/// The lowest import number that encodes a holder. It exceeds every command index within an entry, because
/// `Command::OpenImport` uses that index as the import number.
const FIRST_NUMBER: u32 = 4_096;

/// The number of distinct serial numbers in import ids. If two imports opened by one entry get the same serial number,
/// the second is rejected.
const SERIALS: u64 = 1 << 30;

/// The multiplier for Fibonacci hashing, 2^64 divided by the golden ratio. It gives neighbouring sessions distant
/// serial numbers.
const SCATTER: u64 = 0x9e37_79b9_7f4a_7c15;
